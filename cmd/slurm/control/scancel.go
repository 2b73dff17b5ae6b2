package control

import (
	"bufio"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"muster/api"
	"muster/cmd/slurm/cli"
	"muster/internal/hostlist"
	"muster/job"
	"muster/slurm"
	"muster/slurm/opt"
)

// ScancelFlags returns the options of scancel(1).
func ScancelFlags() []opt.Flag {
	const required = opt.RequiredArg
	return []opt.Flag{
		{Name: "account", Short: 'A', Arg: required, ArgName: "ACCOUNT", Help: "act only on jobs of this account"},
		{Name: "admin-comment", Arg: required, ArgName: "TEXT", Unsupported: "set it with scontrol update job ID AdminComment=TEXT"},
		{Name: "batch", Short: 'b', Help: "signal only the batch shell, not its children or the steps"},
		{Name: "ctld", Note: "ignored: requests always go through the controller"},
		{Name: "cron", Short: 'c', Help: "also cancel jobs created by scrontab", Note: "always required for those jobs, as in Slurm with ScronParameters=explicit_scancel"},
		{Name: "full", Short: 'f', Help: "signal the batch shell and its children; srun forwards SIGUSR1 and SIGUSR2 to its tasks"},
		{Name: "help", Help: cli.HelpHelp},
		{Name: "hurry", Short: 'H', Note: "ignored: there are no burst buffers"},
		{Name: "interactive", Short: 'i', Help: "ask for confirmation for each job"},
		{Name: "cluster", Short: 'M', Arg: required, ArgName: "LIST", Help: "same as --clusters"},
		{Name: "clusters", Short: 'M', Arg: required, ArgName: "LIST", Help: cli.HelpClusters},
		{Name: "jobname", Short: 'n', Arg: required, ArgName: "NAME", Help: "same as --name"},
		{Name: "me", Help: "act only on your own jobs"},
		{Name: "name", Short: 'n', Arg: required, ArgName: "NAME", Help: "act only on jobs with this name"},
		{Name: "nodelist", Short: 'w', Arg: required, ArgName: "NODES", Help: "act only on jobs on any of these nodes"},
		{Name: "partition", Short: 'p', Arg: required, ArgName: "PARTITION", Help: "act only on jobs in this partition"},
		{Name: "qos", Short: 'q', Arg: required, ArgName: "QOS", Help: "act only on jobs with this QOS"},
		{Name: "quiet", Short: 'Q', Help: "do not report steps that have already finished"},
		{Name: "reservation", Short: 'R', Arg: required, ArgName: "NAME", Help: "act only on jobs in this reservation"},
		{Name: "sibling", Arg: required, ArgName: "CLUSTER", Unsupported: "there is no federation; use -M or omit the option"},
		{Name: "signal", Short: 's', Arg: required, ArgName: "SIGNAL", Help: "send this signal, by name or number, to the tasks instead of canceling"},
		{Name: "state", Short: 't', Arg: required, ArgName: "STATE", Help: "act only on jobs in this state: PENDING, RUNNING or SUSPENDED"},
		{Name: "usage", Help: cli.HelpUsage},
		{Name: "user", Short: 'u', Arg: required, ArgName: "USER", Help: "act only on jobs of this user"},
		{Name: "verbose", Short: 'v', Help: "report each job or step that is canceled or signaled"},
		{Name: "version", Short: 'V', Help: cli.HelpVersion},
		{Name: "wckey", Arg: required, ArgName: "WCKEY", Help: "act only on jobs with this workload characterization key"},
	}
}

// scancelVariables maps environment variables to the options whose values they provide.
var scancelVariables = []struct{ variable, option string }{
	{"SCANCEL_ACCOUNT", "account"}, {"SCANCEL_NAME", "name"}, {"SCANCEL_PARTITION", "partition"}, {"SCANCEL_QOS", "qos"},
	{"SCANCEL_STATE", "state"}, {"SCANCEL_USER", "user"}, {"SCANCEL_WCKEY", "wckey"},
}

