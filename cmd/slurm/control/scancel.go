package control

import (
	"bufio"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"muster/api"
	"muster/api/slurm"
	"muster/api/slurm/opt"
	"muster/cmd/slurm/cli"
	"muster/internal/hostlist"
	"muster/job"
)

// ScancelFlags is the grammar of scancel(1).
func ScancelFlags() []opt.Flag {
	return []opt.Flag{
		{Name: "account", Short: 'A', Arg: opt.RequiredArg}, {Name: "admin-comment", Arg: opt.RequiredArg, Refuse: "set it with scontrol update job ID AdminComment=TEXT"},
		{Name: "batch", Short: 'b'}, {Name: "ctld", Note: "what is done always"}, {Name: "cron", Short: 'c', Note: "needed always for jobs of scrontab, as in Slurm with ScronParameters=explicit_scancel"}, {Name: "full", Short: 'f'}, {Name: "help"},
		{Name: "hurry", Short: 'H', Note: "without effect: there are no burst buffers"}, {Name: "interactive", Short: 'i'}, {Name: "cluster", Short: 'M', Arg: opt.RequiredArg},
		{Name: "clusters", Short: 'M', Arg: opt.RequiredArg}, {Name: "jobname", Short: 'n', Arg: opt.RequiredArg}, {Name: "me"},
		{Name: "name", Short: 'n', Arg: opt.RequiredArg}, {Name: "nodelist", Short: 'w', Arg: opt.RequiredArg},
		{Name: "partition", Short: 'p', Arg: opt.RequiredArg}, {Name: "qos", Short: 'q', Arg: opt.RequiredArg}, {Name: "quiet", Short: 'Q'},
		{Name: "reservation", Short: 'R', Arg: opt.RequiredArg}, {Name: "sibling", Arg: opt.RequiredArg, Refuse: "there is no federation here; use -M or nothing"},
		{Name: "signal", Short: 's', Arg: opt.RequiredArg}, {Name: "state", Short: 't', Arg: opt.RequiredArg}, {Name: "usage"},
		{Name: "user", Short: 'u', Arg: opt.RequiredArg}, {Name: "verbose", Short: 'v'}, {Name: "version", Short: 'V'},
		{Name: "wckey", Arg: opt.RequiredArg},
	}
}

// scancelVariables: the input variables that stand for options with a value.
var scancelVariables = []struct{ variable, option string }{
	{"SCANCEL_ACCOUNT", "account"}, {"SCANCEL_NAME", "name"}, {"SCANCEL_PARTITION", "partition"}, {"SCANCEL_QOS", "qos"},
	{"SCANCEL_STATE", "state"}, {"SCANCEL_USER", "user"}, {"SCANCEL_WCKEY", "wckey"},
}

// scancelOptions is what the options came to.
type scancelOptions struct {
	cli.ClusterChoice
	request     api.CancelRequest
	state       string // --state, as it is named
	interactive bool
	quiet       bool
	verbose     int
	done        bool // an option such as --help has been answered
}

// Scancel cancels or signals jobs: scancel(1).
func Scancel(in *cli.Invocation) int {
	o, code := readScancel(in)
	if o == nil || o.done {
		return code
	}
	if !selects(&o.request) {
		in.Errorf("No job identification provided")
		return 1
	}
	client, err := in.Connect()
	if err != nil {
		in.Errorf("%v", err)
		return 1
	}
	defer client.Close()
	if code := o.Reach(in); code != 0 {
		return code
	}
	if o.interactive {
		if err := confirm(in, client, &o.request); err != nil {
			in.Errorf("%v", err)
			return 1
		}
		if len(o.request.Jobs) == 0 {
			return 0
		}
	}
	var reply api.CancelReply
	if _, err := client.Ask(api.MethodCancel, &o.request, &reply); err != nil {
		in.Errorf("%v", err)
		return 1
	}
	return reportCancelled(in, o, &reply)
}

// readScancel reads environment and command line; nil options come with an exit
// code.
func readScancel(in *cli.Invocation) (*scancelOptions, int) {
	given, jobs, ok, code := in.Options(ScancelFlags(), 1)
	if !ok {
		return nil, code
	}
	o := &scancelOptions{}
	o.FromEnv(in)
	o.request.Jobs = nil
	seen := make(map[string]bool)
	for _, g := range given {
		seen[g.Flag.Name] = true
		if code, ok := o.set(in, g.Flag.Name, g.Value); !ok {
			return nil, code
		}
	}
	for _, v := range scancelVariables {
		if value, ok := in.Getenv(v.variable); ok && value != "" && !seen[v.option] && !o.done {
			if code, ok := o.set(in, v.option, value); !ok {
				return nil, code
			}
		}
	}
	o.switches(in)
	for _, j := range jobs {
		for id := range strings.FieldsFuncSeq(j, func(r rune) bool { return r == ' ' || r == '\t' }) {
			ids, ok := splitJobs(id)
			if !ok || strings.ContainsFunc(afterDot(id), notDigit) || slices.ContainsFunc(ids, bareRange) {
				in.Errorf("Invalid job id %s", id)
				return nil, 1
			}
			o.request.Jobs = append(o.request.Jobs, ids...)
		}
	}
	return o, 0
}

