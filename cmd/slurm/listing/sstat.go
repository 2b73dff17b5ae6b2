package listing

import (
	"fmt"
	"slices"
	"strings"

	"muster/api"
	"muster/cmd/slurm/cli"
	"muster/internal/wire"
	"muster/job"
	"muster/slurm"
	"muster/slurm/acctfilter"
	"muster/slurm/format"
	"muster/slurm/opt"
)

// sstatDefault is the default field list of sstat.
const sstatDefault = "JobID,AllocTRES,MaxVMSize,MaxVMSizeNode,MaxVMSizeTask,AveVMSize,MaxRSS,MaxRSSNode,MaxRSSTask,AveRSS," +
	"MaxPages,MaxPagesNode,MaxPagesTask,AvePages,MinCPU,MinCPUNode,MinCPUTask,AveCPU,NTasks," +
	"AveCPUFreq,ReqCPUFreqMin,ReqCPUFreqMax,ReqCPUFreqGov,ConsumedEnergy," +
	"MaxDiskRead,MaxDiskReadNode,MaxDiskReadTask,AveDiskRead%12,MaxDiskWrite,MaxDiskWriteNode,MaxDiskWriteTask,AveDiskWrite%12," +
	"TRESUsageInAve,TRESUsageInMax,TRESUsageInMaxNode,TRESUsageInMaxTask,TRESUsageInMin,TRESUsageInMinNode,TRESUsageInMinTask,TRESUsageInTot," +
	"TRESUsageOutAve,TRESUsageOutMax,TRESUsageOutMaxNode,TRESUsageOutMaxTask,TRESUsageOutMin,TRESUsageOutMinNode,TRESUsageOutMinTask,TRESUsageOutTot"

// SstatFlags returns the options of sstat(1).
func SstatFlags() []opt.Flag {
	const required = opt.RequiredArg
	return []opt.Flag{
		{Name: "allsteps", Short: 'a', Help: "show all running steps of each job, not only the first"},
		{Name: "fields", Arg: required, ArgName: "FIELDS", Help: "same as --format"},
		{Name: "format", Short: 'o', Arg: required, ArgName: "FIELDS", Help: "comma-separated fields to show, each as NAME[%WIDTH]"},
		{Name: "help", Short: 'h', Help: cli.HelpHelp},
		{Name: "helpformat", Short: 'e', Help: "list the fields for --format"},
		{Name: "jobs", Short: 'j', Arg: required, ArgName: "JOB[.STEP],...", Help: "jobs or steps to show"},
		{Name: "noheader", Short: 'n', Help: cli.HelpNoHeader},
		{Name: "parsable", Short: 'p', Help: cli.HelpParsable},
		{Name: "parsable2", Short: 'P', Help: cli.HelpParsable2},
		{Name: "usage", Help: cli.HelpUsage},
		{Name: "verbose", Short: 'v', Note: cli.NoteNoVerbose},
		{Name: "version", Short: 'V', Help: cli.HelpVersion},
		{Name: "noconvert", Help: "show measured memory and disk I/O in bytes"},
		{Name: "pidformat", Short: 'i', Help: "show the nodes and process IDs of each step"},
	}
}

// sstatOptions is the parsed command line of sstat.
type sstatOptions struct {
	jobs                     string
	noHeader, all, keepUnits bool
}

// Sstat implements sstat(1), which shows the resource usage of running steps.
func Sstat(in *cli.Invocation) int {
	given, rest, ok, code := in.ParseOptions(SstatFlags(), 1)
	if !ok {
		return code
	}
	table := format.AcctTable{Delimiter: "|"}
	fields := sstatDefault
	o := sstatOptions{jobs: strings.Join(rest, ",")}
	for _, g := range given {
		switch g.Flag.Name {
		case "format", "fields":
			fields = g.Value
		case "jobs":
			o.jobs = g.Value
		case "noheader":
			o.noHeader = true
		case "allsteps":
			o.all = true
		case "noconvert":
			o.keepUnits = true
		case "pidformat":
			fields = "JobID%-12,Nodelist%-20,Pids%-20"
		case "parsable":
			table.Parsable = format.DelimiterAfter
		case "parsable2":
			table.Parsable = format.DelimiterBetween
		case "helpformat":
			in.Stdout.Write(format.SstatHelp())
			return 0
		case "help", "usage":
			return cli.PrintHelpOrUsage(in, g.Flag.Name, cli.Help{
				Usage:   "[OPTIONS...] -j job[.step]",
				Summary: "Show the resource usage of running job steps.",
				Flags:   SstatFlags(),
			})
		case "version":
			return cli.PrintVersion(in)
		}
	}
	if o.jobs == "" {
		in.Errorf("You didn't give me any jobs to stat.")
		return 1
	}
	var err error
	if table.Columns, err = format.ParseSstatColumns(fields); err != nil {
		in.Errorf("%v", err)
		return 1
	}
	return printStepUsage(in, &table, &o)
}

