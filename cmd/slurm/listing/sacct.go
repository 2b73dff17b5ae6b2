package listing

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"muster/api"
	"muster/cmd/slurm/cli"
	"muster/internal/hostlist"
	"muster/job"
	"muster/slurm"
	"muster/slurm/acctfilter"
	"muster/slurm/format"
	"muster/slurm/opt"
)

// Built-in formats, from sacct(1).
const (
	sacctDefault = "jobid,jobname,partition,account,alloccpus,state,exitcode"
	sacctBrief   = "jobid,state,exitcode"
	sacctLong    = "jobid,jobidraw,jobname,partition,maxvmsize,maxvmsizenode,maxvmsizetask,avevmsize,maxrss,maxrssnode,maxrsstask,averss," +
		"maxpages,maxpagesnode,maxpagestask,avepages,mincpu,mincpunode,mincputask,avecpu,ntasks,alloccpus,elapsed,state,exitcode," +
		"avecpufreq,reqcpufreqmin,reqcpufreqmax,reqcpufreqgov,reqmem,consumedenergy,maxdiskread,maxdiskreadnode,maxdiskreadtask," +
		"avediskread,maxdiskwrite,maxdiskwritenode,maxdiskwritetask,avediskwrite,reqtres,alloctres,tresusageinave,tresusageinmax," +
		"tresusageinmaxn,tresusageinmaxt,tresusageinmin,tresusageinminn,tresusageinmint,tresusageintot,tresusageoutmax," +
		"tresusageoutmaxn,tresusageoutmaxt,tresusageoutave,tresusageouttot"
)

// sacctOptions is the parsed command line of sacct.
type sacctOptions struct {
	clusters          cli.ClusterSelection
	filter            acctfilter.Filter
	expandPaths       bool // --expand-patterns
	query             api.AcctQuery
	fields            string
	table             format.AcctTable
	allUsers          bool
	usersGiven        bool
	unknownUsers      []string // names from --user that this host does not know
	allocations       bool
	noHeader          bool
	arrays            bool
	unit              slurm.Unit
	start, end        string
	steps             []api.JobRef // --jobs entries that name a step; only these steps are listed
	script, envVars   bool
	long, formatGiven bool // --long, --format
	verbose           bool
	states            []string
	json, yaml        bool
	help              string
}

