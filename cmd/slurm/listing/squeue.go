// Package listing implements the read-only commands that list jobs, steps and nodes: squeue,
// sinfo, sacct, sstat, sprio and seff. Each parses its command line into a query, fetches records
// from the controller, filters them further, and prints them with package format or as JSON or
// YAML.
package listing

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"muster/api"
	"muster/cmd/slurm/cli"
	"muster/internal/hostlist"
	"muster/job"
	"muster/slurm"
	"muster/slurm/format"
	"muster/slurm/opt"
)

// Built-in formats, from squeue(1).
const (
	squeueDefault = "%.18i %.9P %.8j %.8u %.2t %.10M %.6D %R"
	squeueLong    = "%.18i %.9P %.8j %.8u %.8T %.10M %.9l %.6D %R"
	squeueStart   = "%.18i %.9P %.8j %.8u %.2t %.19S %.6D %20Y %R"
	squeueSteps   = "%.15i %.8j %.9P %.8u %.9M %N"
	squeueStates  = "%.18i %.2t"
)

// squeueOptions is the parsed command line of squeue.
type squeueOptions struct {
	clusters     cli.ClusterSelection
	query        api.JobQuery
	noJobs       bool // the last --jobs list was empty
	noStates     bool // the last --states list was empty
	noUser       bool // users were given, but none of them exists
	format       string
	fieldList    string
	sort         string
	arrays       bool // one line per pending array task
	noHeader     bool
	longTable    bool
	start        bool
	steps        bool
	priority     bool
	keepUnits    bool
	expand       bool // expand file name patterns
	onlyState    bool
	interval     time.Duration
	json, yaml   bool
	help         string // name of the help option given, if any
	runningOver  int64  // --running-over in seconds; 0 if not given
	runningUnder int64  // --running-under in seconds; 0 if not given
	formatSet    bool
	jobsGiven    bool
	verbose      int // number of -v options
}

// noteHiddenJobs describes how --all and --hide differ from Slurm.
const noteHiddenJobs = "ignored: jobs in hidden partitions are always listed"