// scancelOptions is the parsed command line of scancel.
type scancelOptions struct {
	clusters    cli.ClusterSelection
	request     api.CancelRequest
	state       string // full name of the --state value
	interactive bool
	quiet       bool
	verbose     int
	done        bool // --help or --version was handled; nothing else to do
}

// Scancel implements scancel(1), which cancels or signals jobs and steps.
func Scancel(in *cli.Invocation) int {
	o, code := parseScancelArgs(in)
	if o == nil || o.done {
		return code
	}
	if !hasSelection(&o.request) {
		in.Errorf("No job identification provided")
		return 1
	}
	client, err := in.Connect()
	if err != nil {
		in.Errorf("%v", err)
		return 1
	}
	list := &jobList{partSize: api.MaxJobsInRequest} // in smaller parts, a job could start in the place of a canceled one
	defer list.finish(in, client)
	if code := o.clusters.Verify(in); code != 0 {
		return code
	}
	if o.interactive {
		code, err = confirmJobs(in, client, o)
		if err != nil {
			in.Errorf("%v", err)
			return 1
		}
		if len(o.request.Jobs) == 0 {
			return code
		}
	}
	list.jobs = o.request.Jobs
	replies, err := sendInParts(list, client, func(jobs []string, reply *api.CancelReply) error {
		part := o.request
		part.Jobs = jobs
		return api.MethodCancel.Invoke(client, &part, reply)
	})
	var all api.CancelReply
	for _, reply := range replies {
		all.Jobs = append(all.Jobs, reply.Jobs...)
	}
	if err == nil || len(all.Jobs) > 0 {
		code = max(code, reportCancelResults(in, o, &all))
	}
	if err != nil {
		in.Errorf("%v", err)
		return 1
	}
	return code
}

// parseScancelArgs parses the command line and the environment. If it returns nil, the command
// must exit with the returned code.
func parseScancelArgs(in *cli.Invocation) (*scancelOptions, int) {
	given, jobs, ok, code := in.ParseOptions(ScancelFlags(), 1)
	if !ok {
		return nil, code
	}
	o := &scancelOptions{}
	o.clusters.SetFromEnv(in)
	o.request.Jobs = nil
	seen := make(map[string]bool)
	for _, g := range given {
		seen[g.Flag.Name] = true
		if code, ok := o.applyOption(in, g.Flag.Name, g.Value); !ok {
			return nil, code
		}
	}
	for _, v := range scancelVariables {
		if value := in.Env(v.variable); value != "" && !seen[v.option] && !o.done {
			if code, ok := o.applyOption(in, v.option, value); !ok {
				return nil, code
			}
		}
	}
	o.applyBoolVariables(in)
	for _, j := range jobs {
		for id := range strings.FieldsFuncSeq(j, func(r rune) bool { return r == ' ' || r == '\t' }) {
			ids, ok := splitJobIDs(id)
			if !ok || slices.ContainsFunc(ids, hasNamedStep) || slices.ContainsFunc(ids, hasUnbracketedRange) {
				in.Errorf("Invalid job id %s", id)
				return nil, 1
			}
			o.request.Jobs = append(o.request.Jobs, ids...)
		}
	}
	return o, 0
}

