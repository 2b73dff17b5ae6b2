package listing

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"muster/api"
	"muster/api/slurm"
	"muster/api/slurm/format"
	"muster/cmd/slurm/cli"
	"muster/job"
)

// checkConflicts rejects invalid combinations of options.
func (o *acctOptions) checkTogether(in *cli.Invocation) (code int, stop bool) {
	const script, environment = "job scripts", "job environment"
	what := ""
	if o.script {
		what = script
	}
	if o.envVar {
		what = environment
	}
	switch {
	case what != "" && len(o.query.Filter.Jobs) == 0:
		return fatal(in, "When requesting %s you must also request specific jobs with the '-j' option.", what)
	case o.script && o.envVar:
		return fatal(in, "Options --batch-script and --env-vars are mutually exclusive")
	case o.long && o.chosen:
		return fatal(in, "Options -o(--format) and -l(--long) are mutually exclusive. Please remove one and retry.")
	}
	return 0, false
}

// checkUnknownUsers rejects users that neither this host nor the accounting registry knows. The
// registry is consulted because jobs outlive their users' logins, and users in an imported history
// may never have had a login here.
func (o *acctOptions) checkStrangers(in *cli.Invocation) int {
	if len(o.strangers) == 0 {
		return 0
	}
	t, ok, code := in.FetchTable("user")
	if !ok {
		return code
	}
	at := cli.Column(t, "user")
	known := map[string]bool{}
	for _, r := range t.Rows {
		known[r.Values[at]] = true
	}
	for _, name := range o.strangers {
		if !known[name] {
			in.Errorf("Invalid user id: %s", name)
			return 1
		}
	}
	return 0
}

// checkQOS rejects unknown names in --qos and returns the exit code.
func (o *acctOptions) checkQOS(in *cli.Invocation) int {
	if len(o.query.Filter.QOS) == 0 {
		return 0
	}
	t, ok, code := in.FetchTable("qos")
	if !ok {
		return code
	}
	at := cli.Column(t, "name")
	var known []string
	for _, r := range t.Rows {
		known = append(known, r.Values[at])
	}
	for _, name := range o.query.Filter.QOS {
		if !slices.ContainsFunc(known, func(k string) bool { return strings.EqualFold(k, name) }) {
			in.Errorf("You gave a bad qos '%s'. Valid QOS's are %s", name, strings.Join(known, ","))
			fmt.Fprintln(in.Stderr, "sacct: fatal: problem processing qos list")
			return 1
		}
	}
	return 0
}

// isTransientState reports whether word names a state flag that exists only while a job is in the
// queue and is not recorded in the job history.
func unaccounted(word string) bool {
	var s slurm.JobStates
	s.Add(word)
	return s.States == 0 && s.Flags&^(job.Requeued|job.Resizing) != 0
}

// longStateName returns the full name for a job state or its abbreviation.
func stateWord(word string) string {
	var s slurm.JobStates
	s.Add(word)
	for st := job.Pending; st <= job.OutOfMemory; st++ {
		if s.States == 1<<st {
			return st.String()
		}
	}
	return job.Word(0, s.Flags, false)
}

// printWindow prints the selected states and time window, for --verbose.
func (o *acctOptions) sayWindow(in *cli.Invocation, from, to job.Time) {
	const layout = "Mon Jan 02 15:04:05 2006"
	at := func(t job.Time) string { return time.Unix(t.Unix(), 0).In(in.Now().Location()).Format(layout) }
	begins, states := "Epoch 0", "Eligible"
	if from != 0 {
		begins = at(from)
	}
	if len(o.states) > 0 {
		states = strings.Join(o.states, ",")
	}
	fmt.Fprintf(in.Stderr, "sacct: Jobs %s in the time window from %s to %s\n", states, begins, at(to))
}

func (o *acctOptions) printHelp(in *cli.Invocation) int {
	switch o.help {
	case "version":
		return cli.PrintVersion(in)
	case "help-fields", "helpformat":
		in.Stdout.Write(format.AcctHelp())
	case "helpreason":
		printColumns(in, job.ReasonWords(), 2, 39)
	case "helpstate":
		var words []string
		for s := job.Pending; s <= job.OutOfMemory; s++ {
			words = append(words, s.String())
		}
		printColumns(in, words, 4, 19)
	case "usage":
		fmt.Fprint(in.Stdout, "Usage: sacct [options]\n\tUse --help for help\n")
	default:
		cli.PrintHelp(in, cli.Help{
			Usage:   "[OPTIONS...]",
			Summary: "Show accounting data for finished, running and pending jobs and their steps.",
			Flags:   SacctFlags(),
		})
	}
	return 0
}

// printColumns prints words in the given number of columns, each padded to width.
func printColumns(in *cli.Invocation, words []string, columns, width int) {
	for i, w := range words {
		switch {
		case i%columns != 0:
			fmt.Fprint(in.Stdout, " ")
		case i > 0:
			fmt.Fprintln(in.Stdout)
		}
		fmt.Fprintf(in.Stdout, "%-*s", width, w)
	}
	fmt.Fprintln(in.Stdout)
}

// printScripts implements --batch-script and --env-vars.
func (o *acctOptions) printScripts(in *cli.Invocation) int {
	list, code := o.load(in)
	if code != 0 {
		return code
	}
	c, err := in.Connect()
	if err != nil {
		return in.LoadFailed("slurmdb_jobs_get", err)
	}
	defer c.Close()
	for i := range list.Jobs {
		r := &list.Jobs[i]
		title := fmt.Sprintf("Batch Script for %s", format.AppendJobID(nil, r))
		if o.envVar {
			title = fmt.Sprintf("Environment used for %s (must be batch to display)", format.AppendJobID(nil, r))
		}
		if !o.noHeader {
			fmt.Fprintf(in.Stdout, "%s\n%s\n", title, strings.Repeat("-", 80))
		}
		var reply api.ScriptReply
		_, err := c.Ask(api.MethodScript, &api.ScriptRequest{Job: api.JobRef{ID: r.ID}, Environment: o.envVar}, &reply)
		switch {
		case err != nil:
			fmt.Fprintln(in.Stdout, "NONE")
			if e := new(api.Error); !errors.As(err, &e) || e.Kind != api.ErrNotFound { // the script may exist but could not be read
				in.Errorf("job %s: %v", format.AppendJobID(nil, r), err)
				code = 1
			}
		case o.envVar:
			fmt.Fprint(in.Stdout, strings.ReplaceAll(string(reply.Data), "\x00", "\n"))
		default:
			in.Stdout.Write(reply.Data)
		}
	}
	return code
}
