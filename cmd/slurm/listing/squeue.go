// Package listing shows jobs, steps and nodes: squeue, sinfo, sacct, sstat, sprio and seff.
package listing

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"muster/api"
	"muster/api/slurm"
	"muster/api/slurm/format"
	"muster/api/slurm/opt"
	"muster/cmd/slurm/cli"
	"muster/internal/hostlist"
	"muster/job"
)

// The formats of squeue (squeue(1)).
const (
	squeueDefault = "%.18i %.9P %.8j %.8u %.2t %.10M %.6D %R"
	squeueLong    = "%.18i %.9P %.8j %.8u %.8T %.10M %.9l %.6D %R"
	squeueStart   = "%.18i %.9P %.8j %.8u %.2t %.19S %.6D %20Y %R"
	squeueSteps   = "%.15i %.8j %.9P %.8u %.9M %N"
	squeueStates  = "%.18i %.2t"
)

// queueOptions is a command line of squeue.
type queueOptions struct {
	cli.ClusterChoice
	query      api.JobQuery
	noJobs     bool // the list of jobs that was given last is empty
	noStates   bool // the same of states
	noUser     bool // users were given, and none of them exists
	format     string
	long       string
	sort       string
	arrays     bool // one line for each waiting task
	noHeader   bool
	longTable  bool
	start      bool
	steps      bool
	priority   bool
	keepUnits  bool
	expand     bool // file patterns are filled in
	onlyState  bool
	interval   time.Duration
	json, yaml bool
	help       string // what to print instead of jobs
	over       int64  // seconds, 0: not asked for
	under      int64
	formatSet  bool
	jobsGiven  bool
}

// hiddenJobs is how --all and --hide of squeue differ.
const hiddenJobs = "without effect: jobs of hidden partitions are listed always"

// SqueueFlags is the grammar of squeue.
func SqueueFlags() []opt.Flag {
	const r, n, o = opt.RequiredArg, opt.NoArg, opt.OptionalArg
	return []opt.Flag{
		{Name: "account", Short: 'A', Arg: r}, {Name: "accounts", Short: 'A', Arg: r}, {Name: "all", Short: 'a', Arg: n, Note: hiddenJobs}, {Name: "array", Short: 'r', Arg: n},
		{Name: "array-unique", Arg: n}, {Name: "cluster", Short: 'M', Arg: r}, {Name: "clusters", Short: 'M', Arg: r},
		{Name: "expand-patterns", Arg: n}, {Name: "federation", Arg: n, Note: cli.OneCluster}, {Name: "Format", Short: 'O', Arg: r},
		{Name: "format", Short: 'o', Arg: r}, {Name: "help", Arg: n}, {Name: "helpformat", Arg: n}, {Name: "helpFormat", Arg: n},
		{Name: "helpstate", Arg: n}, {Name: "hide", Arg: n, Note: hiddenJobs}, {Name: "iterate", Short: 'i', Arg: r}, {Name: "jobs", Short: 'j', Arg: o},
		{Name: "json", Arg: o}, {Name: "licenses", Short: 'L', Arg: r}, {Name: "local", Arg: n, Note: cli.OneCluster}, {Name: "long", Short: 'l', Arg: n},
		{Name: "me", Arg: n}, {Name: "name", Short: 'n', Arg: r}, {Name: "noconvert", Arg: n}, {Name: "node", Short: 'w', Arg: r},
		{Name: "nodes", Short: 'w', Arg: r}, {Name: "nodelist", Short: 'w', Arg: r}, {Name: "noheader", Short: 'h', Arg: n},
		{Name: "notme", Arg: n}, {Name: "only-job-state", Arg: n}, {Name: "partition", Short: 'p', Arg: r}, {Name: "partitions", Short: 'p', Arg: r},
		{Name: "priority", Short: 'P', Arg: n}, {Name: "qos", Short: 'q', Arg: r}, {Name: "reservation", Short: 'R', Arg: r},
		{Name: "running-over", Arg: r}, {Name: "running-under", Arg: r}, {Name: "sibling", Arg: n, Note: cli.OneCluster}, {Name: "sort", Short: 'S', Arg: r},
		{Name: "start", Arg: n}, {Name: "steps", Short: 's', Arg: o}, {Name: "states", Short: 't', Arg: r}, {Name: "usage", Arg: n},
		{Name: "user", Short: 'u', Arg: r}, {Name: "users", Short: 'u', Arg: r}, {Name: "verbose", Short: 'v', Arg: n, Note: cli.Wordy},
		{Name: "version", Short: 'V', Arg: n}, {Name: "yaml", Arg: o}, {Short: 'U', Arg: r},
	}
}