// applyBoolVariables applies the environment variables for options without a value. They may be
// "true", "T", "false" or "F"; SCANCEL_CRON only has to be set.
func (o *scancelOptions) applyBoolVariables(in *cli.Invocation) {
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

// applyOption applies one option. It returns an exit code and false if the value is invalid.
func (o *scancelOptions) applyOption(in *cli.Invocation, name, value string) (int, bool) {
	r := &o.request
	setSingle := func(field *[]string) { *field = []string{value} } // the value is not split at commas, as in Slurm
	switch name {
	case "account":
		setSingle(&r.Accounts)
	case "name", "jobname":
		setSingle(&r.Names)
	case "partition":
		setSingle(&r.Partitions)
	case "qos":
		setSingle(&r.QOS)
	case "reservation":
		setSingle(&r.Reservations)
	case "user":
		if _, notUID := strconv.ParseUint(value, 10, 32); notUID != nil && !in.KnowsUser(value) {
			in.Errorf("Invalid user name: %s", value)
			return 1, false
		}
		setSingle(&r.Users)
	case "wckey":
		setSingle(&r.WCKeys)
	case "cluster", "clusters":
		o.clusters.Set(value)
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
	case "ctld", "hurry": // ignored
	case "help", "usage":
		o.done = true
		cli.PrintHelpOrUsage(in, name, cli.Help{
			Usage:   "[OPTIONS...] [job_id[_array_id][.step_id]...]",
			Summary: "Cancel or signal jobs, array tasks or steps.",
			Flags:   ScancelFlags(),
		})
	case "version":
		o.done = true
		cli.PrintVersion(in)
	default:
		in.Errorf("option --%s is not supported", name)
		return 1, false
	}
	return 0, true
}

// setState parses --state. Any state is accepted, but only pending, running and suspended jobs can
// be canceled.
func (o *scancelOptions) setState(in *cli.Invocation, value string) (int, bool) {
	var set slurm.JobStates
	if !set.Add(value) {
		fmt.Fprintf(in.Stderr, "Invalid job state specified: %s\nValid job states are PENDING, RUNNING, and SUSPENDED\n", value)
		return 1, false
	}
	o.state = strings.ToUpper(value)
	o.request.States = []job.State{job.Completed} // matches no cancelable job, unless replaced below
	for st := job.Pending; st <= job.OutOfMemory; st++ {
		if set.States&(1<<st) != 0 {
			o.request.States = []job.State{st}
			o.state = st.String()
		}
	}
	return 0, true
}

// describeFilters returns the job filters as they appear in Slurm's "No active jobs" message.
func (o *scancelOptions) describeFilters() string {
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

// hasSelection reports whether the request names a job or has a filter.
func hasSelection(r *api.CancelRequest) bool {
	for _, l := range [][]string{r.Jobs, r.Users, r.Names, r.Partitions, r.Accounts, r.QOS, r.Reservations, r.WCKeys, r.Nodes} {
		if len(l) > 0 {
			return true
		}
	}
	return len(r.States) > 0
}

// stepPart returns the step of a JOB.STEP reference, or "". Only numbered steps can be canceled
// individually, not for example the batch step.
func stepPart(id string) string {
	_, step, _ := strings.Cut(id, ".")
	return step
}

func hasNamedStep(id string) bool { return strings.ContainsFunc(stepPart(id), isNotDigit) }

func isNotDigit(r rune) bool { return r < '0' || r > '9' }

// hasUnbracketedRange reports whether id lists array tasks without square brackets, which scancel
// rejects although scontrol accepts it.
func hasUnbracketedRange(id string) bool {
	_, tasks, ok := strings.Cut(id, "_")
	tasks, _, _ = strings.Cut(tasks, ".")
	bracketed := strings.HasPrefix(tasks, "[") && strings.HasSuffix(tasks, "]")
	isTaskList := tasks != "*" && strings.ContainsFunc(tasks, isNotDigit)
	return ok && isTaskList && !bracketed
}

// splitJobIDs splits a list of job IDs at commas outside square brackets and reports whether all
// are valid.
func splitJobIDs(text string) ([]string, bool) {
	ids := slurm.SplitOutsideBrackets(strings.Trim(text, ","), ',')
	for _, id := range ids {
		if _, err := slurm.ParseJobSpec(id); err != nil {
			return nil, false
		}
	}
	return ids, true
}

// confirmJobs prompts for each job that the request selects and rewrites it to name only the
// confirmed jobs. It returns the exit code 1 if a job has ended or does not exist.
func confirmJobs(in *cli.Invocation, client *api.Client, o *scancelOptions) (code int, err error) {
	r := &o.request
	list := *r
	list.List = true
	var reply api.CancelReply
	for rest, isFirst := r.Jobs, true; isFirst || len(rest) > 0; isFirst = false {
		list.Jobs = rest[:min(len(rest), api.MaxJobsInRequest)]
		rest = rest[len(list.Jobs):]
		if err := api.MethodCancel.Invoke(client, &list, &reply); err != nil {
			return 0, err
		}
	}
	answers := bufio.NewReader(in.Stdin)
	*r = api.CancelRequest{Signal: r.Signal, Batch: r.Batch, Full: r.Full, Cron: r.Cron}
	for _, j := range reply.Jobs {
		subject, key := "job id", "job_id"
		if j.Step {
			subject, key = "job step id", "step_id"
		}
		if j.Finished {
			code = 1
			if !o.quiet {
				in.Errorf("Kill job error on %s %s: %s", subject, j.Job, api.CodeNoSuchJob.Text())
			}
			continue
		}
		fmt.Fprintf(in.Stdout, "Cancel %s=%s name=%s partition=%s [y/n]? ", key, j.Job, j.Name, j.Partition)
		if err := in.Stdout.Flush(); err != nil {
			return 0, err
		}
		line, err := answers.ReadString('\n')
		if strings.HasPrefix(strings.ToLower(line), "y") {
			r.Jobs = append(r.Jobs, j.Job)
		}
		if err != nil {
			break
		}
	}
	return code, nil
}

// Exit codes of scancel: the low bytes of the corresponding Slurm error numbers.
const (
	exitDenied          = 210
	exitWholeHet        = 60
	exitNotHet          = 58
	exitTransitionState = 228
	exitNoScript        = 217
	exitNoStep          = 225
)

// reportCancelResults prints the outcome for each job and returns scancel's exit code.
func reportCancelResults(in *cli.Invocation, o *scancelOptions, reply *api.CancelReply) int {
	code := 0
	if text := o.describeFilters(); len(reply.Jobs) == 0 && text != "" && o.verbose > 0 {
		in.Errorf("No active jobs match ALL job filters, including: %s", text)
	}
	for _, j := range reply.Jobs {
		unknownBatchJob := o.request.Batch && !j.Known
		switch {
		case j.Step && (j.Finished || j.Failure != ""):
			code = max(code, 1)
			name := j.Job
			if j.Errno == api.CodeFinished { // the job exists but the step does not
				o.logAction(in, name)
				name, _, _ = strings.Cut(name, ".")
				code = exitNoStep
			}
			switch {
			case j.Failure != "" && j.Errno == 0: // the step exists, and may still be running
				in.Errorf("Kill job error on job step id %s: %s", name, j.Failure)
			case !o.quiet:
				in.Errorf("Kill job error on job step id %s: %s", name, api.CodeNoSuchJob.Text())
			}
		case j.Failure != "":
			in.Errorf("Kill job error on job id %s: %s", j.Job, j.Failure)
			switch j.Errno {
			case api.CodeDenied:
				code = exitDenied
			case api.CodeWholeHet:
				code = exitWholeHet
			case api.CodeNoScript:
				code = exitNoScript
			case api.CodeNotHet:
				code = exitNotHet
			case api.CodeTransition:
				code = exitTransitionState
			default:
				code = 1
			}
		case j.Finished && (o.verbose > 0 || unknownBatchJob):
			o.logAction(in, j.Job)
			text := api.CodeFinished.Text()
			if !j.Known {
				text = api.CodeNoSuchJob.Text()
				code = max(code, unknownJobExitCode(o))
			}
			in.Errorf("Kill job error on job id %s: %s", j.Job, text)
		default:
			o.logAction(in, j.Job)
		}
	}
	return code
}

// unknownJobExitCode returns the exit code for a job that does not exist: 1 with --batch, for
// which Slurm looks up the job, and otherwise 0.
func unknownJobExitCode(o *scancelOptions) int {
	if o.request.Batch {
		return 1
	}
	return 0
}

// logAction prints the action taken on a job or step, if --verbose is set.
func (o *scancelOptions) logAction(in *cli.Invocation, name string) {
	if o.verbose == 0 || o.quiet {
		return
	}
	r := &o.request
	terminates := r.Signal == 0
	subject := "job"
	switch {
	case stepPart(name) != "":
		subject = "step"
		terminates = terminates || r.Signal == uint8(syscall.SIGKILL)
	case r.Full:
		subject = "full job"
	case r.Batch:
		subject = "batch job"
	}
	if terminates {
		fmt.Fprintf(in.Stderr, "scancel: Terminating %s %s\n", subject, name)
		return
	}
	fmt.Fprintf(in.Stderr, "scancel: Signal %d to %s %s\n", r.Signal, subject, name)
}