// switches takes the variables over that stand for options without a value: true
// or T, false or F. SCANCEL_CRON counts by being there.
func (o *scancelOptions) switches(in *cli.Invocation) {
	verbose := false
	for _, v := range []struct {
		variable string
		to       *bool
	}{{"SCANCEL_BATCH", &o.request.Batch}, {"SCANCEL_FULL", &o.request.Full}, {"SCANCEL_INTERACTIVE", &o.interactive}, {"SCANCEL_VERBOSE", &verbose}} {
		value, ok := in.Getenv(v.variable)
		switch {
		case !ok:
		case strings.EqualFold(value, "true"), strings.EqualFold(value, "T"):
			*v.to = true
		case !strings.EqualFold(value, "false") && !strings.EqualFold(value, "F"):
			in.Errorf("Unrecognized %s value: %s", v.variable, value)
		}
	}
	if verbose {
		o.verbose = max(o.verbose, 1)
	}
	if _, ok := in.Getenv("SCANCEL_CRON"); ok {
		o.request.Cron = true
	}
}

// set takes one option over; false with an exit code if its value is wrong.
func (o *scancelOptions) set(in *cli.Invocation, name, value string) (int, bool) {
	r := &o.request
	one := func(field *[]string) { *field = []string{value} } // never a list, as in Slurm
	switch name {
	case "account":
		one(&r.Accounts)
	case "name", "jobname":
		one(&r.Names)
	case "partition":
		one(&r.Partitions)
	case "qos":
		one(&r.QOS)
	case "reservation":
		one(&r.Reservations)
	case "user":
		if !cli.UserExists(value) {
			in.Errorf("Invalid user name: %s", value)
			return 1, false
		}
		one(&r.Users)
	case "wckey":
		one(&r.WCKeys)
	case "cluster", "clusters":
		o.SetClusters(value)
	case "me":
		r.Users = append(r.Users, strconv.FormatUint(uint64(in.UID), 10))
	case "nodelist":
		names, err := hostlist.Expand(value)
		if err != nil {
			in.Errorf("Invalid node list %s: %v", value, err)
			return 1, false
		}
		r.Nodes = names
	case "state":
		return o.setState(in, value)
	case "signal":
		n, ok := slurm.ParseAnySignal(value)
		if !ok {
			fmt.Fprintf(in.Stderr, "Unknown job signal: %s\n", value)
			return 1, false
		}
		r.Signal = n
	case "batch":
		r.Batch = true
	case "full":
		r.Full = true
	case "cron":
		r.Cron = true
	case "interactive":
		o.interactive = true
	case "quiet":
		o.quiet = true
	case "verbose":
		o.verbose++
	case "ctld", "hurry": // the controller does the work always; there are no burst buffers to hurry
	case "help", "usage":
		o.done = true
		cli.PrintFlags(in, "scancel [OPTIONS] [job_id[_array_id][.step_id]]", ScancelFlags())
	case "version":
		o.done = true
		cli.PrintVersion(in)
	default:
		in.Errorf("option --%s is not supported", name)
		return 1, false
	}
	return 0, true
}

// setState reads --state. Any state may be named; jobs that wait, run or are
// suspended are the ones that can be cancelled.
func (o *scancelOptions) setState(in *cli.Invocation, value string) (int, bool) {
	var set slurm.JobStates
	if !set.Add(value) {
		fmt.Fprintf(in.Stderr, "Invalid job state specified: %s\nValid job states are PENDING, RUNNING, and SUSPENDED\n", value)
		return 1, false
	}
	o.state = strings.ToUpper(value)
	o.request.States = []job.State{job.Completed} // none of those in question, if no other is named
	for st := job.Pending; st <= job.OutOfMemory; st++ {
		if set.States&(1<<st) != 0 {
			o.request.States = []job.State{st}
			o.state = st.String()
		}
	}
	return 0, true
}

// filters lists the selectors in the words in which scancel names them.
func (o *scancelOptions) filters() string {
	r := &o.request
	var text strings.Builder
	add := func(name string, list []string) {
		if len(list) > 0 {
			text.WriteString(name + "=" + strings.Join(list, ",") + " ")
		}
	}
	add("account", r.Accounts)
	add("job_name", r.Names)
	add("nodelist", r.Nodes)
	add("partition", r.Partitions)
	add("qos", r.QOS)
	add("reservation", r.Reservations)
	if o.state != "" {
		add("state", []string{o.state})
	}
	add("user_name", r.Users)
	add("wckey", r.WCKeys)
	return text.String()
}

// selects tells whether the request names any job or selector.
func selects(r *api.CancelRequest) bool {
	for _, l := range [][]string{r.Jobs, r.Users, r.Names, r.Partitions, r.Accounts, r.QOS, r.Reservations, r.WCKeys, r.Nodes} {
		if len(l) > 0 {
			return true
		}
	}
	return len(r.States) > 0
}