// Squeue lists jobs: squeue(1).
func Squeue(in *cli.Invocation) int {
	given, rest, ok, code := in.Options(SqueueFlags(), 1)
	if !ok {
		return code
	}
	o := &queueOptions{}
	o.fromEnvironment(in)
	for i := range given {
		if code, stop := o.take(in, &given[i]); stop {
			return code
		}
	}
	if code, stop := o.finish(in, rest); stop {
		return code
	}
	switch {
	case o.help != "":
		return o.printHelp(in)
	case o.steps:
		return o.listSteps(in)
	}
	for {
		code := o.list(in)
		if o.interval == 0 || code != 0 {
			return code
		}
		if in.Stdout.Flush() != nil {
			return 1
		}
		time.Sleep(o.interval)
	}
}

// fail prints an error and says that the command ends with code 1.
func fail(in *cli.Invocation, format string, args ...any) (code int, stop bool) {
	in.Errorf(format, args...)
	return 1, true
}

// fromEnvironment takes the defaults that the environment gives before the
// command line is read.
func (o *queueOptions) fromEnvironment(in *cli.Invocation) {
	_, o.arrays = in.Getenv("SQUEUE_ARRAY")
	_, o.priority = in.Getenv("SQUEUE_PRIORITY")
	o.sort = in.Env("SQUEUE_SORT")
	o.FromEnv(in)
}