// SqueueFlags returns the options of squeue(1).
func SqueueFlags() []opt.Flag {
	const required, optional = opt.RequiredArg, opt.OptionalArg
	return []opt.Flag{
		{Name: "account", Short: 'A', Arg: required, ArgName: "LIST", Help: "show only jobs of these accounts"},
		{Name: "accounts", Short: 'A', Arg: required, ArgName: "LIST", Help: "same as --account"},
		{Name: "all", Short: 'a', Note: noteHiddenJobs},
		{Name: "array", Short: 'r', Help: "show each pending array task on its own line"},
		{Name: "array-unique", Extension: true, Help: "same as --array"},
		{Name: "cluster", Short: 'M', Arg: required, ArgName: "LIST", Help: "same as --clusters"},
		{Name: "clusters", Short: 'M', Arg: required, ArgName: "LIST", Help: cli.HelpClusters},
		{Name: "expand-patterns", Help: "expand patterns such as %j in input and output file names"},
		{Name: "federation", Note: cli.NoteSingleCluster},
		{Name: "Format", Short: 'O', Arg: required, ArgName: "FIELDS", Help: "comma-separated fields to show, each as NAME[:[.]WIDTH]"},
		{Name: "format", Short: 'o', Arg: required, ArgName: "FORMAT", Help: "output format with %-letters, such as \"%.18i %.8j %R\""},
		{Name: "help", Help: cli.HelpHelp},
		{Name: "helpformat", Help: "list the letters for --format"},
		{Name: "helpFormat", Help: "list the fields for --Format"},
		{Name: "helpstate", Help: "list the states for --states"},
		{Name: "hide", Note: noteHiddenJobs},
		{Name: "iterate", Short: 'i', Arg: required, ArgName: "SECONDS", Help: "repeat the listing at this interval"},
		{Name: "jobs", Short: 'j', Arg: optional, ArgName: "LIST", Help: "show only these jobs"},
		{Name: "json", Arg: optional, ArgName: "PARSER", Help: cli.HelpJSON},
		{Name: "licenses", Short: 'L', Arg: required, ArgName: "LIST", Help: "show only jobs that request one of these licenses"},
		{Name: "local", Note: cli.NoteSingleCluster},
		{Name: "long", Short: 'l', Help: "show full state names and time limits"},
		{Name: "me", Help: "show only your own jobs"},
		{Name: "name", Short: 'n', Arg: required, ArgName: "LIST", Help: "show only jobs with these names"},
		{Name: "noconvert", Help: cli.HelpNoConvert},
		{Name: "node", Short: 'w', Arg: required, ArgName: "NODES", Help: "same as --nodelist"},
		{Name: "nodes", Short: 'w', Arg: required, ArgName: "NODES", Help: "same as --nodelist"},
		{Name: "nodelist", Short: 'w', Arg: required, ArgName: "NODES", Help: "show only jobs on any of these nodes"},
		{Name: "noheader", Short: 'h', Help: cli.HelpNoHeader},
		{Name: "notme", Help: "show only jobs of other users"},
		{Name: "only-job-state", Help: "fetch only job IDs and states; allows no filter but --jobs and --states, and omits unknown jobs"},
		{Name: "partition", Short: 'p', Arg: required, ArgName: "LIST", Help: "show only jobs in these partitions"},
		{Name: "partitions", Short: 'p', Arg: required, ArgName: "LIST", Help: "same as --partition"},
		{Name: "priority", Short: 'P', Help: "show a job pending in several partitions once per partition"},
		{Name: "qos", Short: 'q', Arg: required, ArgName: "LIST", Help: "show only jobs with one of these QOS"},
		{Name: "reservation", Short: 'R', Arg: required, ArgName: "LIST", Help: "show only jobs in these reservations"},
		{Name: "running-over", Arg: required, ArgName: "TIME", Help: "show only jobs that have run for longer than TIME"},
		{Name: "running-under", Arg: required, ArgName: "TIME", Help: "show only running jobs that have run for less than TIME"},
		{Name: "sibling", Note: cli.NoteSingleCluster},
		{Name: "sort", Short: 'S', Arg: required, ArgName: "KEYS", Help: cli.HelpSort},
		{Name: "start", Help: "show the expected start time and nodes of pending jobs"},
		{Name: "steps", Short: 's', Arg: optional, ArgName: "JOB.STEP,...", Help: "show running steps instead of jobs, optionally only these"},
		{Name: "states", Short: 't', Arg: required, ArgName: "LIST", Help: "show only jobs in these states, or \"all\" (default: jobs that have not finished)"},
		{Name: "usage", Help: cli.HelpUsage},
		{Name: "user", Short: 'u', Arg: required, ArgName: "LIST", Help: "show only jobs of these users, by name or ID"},
		{Name: "users", Short: 'u', Arg: required, ArgName: "LIST", Help: "same as --user"},
		{Name: "verbose", Short: 'v', Help: helpVerbose},
		{Name: "version", Short: 'V', Help: cli.HelpVersion},
		{Name: "yaml", Arg: optional, ArgName: "PARSER", Help: cli.HelpYAML},
		{Short: 'U', Arg: required, ArgName: "LIST", Help: "same as --account"},
	}
}

// Squeue implements squeue(1), which lists the jobs in the queue.
func Squeue(in *cli.Invocation) int {
	given, rest, ok, code := in.ParseOptions(SqueueFlags(), 1)
	if !ok {
		return code
	}
	o := &squeueOptions{}
	o.applyEnvironment(in)
	for i := range given {
		if code, stop := o.applyOption(in, &given[i]); stop {
			return code
		}
	}
	if code, stop := o.applyDefaults(in, rest); stop {
		return code
	}
	if o.help != "" {
		return o.printHelp(in)
	}
	if o.verbose > 0 && !o.json && !o.yaml {
		printSettings(in, o.settings(in, given, rest))
	}
	list := o.list
	if o.steps {
		list = o.listSteps
	}
	for {
		code := list(in)
		if o.interval == 0 || code != 0 {
			return code
		}
		fmt.Fprintln(in.Stdout)
		if in.Stdout.Flush() != nil {
			return 1
		}
		time.Sleep(o.interval)
	}
}

// failf prints an error and returns exit code 1 and stop == true.
func failf(in *cli.Invocation, format string, args ...any) (code int, stop bool) {
	in.Errorf(format, args...)
	return 1, true
}

// applyEnvironment sets the defaults from environment variables that options may override.
func (o *squeueOptions) applyEnvironment(in *cli.Invocation) {
	_, o.arrays = in.Getenv("SQUEUE_ARRAY")
	_, o.priority = in.Getenv("SQUEUE_PRIORITY")
	o.sort = in.Env("SQUEUE_SORT")
	o.clusters.SetFromEnv(in)
}