// SacctFlags returns the options of sacct(1).
func SacctFlags() []opt.Flag {
	const required, optional = opt.RequiredArg, opt.OptionalArg
	return []opt.Flag{
		{Name: "accounts", Short: 'A', Arg: required, ArgName: "LIST", Help: "show only jobs of these accounts"},
		{Name: "allusers", Short: 'a', Help: "show the jobs of all users, not only your own"},
		{Name: "allclusters", Short: 'L', Note: cli.NoteSingleCluster},
		{Name: "allocations", Short: 'X', Help: "show only jobs, not their steps"},
		{Short: 't', Help: "same as --allocations"},
		{Name: "array", Help: "show each pending array task on its own line"},
		{Name: "associations", Short: 'x', Arg: required, ArgName: "IDS", Help: "show only jobs charged to these associations"},
		{Name: "batch-script", Short: 'B', Help: "print the batch scripts of the jobs given with --jobs"},
		{Name: "brief", Short: 'b', Help: "show only job ID, state and exit code"},
		{Name: "cluster", Short: 'M', Arg: required, ArgName: "LIST", Help: "same as --clusters"},
		{Name: "clusters", Short: 'M', Arg: required, ArgName: "LIST", Help: cli.HelpClusters},
		{Name: "completion", Short: 'c', Unsupported: "there is only one job history; omit the option"},
		{Name: "constraints", Short: 'C', Arg: required, ArgName: "LIST", Help: "show only jobs that requested one of these constraints"},
		{Name: "delimiter", Arg: required, ArgName: "STRING", Help: "field separator for --parsable and --parsable2 (default |)"},
		{Name: "duplicates", Short: 'D', Help: "show every record of a requeued or restarted job, not only the last"},
		{Name: "endtime", Short: 'E', Arg: required, ArgName: "TIME", Help: "end of the time window (default: now)"},
		{Name: "env-vars", Help: "print the environment of the batch jobs given with --jobs"},
		{Name: "expand-patterns", Help: "expand patterns such as %j in input and output file names"},
		{Name: "federation", Note: cli.NoteSingleCluster},
		{Name: "fields", Short: 'o', Arg: required, ArgName: "FIELDS", Help: "same as --format"},
		{Name: "file", Short: 'f', Arg: required, ArgName: "FILE", Unsupported: "there is no job completion file; omit the option"},
		{Name: "flags", Short: 'F', Arg: required, ArgName: "LIST", Help: "show only jobs with one of these scheduling flags", Note: "one scheduler starts all jobs, so every started job has SchedMain and StartReceived"},
		{Name: "format", Short: 'o', Arg: required, ArgName: "FIELDS", Help: "comma-separated fields to show, each as NAME[%WIDTH]"},
		{Name: "gid", Short: 'g', Arg: required, ArgName: "LIST", Help: "same as --group"},
		{Name: "group", Short: 'g', Arg: required, ArgName: "LIST", Help: "show only jobs of these groups, by name or ID"},
		{Name: "help", Short: 'h', Help: cli.HelpHelp},
		{Name: "help-fields", Short: 'e', Help: "same as --helpformat"},
		{Name: "helpformat", Short: 'e', Help: "list the fields for --format"},
		{Name: "helpreason", Help: "list the reasons for --reason"},
		{Name: "helpstate", Help: "list the states for --state"},
		{Name: "jobs", Short: 'j', Arg: required, ArgName: "JOB[.STEP],...", Help: "show only these jobs or steps, by job ID or SLUID"},
		{Name: "json", Arg: optional, ArgName: "PARSER", Help: cli.HelpJSON},
		{Name: "local", Note: cli.NoteSingleCluster},
		{Name: "long", Short: 'l', Help: "show many more fields, including resource usage"},
		{Name: "name", Arg: required, ArgName: "LIST", Help: "show only jobs with these names"},
		{Name: "ncpus", Short: 'I', Arg: required, ArgName: "MIN[-MAX]", Help: "show only jobs with this many CPUs"},
		{Name: "nnodes", Short: 'i', Arg: required, ArgName: "MIN[-MAX]", Help: "show only jobs with this many nodes"},
		{Name: "noconvert", Help: "show measured memory and disk I/O in bytes, and requested memory in megabytes"},
		{Name: "nodelist", Short: 'N', Arg: required, ArgName: "NODES", Help: "show only jobs that ran on any of these nodes"},
		{Name: "noheader", Short: 'n', Help: cli.HelpNoHeader},
		{Name: "parsable", Short: 'p', Help: cli.HelpParsable},
		{Name: "parsable2", Short: 'P', Help: cli.HelpParsable2},
		{Name: "partition", Short: 'r', Arg: required, ArgName: "LIST", Help: "show only jobs in these partitions"},
		{Name: "qos", Short: 'q', Arg: required, ArgName: "LIST", Help: "show only jobs with one of these QOS"},
		{Name: "reason", Short: 'R', Arg: required, ArgName: "LIST", Help: "show only jobs whose last pending reason is one of these"},
		{Name: "starttime", Short: 'S', Arg: required, ArgName: "TIME", Help: "start of the time window (default: midnight; unlimited with --jobs; now with --state)"},
		{Name: "state", Short: 's', Arg: required, ArgName: "LIST", Help: "show only jobs that were in one of these states during the time window"},
		{Name: "timelimit-max", Short: 'K', Arg: required, ArgName: "TIME", Help: "upper end of the range that starts at --timelimit-min, which it requires"},
		{Name: "timelimit-min", Short: 'k', Arg: required, ArgName: "TIME", Help: "show only jobs with this time limit, or with --timelimit-max a limit in that range"},
		{Name: "truncate", Short: 'T', Help: "clip start and end times to the time window"},
		{Name: "uid", Short: 'u', Arg: required, ArgName: "LIST", Help: "same as --user"},
		{Name: "user", Short: 'u', Arg: required, ArgName: "LIST", Help: "show only jobs of these users, by name or ID"},
		{Name: "units", Arg: required, ArgName: "K|M|G|T|P", Help: "show sizes in this unit"},
		{Name: "usage", Short: 'U', Help: cli.HelpUsage},
		{Name: "use-local-uid", Note: "ignored: users are always identified by numeric ID"},
		{Name: "verbose", Short: 'v', Help: "print the selected states and time window to standard error"},
		{Name: "version", Short: 'V', Help: cli.HelpVersion},
		{Name: "wckeys", Short: 'W', Arg: required, ArgName: "LIST", Help: "show only jobs with these workload characterization keys"},
		{Name: "whole-hetjob", Arg: optional, ArgName: "yes|no", Help: "show all components of a heterogeneous job, or only those given with --jobs"},
		{Name: "yaml", Arg: optional, ArgName: "PARSER", Help: cli.HelpYAML},
	}
}