// take acts on one option.
func (o *queueOptions) take(in *cli.Invocation, g *opt.Given) (code int, stop bool) {
	q := &o.query
	v := g.Value
	switch name := g.Flag.Name; name {
	case "account", "accounts", "":
		q.Accounts = cli.Words(v)
	case "array", "array-unique":
		o.arrays = true
	case "Format", "format":
		return o.setFormat(in, name, v)
	case "help", "usage", "helpformat", "helpFormat", "helpstate", "version":
		o.help = name
	case "iterate":
		n, err := strconv.Atoi(v)
		if err != nil || n <= 0 {
			return fail(in, "--iterate=%s\n", v)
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
		q.Licenses = cli.Words(v)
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
		q.Names = cli.Words(v)
	case "noconvert":
		o.keepUnits = true
	case "node", "nodes", "nodelist":
		names, err := hostlist.Expand(v)
		if err != nil {
			return fail(in, "'%s' invalid entry for --nodelist", v)
		}
		q.Nodes = names
	case "noheader":
		o.noHeader = true
	case "expand-patterns":
		o.expand = true
	case "only-job-state":
		o.onlyState = true
		q.OnlyState = true
	case "partition", "partitions":
		q.Partitions = cli.Words(v)
	case "priority":
		o.priority = true
	case "qos":
		q.QOS = cli.Words(v)
	case "reservation":
		q.Reservations = cli.Words(v)
	case "sort":
		o.sort = v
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
		o.SetClusters(v)
	}
	return 0, false // all, hide, local, federation, sibling, verbose change nothing here
}

func (o *queueOptions) setFormat(in *cli.Invocation, name, v string) (int, bool) {
	if name == "format" {
		if o.long != "" {
			return fail(in, "-o (--format) is incompatible with -O (--Format)")
		}
		o.format = v
	} else {
		if o.format != "" {
			return fail(in, "-O (--Format) is incompatible with -o (--format)")
		}
		o.long = v
	}
	o.formatSet = true
	return 0, false
}

func (o *queueOptions) setJobs(in *cli.Invocation, list string) (int, bool) {
	o.query.Jobs = nil
	o.noJobs = list == "" // a variable that is empty does not mean all jobs
	for _, w := range cli.SplitRefs(list) {
		refs, err := slurm.ParseJobRefs(w)
		if err != nil {
			return fail(in, "%v", err)
		}
		for i := range refs {
			if r := &refs[i]; !r.HasStep {
				// who asks for one component sees all, as in Slurm
				r.HasHet = false
				r.Offset = 0
			}
		}
		o.query.Jobs = append(o.query.Jobs, refs...)
	}
	return 0, false
}

// setSteps takes a list of steps, which all have to name one.
func (o *queueOptions) setSteps(in *cli.Invocation, list string) (int, bool) {
	for _, w := range cli.SplitRefs(list) {
		refs, err := slurm.ParseJobRefs(w)
		switch {
		case !strings.Contains(w, "."):
			return fail(in, "Invalid job_step id: %s.??", w)
		case err != nil:
			return fail(in, "Invalid job_step id: %s", w)
		}
		o.query.Jobs = append(o.query.Jobs, refs...)
	}
	return 0, false
}

func (o *queueOptions) setStates(in *cli.Invocation, list string) (int, bool) {
	o.noStates = list == ""
	o.query.States = 0
	o.query.Flags = 0
	o.query.AnyState = strings.EqualFold(list, "all")
	if o.query.AnyState {
		return 0, false
	}
	var set slurm.JobStates
	for _, w := range cli.Words(list) {
		if !set.Add(w) {
			in.Errorf("Invalid job state specified: %s", w)
			return fail(in, "Valid job states include: %s\n", slurm.JobStateWords)
		}
	}
	o.query.States = set.States
	o.query.Flags = set.Flags
	o.query.Plain = true
	return 0, false
}

func (o *queueOptions) setUsers(in *cli.Invocation, list string) {
	o.query.Users = nil
	o.query.NotUser = false
	o.noUser = false
	for _, u := range cli.Words(list) {
		if !cli.UserExists(u) {
			in.Errorf("Invalid user: %s\n", u)
			continue
		}
		o.query.Users = append(o.query.Users, u)
	}
	o.noUser = len(o.query.Users) == 0
}

func (o *queueOptions) setRunning(in *cli.Invocation, name, v string) (int, bool) {
	s, err := slurm.ParseSeconds(v)
	if err != nil || s <= 0 {
		fmt.Fprintf(in.Stderr, "%s: fatal: Invalid time limit specification\n", in.Name)
		return 1, true
	}
	if name == "running-over" {
		o.over = s
	} else {
		o.under = s
	}
	return 0, false
}

// finish fills in what was not given.
func (o *queueOptions) finish(in *cli.Invocation, rest []string) (int, bool) {
	if o.longTable && o.format != "" {
		fmt.Fprintf(in.Stderr, "%s: fatal: Options -o(--format) and -l(--long) are mutually exclusive. Please remove one and retry.\n", in.Name)
		return 1, true
	}
	if q := &o.query; o.onlyState && (o.steps || o.noUser || len(q.Users)+len(q.Names)+len(q.Partitions)+len(q.Accounts)+len(q.QOS)+len(q.Nodes)+len(q.Reservations)+len(q.Licenses) > 0) {
		fmt.Fprintf(in.Stderr, "%s: fatal: Option --only-job-state only works alone, with -j (--jobs) and/or -t (--states) parameters, parameters for cluster/federation selection, and the printing options.\n", in.Name)
		return 1, true
	}
	// The values of -j and -s may stand apart; those of -j come first.
	for _, apart := range []struct {
		given bool
		set   func(*cli.Invocation, string) (int, bool)
	}{{o.jobsGiven, o.setJobs}, {o.steps, o.setSteps}} {
		if !apart.given || len(rest) == 0 {
			continue
		}
		if code, stop := apart.set(in, rest[0]); stop {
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
			o.long = in.Env("SQUEUE_FORMAT2")
		}
	}
	q := &o.query
	fill := func(to *[]string, name string) {
		if *to == nil {
			*to = cli.Words(in.Env(name))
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

func (o *queueOptions) printHelp(in *cli.Invocation) int {
	f := format.JobFields()
	return printHelp(in, o.help, &helpTexts{format.HelpLetters(f), format.HelpNames(f), slurm.JobStateWords, SqueueFlags()})
}