// afterDot is what names the step; steps without a number, such as batch, cannot
// be cancelled by themselves.
func afterDot(id string) string {
	_, step, _ := strings.Cut(id, ".")
	return step
}

func notDigit(r rune) bool { return r < '0' || r > '9' }

// bareRange tells of a list of array tasks that is not in brackets, which scancel
// takes for a mistake (and scontrol does not).
func bareRange(id string) bool {
	_, tasks, ok := strings.Cut(id, "_")
	tasks, _, _ = strings.Cut(tasks, ".")
	bracketed := strings.HasPrefix(tasks, "[") && strings.HasSuffix(tasks, "]")
	return ok && tasks != "*" && !bracketed && strings.ContainsFunc(tasks, notDigit)
}

// splitJobs splits a list of job names at commas outside brackets and checks
// each.
func splitJobs(text string) ([]string, bool) {
	ids := slurm.SplitOutside(strings.Trim(text, ","), ',')
	for _, id := range ids {
		if _, err := slurm.ParseJobName(id); err != nil {
			return nil, false
		}
	}
	return ids, true
}

// confirm asks for each job that the request means and leaves those that were
// agreed to.
func confirm(in *cli.Invocation, client *api.Client, r *api.CancelRequest) error {
	list := *r
	list.List = true
	var reply api.CancelReply
	if _, err := client.Ask(api.MethodCancel, &list, &reply); err != nil {
		return err
	}
	answers := bufio.NewReader(in.Stdin)
	*r = api.CancelRequest{Signal: r.Signal, Batch: r.Batch, Full: r.Full, Cron: r.Cron}
	for _, j := range reply.Jobs {
		if j.Finished {
			continue
		}
		fmt.Fprintf(in.Stdout, "Cancel job_id=%s name=%s partition=%s [y/n]? ", j.Job, j.Name, j.Partition)
		if err := in.Stdout.Flush(); err != nil {
			return err
		}
		line, err := answers.ReadString('\n')
		if strings.HasPrefix(strings.ToLower(line), "y") {
			r.Jobs = append(r.Jobs, j.Job)
		}
		if err != nil {
			break
		}
	}
	return nil
}

// The low bytes of Slurm's error numbers for refusals, which scancel ends with.
const (
	exitDenied   = 210
	exitWholeHet = 60
	exitNotHet   = 58
	exitNotNow   = 228
	exitNoStep   = 225
)

// reportCancelled prints what could not be done; its exit code is scancel's.
func reportCancelled(in *cli.Invocation, o *scancelOptions, reply *api.CancelReply) int {
	code := 0
	if text := o.filters(); len(reply.Jobs) == 0 && text != "" && o.verbose > 0 {
		in.Errorf("No active jobs match ALL job filters, including: %s", text)
	}
	for _, j := range reply.Jobs {
		switch {
		case j.Step && (j.Finished || j.Failure != ""):
			code = max(code, 1)
			name := j.Job
			if j.Failure == slurm.TextFinished { // the job is there, its step is not
				o.say(in, name)
				name, _, _ = strings.Cut(name, ".")
				code = exitNoStep
			}
			if !o.quiet {
				in.Errorf("Kill job error on job step id %s: %s", name, slurm.TextNoSuchJob)
			}
		case j.Failure != "":
			in.Errorf("Kill job error on job id %s: %s", j.Job, j.Failure)
			switch j.Failure {
			case slurm.TextDenied:
				code = exitDenied
			case slurm.TextWholeHet:
				code = exitWholeHet
			case slurm.TextNotHet:
				code = exitNotHet
			case slurm.TextTransition:
				code = exitNotNow
			default:
				code = 1
			}
		case j.Finished && (o.verbose > 0 || o.request.Batch && !j.Known):
			o.say(in, j.Job)
			text := slurm.TextFinished
			if !j.Known {
				text = slurm.TextNoSuchJob
				code = max(code, failedBatch(o))
			}
			in.Errorf("Kill job error on job id %s: %s", j.Job, text)
		default:
			o.say(in, j.Job)
		}
	}
	return code
}

// failedBatch is 1 for --batch, which Slurm asks of the job itself and so finds out
// that there is none; without it scancel is content with a job that is not there.
func failedBatch(o *scancelOptions) int {
	if o.request.Batch {
		return 1
	}
	return 0
}

// say tells with --verbose what is done to a job.
func (o *scancelOptions) say(in *cli.Invocation, name string) {
	switch {
	case o.verbose == 0 || o.quiet:
	case o.request.Signal != 0:
		fmt.Fprintf(in.Stderr, "scancel: Signal %d to job %s\n", o.request.Signal, name)
	case afterDot(name) != "":
		fmt.Fprintf(in.Stderr, "scancel: Terminating step %s\n", name)
	default:
		fmt.Fprintf(in.Stderr, "scancel: Terminating job %s\n", name)
	}
}
