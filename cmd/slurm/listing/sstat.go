package listing

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"muster/api"
	"muster/api/slurm"
	"muster/api/slurm/format"
	"muster/api/slurm/opt"
	"muster/cmd/slurm/cli"
	"muster/internal/wire"
	"muster/job"
)

// sstatDefault are the fields that sstat shows by itself.
const sstatDefault = "JobID,AllocTRES,MaxVMSize,MaxVMSizeNode,MaxVMSizeTask,AveVMSize,MaxRSS,MaxRSSNode,MaxRSSTask,AveRSS," +
	"MaxPages,MaxPagesNode,MaxPagesTask,AvePages,MinCPU,MinCPUNode,MinCPUTask,AveCPU,NTasks," +
	"AveCPUFreq,ReqCPUFreqMin,ReqCPUFreqMax,ReqCPUFreqGov,ConsumedEnergy," +
	"MaxDiskRead,MaxDiskReadNode,MaxDiskReadTask,AveDiskRead%12,MaxDiskWrite,MaxDiskWriteNode,MaxDiskWriteTask,AveDiskWrite%12," +
	"TRESUsageInAve,TRESUsageInMax,TRESUsageInMaxNode,TRESUsageInMaxTask,TRESUsageInMin,TRESUsageInMinNode,TRESUsageInMinTask,TRESUsageInTot," +
	"TRESUsageOutAve,TRESUsageOutMax,TRESUsageOutMaxNode,TRESUsageOutMaxTask,TRESUsageOutMin,TRESUsageOutMinNode,TRESUsageOutMinTask,TRESUsageOutTot"

// SstatFlags is the grammar of sstat(1).
func SstatFlags() []opt.Flag {
	const r, n = opt.RequiredArg, opt.NoArg
	return []opt.Flag{
		{Name: "allsteps", Short: 'a', Arg: n}, {Name: "fields", Arg: r}, {Name: "format", Short: 'o', Arg: r}, {Name: "help", Short: 'h', Arg: n},
		{Name: "helpformat", Short: 'e', Arg: n}, {Name: "jobs", Short: 'j', Arg: r}, {Name: "noheader", Short: 'n', Arg: n},
		{Name: "parsable", Short: 'p', Arg: n}, {Name: "parsable2", Short: 'P', Arg: n}, {Name: "usage", Arg: n}, {Name: "verbose", Short: 'v', Arg: n, Note: cli.Wordy},
		{Name: "version", Short: 'V', Arg: n}, {Name: "noconvert", Arg: n}, {Name: "pidformat", Short: 'i', Arg: n},
	}
}

// statOptions says which steps sstat shows, and how.
type statOptions struct {
	jobs                     string
	noHeader, all, keepUnits bool
}

// Sstat shows what running steps use: sstat(1).
func Sstat(in *cli.Invocation) int {
	given, rest, ok, code := in.Options(SstatFlags(), 1)
	if !ok {
		return code
	}
	table := format.AcctTable{Delimiter: "|"}
	fields := sstatDefault
	o := statOptions{jobs: strings.Join(rest, ",")}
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
			in.Stdout.Write(format.StepUseHelp())
			return 0
		case "help", "usage":
			cli.PrintFlags(in, "sstat [OPTIONS...] -j job[.step]", SstatFlags())
			return 0
		case "version":
			return cli.PrintVersion(in)
		}
	}
	if o.jobs == "" {
		in.Errorf("You didn't give me any jobs to stat.")
		return 1
	}
	var err error
	if table.Columns, err = format.StepUseColumns(fields); err != nil {
		in.Errorf("%v", err)
		return 1
	}
	return statSteps(in, &table, &o)
}

