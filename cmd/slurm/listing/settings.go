package listing

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"muster/cmd/slurm/cli"
	"muster/internal/hostlist"
	"muster/slurm/opt"
)

// helpVerbose describes --verbose of sinfo, squeue and sprio.
const helpVerbose = "print the settings in effect before the listing"

// setting is one line of the --verbose output.
type setting struct {
	name  string
	value any
}

// printSettings prints settings to standard output in the layout of Slurm's --verbose.
func printSettings(in *cli.Invocation, settings []setting) {
	const rule = "-----------------------------"
	fmt.Fprintln(in.Stdout, rule)
	for _, s := range settings {
		value := s.value
		if list, ok := value.([]string); ok {
			value = strings.Join(list, ",")
		}
		fmt.Fprintf(in.Stdout, "%-11s = %s\n", s.name, cmp.Or(fmt.Sprint(value), "(null)"))
	}
	fmt.Fprintf(in.Stdout, "%s\n\n", rule)
}

// lastValue returns the value of the last occurrence of the named option, or "".
func lastValue(given []opt.ParsedFlag, name string) string {
	value := ""
	for _, g := range given {
		if g.Flag.Name == name {
			value = g.Value
		}
	}
	return value
}

// asDigit returns 1 for true and 0 for false, as Slurm prints some settings.
func asDigit(b bool) int {
	if b {
		return 1
	}
	return 0
}

func (o *sinfoOptions) settings(in *cli.Invocation, given []opt.ParsedFlag) []setting {
	text, _ := o.selectedFormat(in)
	filtering := o.dead || o.responding || o.reasons || len(o.nodes)+len(o.partitions) > 0 || !o.states.Empty()
	return []setting{
		{"dead", o.dead}, {"exact", asDigit(o.exact)}, {"filtering", filtering}, {"format", text},
		{"iterate", int(o.interval / time.Second)}, {"long", o.longTable}, {"no_header", o.noHeader}, {"node_format", o.byNode},
		{"nodes", cmp.Or(hostlist.Compress(o.nodes), "n/a")}, {"partition", cmp.Or(strings.Join(o.partitions, ","), "n/a")},
		{"responding", o.responding}, {"states", lastValue(given, "states")}, {"sort", o.sort}, {"summarize", o.summary},
		{"verbose", o.verbose}, {"all_flag", o.all}, {"reservation_flag", o.reservations},
	}
}

// settings returns the settings that squeue --verbose prints. rest holds the positional arguments,
// which may be the values of --jobs and --steps.
func (o *squeueOptions) settings(in *cli.Invocation, given []opt.ParsedFlag, rest []string) []setting {
	q := &o.query
	jobs, steps := lastValue(given, "jobs"), lastValue(given, "steps")
	if o.jobsGiven && len(rest) > 0 {
		jobs = rest[0]
		rest = rest[1:]
	}
	if len(rest) > 0 {
		steps = rest[0]
	}
	return []setting{
		{"accounts", q.Accounts}, {"array", o.arrays}, {"format", cmp.Or(o.format, o.fieldList)}, {"iterate", int(o.interval / time.Second)},
		{"job_flag", asDigit(o.jobsGiven)}, {"jobs", jobs}, {"licenses", q.Licenses}, {"names", q.Names}, {"nodes", hostlist.Compress(q.Nodes)},
		{"only_job_state", o.onlyState}, {"partitions", q.Partitions}, {"priority", o.priority}, {"qos", q.QOS}, {"reservation", q.Reservations},
		{"sort", o.sort}, {"start_flag", asDigit(o.start)}, {"states", cmp.Or(lastValue(given, "states"), in.Env("SQUEUE_STATES"))},
		{"step_flag", asDigit(o.steps)}, {"steps", steps}, {"users", q.Users}, {"verbose", o.verbose},
	}
}

func (o *sprioOptions) settings() []setting {
	return []setting{
		{"format", o.format}, {"job_flag", asDigit(o.jobsInNextArg || len(o.jobs) > 0)}, {"jobs", o.jobs},
		{"partition", o.partitions}, {"users", o.users}, {"verbose", o.verbose},
	}
}
