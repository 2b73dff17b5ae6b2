package control

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"muster/api"
	"muster/cmd/slurm/cli"
	"muster/internal/hostlist"
	"muster/job"
	"muster/slurm"
	"muster/slurm/dataparser"
	"muster/slurm/format"
)

// localNodeName returns this host's node name: SLURMD_NODENAME if set, otherwise the short host
// name.
func localNodeName(in *cli.Invocation) (string, error) {
	if node := in.Env("SLURMD_NODENAME"); node != "" {
		return node, nil
	}
	host, err := os.Hostname()
	host, _, _ = strings.Cut(host, ".")
	return host, err
}

// fetchNodeSteps returns the steps running on node, or on this host if node is empty.
func fetchNodeSteps(in *cli.Invocation, node string) ([]api.NodeStep, error) {
	if node == "" {
		var err error
		if node, err = localNodeName(in); err != nil {
			return nil, err
		}
	}
	var reply api.NodeStepsReply
	err := cli.Fetch(in, api.MethodNodeSteps, &api.NodeStepsRequest{Node: node}, &reply)
	return reply.Steps, err
}

// stepsToList returns the steps on the node named in args, or on this host. On a host that is not
// a node, such as a login node, it returns the running steps of the whole cluster.
func stepsToList(in *cli.Invocation, args []string) ([]api.NodeStep, error) {
	steps, err := fetchNodeSteps(in, firstArg(args))
	var refused *api.Error
	if len(args) > 0 || !errors.As(err, &refused) || refused.Kind != api.ErrNotFound {
		return steps, err
	}
	q := &api.JobQuery{Fields: api.JobSteps | api.JobAllocated | api.JobRequest | api.JobEnding, States: 1<<job.Running | 1<<job.Suspended}
	var list api.JobList
	if err := cli.Fetch(in, api.MethodJobs, q, &list); err != nil {
		return nil, err
	}
	for i := range list.Jobs {
		for _, s := range format.Steps(&list.Jobs[i]) {
			if s.End == 0 {
				steps = append(steps, api.NodeStep{Job: list.Jobs[i].ID, Step: s.ID})
			}
		}
	}
	return steps, nil
}

// reportNoSteps prints err, or the given message if err is nil, and returns exit code 1.
func reportNoSteps(in *cli.Invocation, err error, text string) int {
	if err != nil {
		in.Errorf("%s", cli.ErrorText(err))
	} else {
		fmt.Fprintln(in.Stderr, text)
	}
	return 1
}

// printListDocument prints a JSON or YAML document with a single list of the given name.
func printListDocument(in *cli.Invocation, o *ScontrolOptions, name string, write func(*dataparser.Writer)) int {
	return in.PrintDocument(o.yaml, "", nil, func(w *dataparser.Writer) { w.List(name, func() { write(w) }) })
}

func firstArg(args []string) string {
	if len(args) == 0 {
		return ""
	}
	return args[0]
}

// showSlurmd implements "scontrol show slurmd", which shows the resources and steps of this host's
// node.
func showSlurmd(in *cli.Invocation, _ *ScontrolOptions, _ string) int {
	node, err := localNodeName(in)
	var steps []api.NodeStep
	if err == nil {
		steps, err = fetchNodeSteps(in, node)
	}
	var list api.NodeList
	if err == nil {
		err = cli.Fetch(in, api.MethodNodes, &api.NodeQuery{Names: []string{node}}, &list)
	}
	if err != nil || len(list.Nodes) == 0 {
		fmt.Fprintf(in.Stderr, "slurm_load_slurmd_status:%s\n", cli.ErrorText(err))
		return 1
	}
	in.Stdout.Write(format.AppendDaemon(nil, in.FormatContext(list.Now, list.Cluster, false), &list.Nodes[0], steps))
	return 0
}

const textNoStepd = "No slurmstepd's found on this node"