// statSteps prints the running steps of some jobs. Without a step's number it
// is the step that began first, unless all are asked for.
func statSteps(in *cli.Invocation, table *format.AcctTable, o *statOptions) int {
	q := &api.JobQuery{Fields: api.JobAll &^ api.JobPlanned, AnyState: true}
	for _, word := range strings.Split(o.jobs, ",") {
		refs, err := slurm.ParseJobRefs(word)
		if err != nil {
			code, _ := fatal(in, "Bad job/step specified: %s", word)
			return code
		}
		q.Jobs = append(q.Jobs, refs...)
	}
	var list api.JobList
	err := in.Fetch(api.MethodJobs, q, &list)
	var refused *api.Error
	if err != nil && !(errors.As(err, &refused) && refused.Text == slurm.TextNoSuchJob) {
		return in.LoadFailed("slurm_job_step_stat", err)
	}
	x := in.Context(list.Now, list.Cluster, o.keepUnits)
	var buf []byte
	if !o.noHeader {
		buf = table.AppendHead(buf)
	}
	shown := make(map[int]bool) // by number in the query
	for i := range list.Jobs {
		r := &list.Jobs[i]
		for _, s := range format.Steps(r) {
			if !s.Active() || !wantsStep(q.Jobs, r, s.ID, o.all) {
				continue
			}
			buf = table.AppendRow(buf, x, &format.AcctRow{Job: r, Step: &s, Tasks: liveUse(in, r, &s)})
			for n := range q.Jobs {
				if ref := &q.Jobs[n]; refers(ref, r) && (!ref.HasStep || ref.Step == s.ID) {
					shown[n] = true
				}
			}
			if !o.all && !namesStep(q.Jobs, r) {
				break
			}
		}
	}
	in.Stdout.Write(buf)
	for n := range q.Jobs {
		if !shown[n] {
			in.Errorf("%s", noStep(&q.Jobs[n], list.Jobs)) // Slurm ends with 0, too
		}
	}
	return 0
}

// noStep says why there is nothing to show for what was named.
func noStep(ref *api.JobRef, jobs []api.JobRecord) string {
	switch {
	case !slices.ContainsFunc(jobs, func(r api.JobRecord) bool { return refers(ref, &r) }):
		return fmt.Sprintf("couldn't get steps for JobId=%d", ref.ID)
	case ref.HasStep:
		return fmt.Sprintf("StepId=%d.%s not found running.", ref.ID, slurm.StepName(ref.Step))
	}
	return fmt.Sprintf("No steps running for JobId=%d", ref.ID)
}

// liveUse asks the nodes what a running step uses; nil if they don't say.
func liveUse(in *cli.Invocation, r *api.JobRecord, s *job.Step) []format.TaskUse {
	client, err := in.Connect()
	if err != nil {
		return nil
	}
	defer client.Close()
	start := &api.StepStart{Programs: []api.Program{{Args: []string{"sstat"}}}, Stat: true}
	request := &api.StepRequest{Job: r.ID, Attach: true, Step: s.ID}
	if _, err := client.Ask(api.MethodStep, request, &start.StepReply); err != nil {
		return nil // it has just ended, or is another user's
	}
	var g api.Grant
	if wire.Decode(start.Grant, &g) != nil {
		return nil
	}
	stream, err := client.Run(start)
	if err != nil {
		return nil
	}
	var out []format.TaskUse
	for {
		var e api.StepEvent
		if more, err := stream.Next(&e); err != nil || !more {
			return out
		}
		for _, u := range e.Use {
			if int(e.Node) < len(g.Nodes) {
				out = append(out, format.TaskUse{Node: g.Nodes[e.Node].Name, TaskUse: u})
			}
		}
	}
}

// wantsStep tells whether a step is one of those that were named.
func wantsStep(refs []api.JobRef, r *api.JobRecord, id job.StepID, all bool) bool {
	for i := range refs {
		if !refers(&refs[i], r) {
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

// namesStep tells whether a step of the job was named.
func namesStep(refs []api.JobRef, r *api.JobRecord) bool {
	for i := range refs {
		if refs[i].HasStep && refers(&refs[i], r) {
			return true
		}
	}
	return false
}
