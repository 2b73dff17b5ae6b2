package listing

import (
	"cmp"
	"fmt"
	"math"
	"slices"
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

// The formats of sacct (sacct(1)).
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

// acctOptions is a command line of sacct.
type acctOptions struct {
	cli.ClusterChoice
	acctChoice
	query          api.AcctQuery
	fields         string
	table          format.AcctTable
	allUsers       bool
	usersGiven     bool
	strangers      []string // users of --user whom this host does not know
	allocations    bool
	noHeader       bool
	arrays         bool
	unit           slurm.Unit
	start, end     string
	steps          []api.JobRef // named with a step: only these are listed
	script, envVar bool
	long, chosen   bool // --long; --format
	verbose        bool
	states         []string
	json, yaml     bool
	help           string
}

// SacctFlags is the grammar of sacct(1).
func SacctFlags() []opt.Flag {
	const r, n, o = opt.RequiredArg, opt.NoArg, opt.OptionalArg
	return []opt.Flag{
		{Name: "accounts", Short: 'A', Arg: r}, {Name: "allusers", Short: 'a', Arg: n}, {Name: "allclusters", Short: 'L', Arg: n, Note: cli.OneCluster}, {Name: "allocations", Short: 'X', Arg: n}, {Short: 't', Arg: n},
		{Name: "array", Arg: n}, {Name: "associations", Short: 'x', Arg: r}, {Name: "batch-script", Short: 'B', Arg: n}, {Name: "brief", Short: 'b', Arg: n},
		{Name: "cluster", Short: 'M', Arg: r}, {Name: "clusters", Short: 'M', Arg: r}, {Name: "completion", Short: 'c', Arg: n, Refuse: "there is one record of jobs; leave it out"}, {Name: "constraints", Short: 'C', Arg: r}, {Name: "delimiter", Arg: r}, {Name: "duplicates", Short: 'D', Arg: n},
		{Name: "endtime", Short: 'E', Arg: r}, {Name: "env-vars", Arg: n}, {Name: "expand-patterns", Arg: n}, {Name: "federation", Arg: n, Note: cli.OneCluster}, {Name: "fields", Short: 'o', Arg: r},
		{Name: "file", Short: 'f', Arg: r, Refuse: "there is no file of completed jobs; leave it out"}, {Name: "flags", Short: 'F', Arg: r, Note: "one planner starts all jobs: each has SchedMain and StartReceived"}, {Name: "format", Short: 'o', Arg: r}, {Name: "gid", Short: 'g', Arg: r}, {Name: "group", Short: 'g', Arg: r},
		{Name: "help", Short: 'h', Arg: n}, {Name: "help-fields", Short: 'e', Arg: n}, {Name: "helpformat", Short: 'e', Arg: n}, {Name: "helpreason", Arg: n}, {Name: "helpstate", Arg: n}, {Name: "jobs", Short: 'j', Arg: r}, {Name: "json", Arg: o}, {Name: "local", Arg: n, Note: cli.OneCluster},
		{Name: "long", Short: 'l', Arg: n}, {Name: "name", Arg: r}, {Name: "ncpus", Short: 'I', Arg: r}, {Name: "nnodes", Short: 'i', Arg: r}, {Name: "noconvert", Arg: n}, {Name: "nodelist", Short: 'N', Arg: r},
		{Name: "noheader", Short: 'n', Arg: n}, {Name: "parsable", Short: 'p', Arg: n}, {Name: "parsable2", Short: 'P', Arg: n}, {Name: "partition", Short: 'r', Arg: r},
		{Name: "qos", Short: 'q', Arg: r}, {Name: "reason", Short: 'R', Arg: r}, {Name: "starttime", Short: 'S', Arg: r}, {Name: "state", Short: 's', Arg: r},
		{Name: "timelimit-max", Short: 'K', Arg: r}, {Name: "timelimit-min", Short: 'k', Arg: r}, {Name: "truncate", Short: 'T', Arg: n}, {Name: "uid", Short: 'u', Arg: r}, {Name: "user", Short: 'u', Arg: r}, {Name: "units", Arg: r},
		{Name: "usage", Short: 'U', Arg: n}, {Name: "use-local-uid", Arg: n, Note: "what is done always: users are known by number"}, {Name: "verbose", Short: 'v', Arg: n}, {Name: "version", Short: 'V', Arg: n},
		{Name: "wckeys", Short: 'W', Arg: r}, {Name: "whole-hetjob", Arg: o}, {Name: "yaml", Arg: o},
	}
}

// Sacct lists jobs that have ended, run or wait: sacct(1).
func Sacct(in *cli.Invocation) int {
	given, rest, ok, code := in.Options(SacctFlags(), 1)
	if !ok {
		return code
	}
	o := &acctOptions{unit: slurm.Exact, table: format.AcctTable{Delimiter: "|"}}
	o.query.Filter.Fields = api.JobAll &^ api.JobPlanned
	for i := range given {
		if code, stop := o.take(in, &given[i]); stop {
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
	if code, stop := o.finish(in); stop {
		return code
	}
	if o.script || o.envVar {
		return o.printScripts(in)
	}
	return o.list(in)
}

// fatal prints an error as sacct does before it ends.
func fatal(in *cli.Invocation, format string, args ...any) (int, bool) {
	fmt.Fprintf(in.Stderr, in.Name+": fatal: "+format+"\n", args...)
	return 1, true
}

// take acts on one option.
func (o *acctOptions) take(in *cli.Invocation, g *opt.Given) (code int, stop bool) {
	if taken, code, stop := o.acctChoice.take(in, g); taken {
		return code, stop
	}
	q := &o.query
	v := g.Value
	f := &q.Filter
	switch g.Flag.Name {
	case "accounts":
		f.Accounts = append(f.Accounts, cli.Words(v)...)
	case "allusers":
		o.allUsers = true
	case "allocations", "": // -t is an old letter for it
		o.allocations = true
	case "array":
		o.arrays = true
	case "cluster", "clusters":
		o.SetClusters(v)
	case "batch-script":
		o.script = true
	case "env-vars":
		o.envVar = true
	case "brief":
		o.fields += "," + sacctBrief
	case "long":
		o.long = true
	case "format", "fields":
		o.chosen = true
		o.fields = o.fields + "," + v
	case "delimiter":
		o.table.Delimiter = v
	case "duplicates":
		q.Duplicates = true
	case "endtime":
		o.end = v
	case "starttime":
		o.start = v
	case "gid", "group":
		for _, w := range cli.Words(v) {
			if !cli.GroupExists(w) {
				return fail(in, "Invalid group id: %s", w)
			}
			q.Groups = append(q.Groups, w)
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
		f.Names = append(f.Names, cli.Words(v)...)
	case "ncpus":
		return o.setRange(in, v, "cpu", &q.MinCPUs, &q.MaxCPUs)
	case "nnodes":
		return o.setRange(in, v, "node", &q.MinNodes, &q.MaxNodes)
	case "noconvert":
		o.unit = slurm.Keep
	case "nodelist":
		names, err := hostlist.Expand(v)
		if err != nil {
			return fatal(in, "Invalid node list %s", v)
		}
		f.Nodes = names
	case "noheader":
		o.noHeader = true
	case "parsable":
		o.table.Parsable = format.DelimiterAfter
	case "parsable2":
		o.table.Parsable = format.DelimiterBetween
	case "partition":
		f.Partitions = append(f.Partitions, cli.Words(v)...)
	case "qos":
		f.QOS = append(f.QOS, cli.Words(v)...)
	case "state":
		return o.setStates(in, v)
	case "uid", "user":
		o.setUsers(v)
	case "units":
		return o.setUnits(in, v)
	case "wckeys":
		q.WCKeys = append(q.WCKeys, cli.Words(v)...)
	case "verbose":
		o.verbose = true
	}
	return 0, false // federation, local and so on change nothing with one cluster
}

func (o *acctOptions) setJobs(in *cli.Invocation, list string) (int, bool) {
	for _, w := range cli.SplitRefs(list) {
		refs, err := slurm.ParseJobRefs(w)
		if err != nil || refs[0].SLUID != 0 { // accounting finds jobs by their ids
			return fatal(in, "Bad job/step specified: %s", w)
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

func (o *acctOptions) setStates(in *cli.Invocation, list string) (int, bool) {
	var set slurm.JobStates
	for _, w := range cli.Words(list) {
		if !set.Add(w) {
			return fatal(in, "unrecognized job state value '%s'", w)
		}
		if unaccounted(w) {
			return fatal(in, "job state %s is not supported / accounted", w)
		}
		o.states = append(o.states, stateWord(w))
	}
	f := &o.query.Filter
	f.States = f.States | set.States
	f.Flags = f.Flags | set.Flags
	o.query.ByState = f.States != 0 || f.Flags != 0
	return 0, false
}

func (o *acctOptions) setUsers(list string) {
	if list == "-1" {
		o.allUsers = true
		return
	}
	o.allUsers = false
	for _, u := range cli.Words(list) {
		if !cli.UserExists(u) {
			o.strangers = append(o.strangers, u)
		}
		o.query.Filter.Users = append(o.query.Filter.Users, u)
	}
	o.usersGiven = true
}

func (o *acctOptions) setUnits(in *cli.Invocation, v string) (int, bool) {
	i := strings.Index("KMGTP", strings.ToUpper(v))
	if len(v) != 1 || i < 0 {
		in.Errorf("Invalid unit type '%s'. Possible options are 'KMGTP'", v)
		return fatal(in, "Invalid unit type")
	}
	o.unit = slurm.Kilo + slurm.Unit(i)
	return 0, false
}

// setRange reads a count or a range of counts.
func (o *acctOptions) setRange(in *cli.Invocation, v, what string, low, high *uint32) (int, bool) {
	a, b, ranged := strings.Cut(v, "-")
	n, ok := countOf(a)
	m := n
	if ranged && ok {
		m, ok = countOf(b)
		ok = ok && m > 0
	}
	switch {
	case v == "" || v[0] == '*':
		n = 1
		m = math.MaxInt32
	case !ok:
		return fail(in, "Invalid numeric value \"%s\" for requested %s range.", v, what)
	case max(n, m) > math.MaxInt32:
		return fail(in, "Numeric argument (%d) too large for requested %s range.", max(n, m), what)
	}
	*low, *high = uint32(n), uint32(m)
	return 0, false
}

// countOf reads a number that may end in k or m, steps of 1024.
func countOf(text string) (uint64, bool) {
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

// finish fills in what was not given: the window, the user, the fields.
func (o *acctOptions) finish(in *cli.Invocation) (int, bool) {
	q := &o.query
	if code, stop := o.checkTogether(in); stop {
		return code, stop
	}
	now := in.Now()
	midnight := time.Date(now.Year(), now.Month(), now.Day(), 0, 0, 0, 0, now.Location())
	q.From = job.TimeOf(midnight)
	for _, t := range []struct {
		text string
		to   *job.Time
	}{{o.start, &q.From}, {o.end, &q.To}} {
		if t.text == "" {
			continue
		}
		at, err := slurm.ParseTime(t.text, now, slurm.Past)
		if err != nil {
			fmt.Fprintln(in.Stderr, err)
			return 1, true
		}
		*t.to = job.TimeOf(at)
	}
	o.nameJobs(q.Filter.Jobs)
	named := len(q.Filter.Jobs) > 0
	switch {
	case o.start == "" && named:
		q.From = 0 // job ids alone mean all of their time
	case o.start == "" && q.ByState:
		q.From = job.TimeOf(now.Truncate(time.Second)) // states alone mean jobs that are in them now
	}
	if o.end == "" && q.ByState && q.From != 0 {
		q.To = q.From // or at the start that is given
	}
	o.windowStarts = q.From
	o.windowEnds = q.To
	second := job.TimeOf(now.Truncate(time.Second))
	end := cmp.Or(q.To, second)
	if end == q.From || end == second { // the end does not count, but for these
		end = end.Add(time.Second)
	}
	if q.To != 0 {
		q.To = end
	}
	if end < q.From {
		return fail(in, "Start time (%s) requested is after end time (%s).", cli.ISOTime(q.From, now), cli.ISOTime(end, now))
	}
	if o.verbose {
		o.sayWindow(in, q.From, end)
	}
	q.Filter.AnyState = !q.ByState
	switch {
	case o.allUsers:
		q.Filter.Users = nil
	case !o.usersGiven && !named && len(q.Filter.Nodes) == 0 && in.UID != 0:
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
	columns, err := format.AcctColumns(fields)
	if err != nil {
		return fail(in, "%v", err)
	}
	o.table.Columns = columns
	return 0, false
}

// list prints the jobs.
func (o *acctOptions) list(in *cli.Invocation) int {
	list, code := o.load(in)
	if code != 0 {
		return code
	}
	if o.json || o.yaml {
		return o.structured(in, list)
	}
	in.ShownLength(list.Jobs)
	x := in.Context(list.Now, list.Cluster, false)
	x.Unit = o.unit
	x.Expand = o.expandPaths
	if o.truncate {
		x.Now = min(list.Now, cmp.Or(o.windowEnds, list.Now))
		x.Until = x.Now
	}
	var buf []byte
	if !o.noHeader {
		buf = o.table.AppendHead(buf)
	}
	jobs := make([]*api.JobRecord, len(list.Jobs))
	for i := range list.Jobs {
		jobs[i] = &list.Jobs[i]
	}
	if o.arrays {
		jobs = format.SplitArrays(jobs)
	}
	for _, r := range jobs {
		for _, row := range o.rows(r) {
			buf = o.table.AppendRow(buf, x, &row)
		}
		if len(buf) > 32<<10 {
			in.Stdout.Write(buf)
			buf = buf[:0]
		}
	}
	in.Stdout.Write(buf)
	return 0
}

// load asks for the jobs.
func (o *acctOptions) load(in *cli.Invocation) (*api.JobList, int) {
	c, err := in.Connect()
	if err != nil {
		return nil, in.LoadFailed("slurmdb_jobs_get", err)
	}
	defer c.Close()
	if code := o.checkStrangers(in); code != 0 {
		return nil, code
	}
	if code := o.checkQOS(in); code != 0 {
		return nil, code
	}
	list := &api.JobList{}
	if err := cli.Read(c, api.MethodAccounting, &o.query, list); err != nil {
		return nil, in.LoadFailed("slurmdb_jobs_get", err)
	}
	if !o.Check(in, list.Cluster) {
		return nil, 1
	}
	o.choose(list)
	return list, 0
}

// rows are the lines of one job: itself and its steps, or the steps that were
// named.
func (o *acctOptions) rows(r *api.JobRecord) []format.AcctRow {
	whole := len(o.steps) == 0 || o.allocations || o.namedWhole(r)
	var rows []format.AcctRow
	if whole {
		rows = append(rows, format.AcctRow{Job: r})
	}
	if o.allocations {
		return rows
	}
	for _, s := range format.Steps(r) {
		if (whole || o.namedStep(r, s.ID)) && o.onNodes(r, &s) {
			rows = append(rows, format.AcctRow{Job: r, Step: &s})
		}
	}
	return rows
}

// onNodes tells whether a step was on one of the nodes that were named, if any were.
func (o *acctOptions) onNodes(r *api.JobRecord, s *job.Step) bool {
	nodes := o.query.Filter.Nodes
	return len(nodes) == 0 || len(s.Nodes) == 0 || slices.ContainsFunc(r.Alloc.Nodes, func(n job.Share) bool {
		return slices.Contains(s.Nodes, n.Node) && slices.Contains(nodes, n.Name)
	})
}

// namedWhole tells whether a job was named without a step.
func (o *acctOptions) namedWhole(r *api.JobRecord) bool {
	for i := range o.query.Filter.Jobs {
		if ref := &o.query.Filter.Jobs[i]; !ref.HasStep && refers(ref, r) {
			return true
		}
	}
	return false
}

func (o *acctOptions) namedStep(r *api.JobRecord, step job.StepID) bool {
	for i := range o.steps {
		if ref := &o.steps[i]; ref.Step == step && refers(ref, r) {
			return true
		}
	}
	return false
}

// refers tells whether a reference means a job.
func refers(ref *api.JobRef, r *api.JobRecord) bool {
	switch {
	case ref.HasTask:
		return r.Array.JobID == ref.ID && r.Array.Task == ref.Task && r.Array.Waiting == ""
	case ref.HasHet:
		return r.Het.Leader == ref.ID && r.Het.Offset == ref.Offset
	}
	return r.ID == ref.ID || r.Array.JobID == ref.ID || r.Het.Leader == ref.ID
}