// scontrolListJobs lists the jobs on a node.
func scontrolListJobs(in *cli.Invocation, o *ScontrolOptions, args []string) int {
	steps, err := stepsToList(in, args)
	structured := o.json || o.yaml
	if err != nil || len(steps) == 0 && !structured {
		return reportNoSteps(in, err, textNoStepd)
	}
	var ids []job.ID
	for _, s := range steps {
		if len(ids) == 0 || ids[len(ids)-1] != s.Job {
			ids = append(ids, s.Job)
		}
	}
	if structured {
		return printListDocument(in, o, "jobs", func(w *dataparser.Writer) {
			for _, id := range ids {
				w.Map("", func() { w.Int("job_id", int64(id)) })
			}
		})
	}
	fmt.Fprintln(in.Stdout, "JOBID")
	for _, id := range ids {
		fmt.Fprintf(in.Stdout, "%-8d\n", id)
	}
	return 0
}

// scontrolListSteps lists the steps on a node.
func scontrolListSteps(in *cli.Invocation, o *ScontrolOptions, args []string) int {
	steps, err := stepsToList(in, args)
	structured := o.json || o.yaml
	if err != nil || len(steps) == 0 && !structured {
		return reportNoSteps(in, err, textNoStepd)
	}
	if structured {
		return printListDocument(in, o, "steps", func(w *dataparser.Writer) {
			for _, s := range steps {
				w.Map("", func() {
					w.Int("job_id", int64(s.Job))
					w.String("step_id", slurm.StepName(s.Step))
				})
			}
		})
	}
	fmt.Fprintf(in.Stdout, "%-8s %-8s\n", "JOBID", "STEPID")
	for _, s := range steps {
		fmt.Fprintf(in.Stdout, "%-8d %-8s\n", s.Job, slurm.StepName(s.Step))
	}
	return 0
}

// scontrolListPIDs lists the processes of all jobs, one job or one step on a node.
func scontrolListPIDs(in *cli.Invocation, o *ScontrolOptions, args []string) int {
	all := len(args) == 0 || strings.HasPrefix(args[0], "*")
	var wanted slurm.JobSpec
	if !all {
		var err error
		if wanted, err = slurm.ParseJobSpec(args[0]); err != nil {
			fmt.Fprintf(in.Stderr, "\"%s\" does not look like a jobid\n", args[0])
			return 1
		}
		if wanted.ID, err = resolveJobID(in, wanted.ID, wanted.SLUID); err != nil {
			return in.ReportRPCError("slurm_load_jobs", err)
		}
	}
	node := ""
	if len(args) > 1 {
		node = args[1]
	}
	steps, err := fetchNodeSteps(in, node)
	structured := o.json || o.yaml
	nothingToList := all && len(steps) == 0 && !structured
	if err != nil || nothingToList {
		return reportNoSteps(in, err, "No job steps exist on this node.")
	}
	var found []api.NodeStep
	for _, s := range steps {
		stepMatches := !wanted.HasStep || s.Step == wanted.Step
		if all || s.Job == wanted.ID && stepMatches {
			found = append(found, s)
		}
	}
	if len(found) == 0 && !all {
		if node == "" {
			node = "(null)" // as in Slurm
		}
		name := format.JobName(wanted.ID, wanted.SLUID)
		switch {
		case wanted.HasStep:
			fmt.Fprintf(in.Stderr, "StepId=%s.%s does not exist on node %s.\n", name, slurm.StepName(wanted.Step), node)
		case wanted.SLUID != 0:
			fmt.Fprintf(in.Stderr, "JobId=%s does not exist on node %s.\n", name, node)
		default:
			fmt.Fprintf(in.Stderr, "There are no steps for job %d on node %s.\n", wanted.ID, node)
		}
		return 1
	}
	if structured {
		return printListDocument(in, o, "pids", func(w *dataparser.Writer) { writeProcesses(w, found) })
	}
	fmt.Fprintf(in.Stdout, "%-8s %-8s %-8s %-7s %-8s\n", "PID", "JOBID", "STEPID", "LOCALID", "GLOBALID")
	for _, s := range found {
		for _, p := range s.Processes {
			local, global := "-", "-"
			if p.IsTask {
				local = strconv.Itoa(int(p.LocalRank))
				global = strconv.Itoa(int(p.Rank))
			}
			fmt.Fprintf(in.Stdout, "%-8d %-8d %-8s %-7s %-8s \n", p.PID, s.Job, slurm.StepName(s.Step), local, global)
		}
	}
	return 0
}