// Sacct implements sacct(1), which lists finished, running and pending jobs from the job history.
func Sacct(in *cli.Invocation) int {
	given, rest, ok, code := in.ParseOptions(SacctFlags(), 1)
	if !ok {
		return code
	}
	o := &sacctOptions{unit: slurm.AutoExact, table: format.AcctTable{Delimiter: "|"}}
	o.query.Filter.Fields = api.JobAccounting
	for i := range given {
		if code, stop := o.applyOption(in, &given[i]); stop {
			return code
		}
	}
	if len(rest) > 0 {
		in.Errorf("Unknown arguments:")
		for _, w := range rest {
			in.Errorf(" %s", w)
		}
		return 1
	}
	if code, stop := o.applyDefaults(in); stop {
		return code
	}
	if o.script || o.envVars {
		return o.printScripts(in)
	}
	return o.list(in)
}

// fatalf prints a "fatal:" message in Slurm's style and returns exit code 1 and stop == true.
func fatalf(in *cli.Invocation, format string, args ...any) (int, bool) {
	fmt.Fprintf(in.Stderr, in.Name+": fatal: "+format+"\n", args...)
	return 1, true
}

// applyOption applies one option. If stop is true, the command must exit with code.
func (o *sacctOptions) applyOption(in *cli.Invocation, g *opt.ParsedFlag) (code int, stop bool) {
	if handled, code, stop := applyFilterOption(in, &o.filter, g); handled {
		return code, stop
	}
	q := &o.query
	v := g.Value
	f := &q.Filter
	switch g.Flag.Name {
	case "accounts":
		f.Accounts = append(f.Accounts, cli.SplitList(v)...)
	case "allusers":
		o.allUsers = true
	case "allocations", "": // -t is an old alias
		o.allocations = true
	case "array":
		o.arrays = true
	case "cluster", "clusters":
		o.clusters.Set(v)
	case "batch-script":
		o.script = true
	case "env-vars":
		o.envVars = true
	case "brief":
		o.fields += "," + sacctBrief
	case "long":
		o.long = true
	case "format", "fields":
		o.formatGiven = true
		o.fields += "," + v
	case "delimiter":
		o.table.Delimiter = v
	case "expand-patterns":
		o.expandPaths = true
	case "duplicates":
		q.Duplicates = true
	case "endtime":
		o.end = v
	case "starttime":
		o.start = v
	case "gid", "group":
		for _, w := range cli.SplitList(v) {
			if !cli.GroupExists(w) {
				return failf(in, "Invalid group id: %s", w)
			}
			// A job records its group's name, or the ID if its submit host knew no name.
			q.Groups = append(q.Groups, w, cli.GroupName(w))
		}
	case "help", "usage", "version", "help-fields", "helpformat", "helpreason", "helpstate":
		o.help = g.Flag.Name
		return o.printHelp(in), true
	case "jobs":
		return o.setJobs(in, v)
	case "json", "yaml":
		o.json = g.Flag.Name == "json"
		o.yaml = g.Flag.Name == "yaml"
	case "name":
		f.Names = append(f.Names, cli.SplitList(v)...)
	case "ncpus":
		return o.setRange(in, v, "cpu", &q.MinCPUs, &q.MaxCPUs)
	case "nnodes":
		return o.setRange(in, v, "node", &q.MinNodes, &q.MaxNodes)
	case "noconvert":
		if o.unit == slurm.AutoExact { // --units takes precedence
			o.unit = slurm.KeepUnit
		}
	case "nodelist":
		names, err := hostlist.Expand(v)
		if err != nil {
			return fatalf(in, "Invalid node list %s", v)
		}
		f.Nodes = names
	case "noheader":
		o.noHeader = true
	case "parsable":
		o.table.Parsable = format.DelimiterAfter
	case "parsable2":
		o.table.Parsable = format.DelimiterBetween
	case "partition":
		f.Partitions = append(f.Partitions, cli.SplitList(v)...)
	case "qos":
		f.QOS = append(f.QOS, cli.SplitList(v)...)
	case "state":
		return o.setStates(in, v)
	case "uid", "user":
		o.setUsers(v)
	case "units":
		return o.setUnits(in, v)
	case "wckeys":
		q.WCKeys = append(q.WCKeys, cli.SplitList(v)...)
	case "verbose":
		o.verbose = true
	}
	return 0, false // --federation, --local and the like are ignored
}