// printStepUsage prints the usage of the selected running steps. For a job named without a step it
// prints the step that started first, or all steps with --allsteps.
func printStepUsage(in *cli.Invocation, table *format.AcctTable, o *sstatOptions) int {
	q := &api.JobQuery{Fields: api.JobAll &^ api.JobPlanned, AnyState: true}
	for _, word := range strings.Split(o.jobs, ",") {
		refs, err := slurm.ParseJobRefs(word)
		if err != nil {
			code, _ := fatalf(in, "Bad job/step specified: %s", word)
			return code
		}
		q.Jobs = append(q.Jobs, refs...)
	}
	var list api.JobList
	err := cli.Fetch(in, api.MethodJobs, q, &list)
	if err != nil && api.CodeOf(err) != api.CodeNoSuchJob {
		return in.ReportRPCError("slurm_job_step_stat", err)
	}
	x := in.FormatContext(list.Now, list.Cluster, o.keepUnits)
	var buf []byte
	if !o.noHeader {
		buf = table.AppendHeader(buf)
	}
	shown := make(map[int]bool) // by index in q.Jobs
	for i := range list.Jobs {
		r := &list.Jobs[i]
		for _, s := range format.Steps(r) {
			if !s.IsActive() || !isStepSelected(q.Jobs, r, s.ID, o.all) {
				continue
			}
			buf = table.AppendRow(buf, x, &format.AcctRow{Job: r, Step: &s, Tasks: fetchStepUsage(in, r, &s)})
			for n := range q.Jobs {
				if ref := &q.Jobs[n]; acctfilter.MatchesJob(ref, r) && (!ref.HasStep || ref.Step == s.ID) {
					shown[n] = true
				}
			}
			if !o.all && !hasStepRef(q.Jobs, r) {
				break
			}
		}
	}
	in.Stdout.Write(buf)
	for n := range q.Jobs {
		if !shown[n] {
			in.Errorf("%s", noStepMessage(&q.Jobs[n], list.Jobs)) // Slurm exits with 0 here as well
		}
	}
	return 0
}

// noStepMessage returns Slurm's message for a reference that matches no running step.
func noStepMessage(ref *api.JobRef, jobs []api.JobRecord) string {
	label, id := "JobId", format.JobName(ref.ID, ref.SLUID)
	if ref.SLUID != 0 {
		label = "SLUID"
	}
	switch {
	case !slices.ContainsFunc(jobs, func(r api.JobRecord) bool { return acctfilter.MatchesJob(ref, &r) }):
		return fmt.Sprintf("couldn't get steps for %s=%s", label, id)
	case ref.HasStep:
		return fmt.Sprintf("StepId=%s.%s not found running.", id, slurm.StepName(ref.Step))
	}
	return fmt.Sprintf("No steps running for %s=%s", label, id)
}

// fetchStepUsage asks the nodes for the current usage of a running step. It returns nil if they do
// not respond.
func fetchStepUsage(in *cli.Invocation, r *api.JobRecord, s *job.Step) []format.TaskUsage {
	client, err := in.Connect()
	if err != nil {
		return nil
	}
	defer client.Close()
	start := &api.StepStart{Programs: []api.Program{{Args: []string{"sstat"}}}, Stat: true}
	request := &api.StepRequest{Job: r.ID, Attach: true, Step: s.ID}
	client.TreatAsQuery()
	if err := api.MethodStep.Invoke(client, request, &start.StepReply); err != nil {
		return nil // the step has just ended or belongs to another user
	}
	var g api.Grant
	if wire.Decode(start.Grant, &g) != nil {
		return nil
	}
	stream, err := client.Run(start)
	if err != nil {
		return nil
	}
	var out []format.TaskUsage
	for {
		var e api.StepEvent
		if more, err := stream.Next(&e); err != nil || !more {
			return out
		}
		for _, u := range e.Usage {
			if int(e.Node) < len(g.Nodes) {
				out = append(out, format.TaskUsage{Node: g.Nodes[e.Node].Name, TaskUsage: u})
			}
		}
	}
}

// isStepSelected reports whether refs select the step. A reference without a step selects regular
// steps, and with all also special steps such as batch.
func isStepSelected(refs []api.JobRef, r *api.JobRecord, id job.StepID, all bool) bool {
	for i := range refs {
		if !acctfilter.MatchesJob(&refs[i], r) {
			continue
		}
		switch {
		case refs[i].HasStep && refs[i].Step == id, all:
			return true
		case !refs[i].HasStep && id < job.InteractiveStep:
			return true
		}
	}
	return false
}

// hasStepRef reports whether refs name a specific step of the job.
func hasStepRef(refs []api.JobRef, r *api.JobRecord) bool {
	for i := range refs {
		if refs[i].HasStep && acctfilter.MatchesJob(&refs[i], r) {
			return true
		}
	}
	return false
}