func writeProcesses(w *dataparser.Writer, steps []api.NodeStep) {
	for _, s := range steps {
		for _, p := range s.Processes {
			w.Map("", func() {
				w.Number("global_task_id", p.IsTask, false, int64(p.Rank))
				w.Number("local_task_id", p.IsTask, false, int64(p.LocalRank))
				w.Int("job_id", int64(s.Job))
				w.Int("pid", int64(p.PID))
				w.String("step_id", slurm.StepName(s.Step))
			})
		}
	}
}

// scontrolPIDInfo prints the job that a process on this host belongs to and when that job ends.
func scontrolPIDInfo(in *cli.Invocation, o *ScontrolOptions, args []string) int {
	pid, _ := strconv.ParseUint(args[0], 10, 32)
	steps, err := fetchNodeSteps(in, "")
	for _, s := range steps {
		for _, p := range s.Processes {
			if p.PID != uint32(pid) {
				continue
			}
			now := in.Now()
			end := "Unknown"
			remaining := int64(1<<31 - 1) // no time limit
			if s.End != 0 {
				at := time.UnixMilli(int64(s.End)).In(now.Location())
				end = at.Format("Mon Jan 02 15:04:05 2006")
				remaining = max(0, int64(at.Sub(now)/time.Second))
			}
			fmt.Fprintf(in.Stdout, "Slurm JobId=%d.%s ends at %s\nJob remaining time is %d seconds\n", s.Job, slurm.StepName(s.Step), end, remaining)
			return 0
		}
	}
	if o.quiet {
		return 1
	}
	return reportNoSteps(in, err, "Failed to locate job for requested pid")
}

// scontrolNotify sends a message to a running job.
func scontrolNotify(in *cli.Invocation, o *ScontrolOptions, args []string) int {
	ids, ok := parseJobList(args[0])
	if !ok {
		fmt.Fprintf(in.Stderr, "Invalid job_id %s\n", args[0])
		return 1
	}
	var reply api.ChangeReply
	request := &api.ControlRequest{Verb: "notify", Jobs: ids, Text: strings.Join(args[1:], " ")}
	if code := sendChangeWithPrefix(in, "job notify failure: ", api.MethodControlJob, request, &reply); code != 0 {
		return code
	}
	for _, f := range reply.Failures {
		fmt.Fprintf(in.Stderr, "job notify failure: %s\n", f.Text)
	}
	return min(1, len(reply.Failures))
}

// scontrolSetDebug sets the log level of the controllers, or of the daemons on the given nodes.
func scontrolSetDebug(in *cli.Invocation, _ *ScontrolOptions, args []string) int {
	level, ok := slurm.ParseLogLevel(args[0])
	if !ok {
		fmt.Fprintf(in.Stderr, "invalid debug level: %s\n", args[0])
		return 1
	}
	request := &api.LogLevelRequest{Level: level}
	if len(args) > 1 {
		list, named := slurm.CutPrefixFold(args[1], "nodes=")
		if !named {
			fmt.Fprintf(in.Stderr, "Invalid option: %s\n", args[1])
			return 1
		}
		var err error
		if request.Nodes, err = hostlist.Expand(list); err != nil {
			in.Errorf("%v", err)
			return 1
		}
	}
	return sendChangeWithPrefix(in, "slurm_set_debug_level error:", api.MethodLogLevel, request, &api.ChangeReply{})
}

// scontrolTakeover transfers leadership to another controller: the INDEX-th that "scontrol ping"
// lists as backup, by default the first.
func scontrolTakeover(in *cli.Invocation, _ *ScontrolOptions, args []string) int {
	index := 1
	if len(args) > 0 {
		var err error
		if index, err = strconv.Atoi(args[0]); err != nil || index < 1 {
			fmt.Fprintf(in.Stderr, "takeover: invalid backup controller index (%d)\n", index)
			return 1
		}
	}
	requested := index
	var reply api.PingReply
	if code := cli.FetchOrReport(in, "slurm_takeover", api.MethodPing.At(api.ReadLinearizable), nil, &reply); code != 0 {
		return code
	}
	for _, c := range reply.Controllers {
		if c.Leader {
			continue
		}
		index--
		if index == 0 {
			return sendChangeWithPrefix(in, "slurm_takeover error: ", api.MethodControllers, &api.ControllersRequest{Verb: api.VerbTransfer, Name: c.Name}, &api.ChangeReply{})
		}
	}
	fmt.Fprintf(in.Stderr, "takeover: invalid backup controller index (%d)\n", requested)
	return 1
}