func (o *sacctOptions) setJobs(in *cli.Invocation, list string) (int, bool) {
	for _, w := range cli.SplitJobIDs(list) {
		refs, err := slurm.ParseJobRefs(w)
		if err != nil {
			return fatalf(in, "Bad job/step specified: %s", w)
		}
		for _, r := range refs {
			if r.HasStep {
				o.steps = append(o.steps, r)
			}
		}
		o.query.Filter.Jobs = append(o.query.Filter.Jobs, refs...)
	}
	return 0, false
}

func (o *sacctOptions) setStates(in *cli.Invocation, list string) (int, bool) {
	var set slurm.JobStates
	for _, w := range cli.SplitList(list) {
		if !set.Add(w) {
			return fatalf(in, "unrecognized job state value '%s'", w)
		}
		if isTransientState(w) {
			return fatalf(in, "job state %s is not supported / accounted", w)
		}
		o.states = append(o.states, longStateName(w))
	}
	f := &o.query.Filter
	f.States |= set.States
	f.Flags |= set.Flags
	o.query.ByState = f.States != 0 || f.Flags != 0
	return 0, false
}

func (o *sacctOptions) setUsers(list string) {
	if list == "-1" {
		o.allUsers = true
		return
	}
	o.allUsers = false
	for _, u := range cli.SplitList(list) {
		if !cli.UserExists(u) {
			o.unknownUsers = append(o.unknownUsers, u)
		}
		o.query.Filter.Users = append(o.query.Filter.Users, u)
	}
	o.usersGiven = true
}

func (o *sacctOptions) setUnits(in *cli.Invocation, v string) (int, bool) {
	i := strings.Index("KMGTP", strings.ToUpper(v))
	if len(v) != 1 || i < 0 {
		in.Errorf("Invalid unit type '%s'. Possible options are 'KMGTP'", v)
		return fatalf(in, "Invalid unit type")
	}
	o.unit = slurm.Kilo + slurm.Unit(i)
	return 0, false
}

// setRange parses a count or a MIN-MAX range into low and high. resource names the counted
// resource in errors.
// On invalid input it prints an error and returns the exit code and true.
func (o *sacctOptions) setRange(in *cli.Invocation, v, resource string, low, high *uint32) (int, bool) {
	a, b, ranged := strings.Cut(v, "-")
	n, ok := parseCount(a)
	m := n
	if ranged && ok {
		m, ok = parseCount(b)
		ok = ok && m > 0
	}
	switch {
	case v == "" || v[0] == '*':
		n = 1
		m = math.MaxInt32
	case !ok:
		return failf(in, "Invalid numeric value \"%s\" for requested %s range.", v, resource)
	case max(n, m) > math.MaxInt32:
		return failf(in, "Numeric argument (%d) too large for requested %s range.", max(n, m), resource)
	}
	*low, *high = uint32(n), uint32(m)
	return 0, false
}

// parseCount parses a number with an optional suffix k (1024) or m (1024*1024).
func parseCount(text string) (uint64, bool) {
	digits := strings.TrimRight(text, "kKmM")
	n, err := strconv.ParseUint(digits, 10, 31)
	if err != nil || len(text) > len(digits)+1 {
		return 0, false
	}
	switch strings.ToLower(text[len(digits):]) {
	case "k":
		n <<= 10
	case "m":
		n <<= 20
	}
	return n, true
}