// applyOption applies one option. If stop is true, the command must exit with code.
func (o *squeueOptions) applyOption(in *cli.Invocation, g *opt.ParsedFlag) (code int, stop bool) {
	q := &o.query
	v := g.Value
	switch name := g.Flag.Name; name {
	case "account", "accounts", "":
		q.Accounts = cli.SplitList(v)
	case "array", "array-unique":
		o.arrays = true
	case "Format", "format":
		return o.setFormat(in, name, v)
	case "help", "usage", "helpformat", "helpFormat", "helpstate", "version":
		o.help = name
	case "iterate":
		n, err := strconv.Atoi(v)
		if err != nil || n <= 0 {
			return failf(in, "--iterate=%s\n", v)
		}
		o.interval = time.Duration(n) * time.Second
	case "jobs":
		o.jobsGiven = true
		if g.HasValue {
			return o.setJobs(in, v)
		}
	case "json", "yaml":
		o.json = name == "json"
		o.yaml = name == "yaml"
	case "licenses":
		q.Licenses = cli.SplitList(v)
	case "long":
		o.longTable = true
		o.formatSet = true
	case "me":
		q.Users = []string{strconv.Itoa(int(in.UID))}
		q.NotUser = false
	case "notme":
		q.Users = []string{strconv.Itoa(int(in.UID))}
		q.NotUser = true
	case "name":
		q.Names = cli.SplitList(v)
	case "noconvert":
		o.keepUnits = true
	case "node", "nodes", "nodelist":
		names, err := hostlist.Expand(v)
		if err != nil {
			return failf(in, "'%s' invalid entry for --nodelist", v)
		}
		q.Nodes = names
	case "noheader":
		o.noHeader = true
	case "expand-patterns":
		o.expand = true
	case "only-job-state":
		o.onlyState = true
	case "partition", "partitions":
		q.Partitions = cli.SplitList(v)
	case "priority":
		o.priority = true
	case "qos":
		q.QOS = cli.SplitList(v)
	case "reservation":
		q.Reservations = cli.SplitList(v)
	case "sort":
		o.sort = v
	case "verbose":
		o.verbose++
	case "start":
		o.start = true
		o.formatSet = true
	case "states":
		return o.setStates(in, v)
	case "user", "users":
		o.setUsers(in, v)
	case "steps":
		o.steps = true
		o.formatSet = true
		if g.HasValue {
			return o.setSteps(in, v)
		}
	case "running-over", "running-under":
		return o.setRunning(in, name, v)
	case "cluster", "clusters":
		o.clusters.Set(v)
	}
	// --all, --hide, --local, --federation and --sibling are ignored.
	return 0, false
}

func (o *squeueOptions) setFormat(in *cli.Invocation, name, v string) (int, bool) {
	if name == "format" {
		if o.fieldList != "" {
			return failf(in, "-o (--format) is incompatible with -O (--Format)")
		}
		o.format = v
	} else {
		if o.format != "" {
			return failf(in, "-O (--Format) is incompatible with -o (--format)")
		}
		o.fieldList = v
	}
	o.formatSet = true
	return 0, false
}

func (o *squeueOptions) setJobs(in *cli.Invocation, list string) (int, bool) {
	o.query.Jobs = nil
	o.noJobs = list == "" // an empty shell variable must not select all jobs
	for _, w := range cli.SplitJobIDs(list) {
		refs, err := slurm.ParseJobRefs(w)
		if err != nil {
			return failf(in, "%v", err)
		}
		for i := range refs {
			if r := &refs[i]; !r.HasStep {
				// As in Slurm, naming one component selects the whole heterogeneous job.
				r.HasHet = false
				r.Offset = 0
			}
		}
		o.query.Jobs = append(o.query.Jobs, refs...)
	}
	return 0, false
}

// setSteps adds a list of JOB.STEP references to the query.
func (o *squeueOptions) setSteps(in *cli.Invocation, list string) (int, bool) {
	for _, w := range cli.SplitJobIDs(list) {
		refs, err := slurm.ParseJobRefs(w)
		switch {
		case !strings.Contains(w, "."):
			return failf(in, "Invalid job_step id: %s.??", w)
		case err != nil:
			return failf(in, "Invalid job_step id: %s", w)
		}
		o.query.Jobs = append(o.query.Jobs, refs...)
	}
	return 0, false
}

func (o *squeueOptions) setStates(in *cli.Invocation, list string) (int, bool) {
	o.noStates = list == ""
	o.query.States = 0
	o.query.Flags = 0
	o.query.AnyState = strings.EqualFold(list, "all")
	if o.query.AnyState {
		return 0, false
	}
	var set slurm.JobStates
	for _, w := range cli.SplitList(list) {
		if !set.Add(w) {
			in.Errorf("Invalid job state specified: %s", w)
			return failf(in, "Valid job states include: %s\n", slurm.JobStateNames)
		}
	}
	o.query.States = set.States
	o.query.Flags = set.Flags
	o.query.FlagsMaskState = true
	return 0, false
}