// applyDefaults validates the combination of options and fills in the default time window, user
// and fields.
func (o *sacctOptions) applyDefaults(in *cli.Invocation) (int, bool) {
	q := &o.query
	if code, stop := o.checkConflicts(in); stop {
		return code, stop
	}
	if o.filter.HasMaxLimit && !o.filter.HasMinLimit {
		fmt.Fprintf(in.Stderr, "%s: warning: --timelimit-max has no effect without --timelimit-min\n", in.Name)
	}
	now := in.Now()
	for _, t := range []struct {
		text string
		to   *job.Time
	}{{o.start, &q.From}, {o.end, &q.To}} {
		if t.text == "" {
			continue
		}
		at, err := in.ParseTime(t.text, now, slurm.Past)
		if err != nil {
			fmt.Fprintln(in.Stderr, err)
			return 1, true
		}
		*t.to = job.NewTime(at.Truncate(time.Second))
	}
	o.filter.SetJobs(q.Filter.Jobs)
	hasJobs := len(q.Filter.Jobs) > 0
	end := o.filter.SetWindow(q, o.start != "", o.end != "", now)
	if end < q.From {
		return failf(in, "Start time (%s) requested is after end time (%s).", cli.FormatISOTime(q.From, now), cli.FormatISOTime(end, now))
	}
	if o.verbose {
		o.printWindow(in, q.From, end)
	}
	q.Filter.AnyState = !q.ByState
	hasSelection := o.usersGiven || hasJobs || len(q.Filter.Nodes) > 0
	switch {
	case o.allUsers:
		q.Filter.Users = nil
	case !hasSelection && in.UID != 0:
		q.Filter.Users = []string{strconv.Itoa(int(in.UID))}
	}
	if o.long {
		o.fields += "," + sacctLong
	}
	fields := strings.TrimPrefix(o.fields, ",")
	if fields == "" {
		fields = in.Env("SACCT_FORMAT")
		if fields == "" {
			fields = sacctDefault
		}
	}
	columns, err := format.ParseAcctColumns(fields)
	if err != nil {
		return failf(in, "%v", err)
	}
	o.table.Columns = columns
	return 0, false
}

// rows returns the output rows for one job: the job and its steps, or only the steps named with
// --jobs.
func (o *sacctOptions) rows(r *api.JobRecord) []format.AcctRow {
	whole := len(o.steps) == 0 || o.allocations || o.selectsWholeJob(r)
	var rows []format.AcctRow
	if whole {
		rows = append(rows, format.AcctRow{Job: r})
	}
	if o.allocations {
		return rows
	}
	for _, s := range format.Steps(r) {
		if (whole || o.selectsStep(r, s.ID)) && o.ranOnSelectedNodes(r, &s) {
			rows = append(rows, format.AcctRow{Job: r, Step: &s})
		}
	}
	return rows
}

// ranOnSelectedNodes reports whether a step ran on one of the nodes given with --nodelist. It is
// true if no nodes were given.
func (o *sacctOptions) ranOnSelectedNodes(r *api.JobRecord, s *job.Step) bool {
	nodes := o.query.Filter.Nodes
	return len(nodes) == 0 || len(s.Nodes) == 0 || slices.ContainsFunc(format.StepNodes(r, s), func(name string) bool { return slices.Contains(nodes, name) })
}

// selectsWholeJob reports whether --jobs names the job without a step.
func (o *sacctOptions) selectsWholeJob(r *api.JobRecord) bool {
	for i := range o.query.Filter.Jobs {
		if ref := &o.query.Filter.Jobs[i]; !ref.HasStep && acctfilter.MatchesJob(ref, r) {
			return true
		}
	}
	return false
}

func (o *sacctOptions) selectsStep(r *api.JobRecord, step job.StepID) bool {
	for i := range o.steps {
		if ref := &o.steps[i]; ref.Step == step && acctfilter.MatchesJob(ref, r) {
			return true
		}
	}
	return false
}