func (o *squeueOptions) setUsers(in *cli.Invocation, list string) {
	o.query.Users = nil
	o.query.NotUser = false
	o.noUser = false
	for _, u := range cli.SplitList(list) {
		if !in.KnowsUser(u) {
			in.Errorf("Invalid user: %s\n", u)
			continue
		}
		o.query.Users = append(o.query.Users, u)
	}
	o.noUser = len(o.query.Users) == 0
}

func (o *squeueOptions) setRunning(in *cli.Invocation, name, v string) (int, bool) {
	s, err := slurm.ParseSeconds(v)
	if err != nil || s <= 0 {
		fmt.Fprintf(in.Stderr, "%s: fatal: Invalid time limit specification\n", in.Name)
		return 1, true
	}
	if name == "running-over" {
		o.runningOver = s
	} else {
		o.runningUnder = s
	}
	return 0, false
}

// hasAttributeFilter reports whether the options select anything but jobs by ID or state.
func (o *squeueOptions) hasAttributeFilter() bool {
	q := &o.query
	filters := len(q.Users) + len(q.Names) + len(q.Partitions) + len(q.Accounts) +
		len(q.QOS) + len(q.Nodes) + len(q.Reservations) + len(q.Licenses)
	return o.steps || o.noUser || filters > 0
}

// applyDefaults validates the combination of options, consumes the remaining arguments and fills
// in defaults.
func (o *squeueOptions) applyDefaults(in *cli.Invocation, rest []string) (int, bool) {
	if o.longTable && o.format != "" {
		fmt.Fprintf(in.Stderr, "%s: fatal: Options -o(--format) and -l(--long) are mutually exclusive. Please remove one and retry.\n", in.Name)
		return 1, true
	}
	if o.onlyState && o.hasAttributeFilter() {
		fmt.Fprintf(in.Stderr, "%s: fatal: Option --only-job-state only works alone, with -j (--jobs) and/or -t (--states) parameters, parameters for cluster/federation selection, and the printing options.\n", in.Name)
		return 1, true
	}
	// The values of -j and -s may be separate arguments; that of -j comes first.
	for _, option := range []struct {
		given bool
		set   func(*cli.Invocation, string) (int, bool)
	}{{o.jobsGiven, o.setJobs}, {o.steps, o.setSteps}} {
		if !option.given || len(rest) == 0 {
			continue
		}
		if code, stop := option.set(in, rest[0]); stop {
			return code, stop
		}
		rest = rest[1:]
	}
	if len(rest) > 0 {
		in.Errorf("Unrecognized option: %s", rest[0])
		fmt.Fprint(in.Stdout, "Usage: squeue [OPTIONS...]\n")
		return 1, true
	}
	if !o.formatSet {
		o.format = in.Env("SQUEUE_FORMAT")
		if o.format == "" {
			o.fieldList = in.Env("SQUEUE_FORMAT2")
		}
	}
	q := &o.query
	fill := func(to *[]string, name string) {
		if *to == nil {
			*to = cli.SplitList(in.Env(name))
		}
	}
	fill(&q.Accounts, "SQUEUE_ACCOUNT")
	fill(&q.Names, "SQUEUE_NAMES")
	fill(&q.Licenses, "SQUEUE_LICENSES")
	fill(&q.Partitions, "SQUEUE_PARTITION")
	fill(&q.QOS, "SQUEUE_QOS")
	if users := in.Env("SQUEUE_USERS"); users != "" && q.Users == nil && !o.noUser {
		o.setUsers(in, users)
	}
	statesGiven := q.AnyState || q.States != 0 || q.Flags != 0
	if s := in.Env("SQUEUE_STATES"); s != "" && !statesGiven {
		return o.setStates(in, s)
	}
	if !statesGiven && o.start && !o.steps {
		q.States = 1 << job.Pending
	} else if !statesGiven {
		q.States = 1<<job.Pending | 1<<job.Running | 1<<job.Suspended
		q.Flags = job.Completing | job.Configuring | job.Resizing | job.Stopped | job.Signaling | job.StageOut
	}
	return 0, false
}

func (o *squeueOptions) printHelp(in *cli.Invocation) int {
	f := format.JobFields()
	return printHelp(in, o.help, &helpTexts{
		letters: format.HelpLetters(f),
		names:   format.HelpNames(f),
		states:  slurm.JobStateNames,
		command: cli.Help{Usage: "[OPTIONS...]", Summary: "Show the jobs in the queue, or their steps.", Flags: SqueueFlags()},
	})
}
