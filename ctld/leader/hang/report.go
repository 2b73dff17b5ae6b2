package hang

import (
	"context"
	"fmt"
	"slices"
	"time"

	"muster/api/pb"
	"muster/ctld/nodes/nodecmd"
	"muster/job"
	"muster/state"
)

// nodeWorkTimeout allows for a node's own timeouts while it reads process states or saves a report.
const nodeWorkTimeout = 5 * time.Second

// stackDumpSeconds limits stack_dump_program, which delays the job's recovery.
const stackDumpSeconds = 30

// reportHang collects the inspections of a hung job, asks a node to save them for the job's user, and
// interrupts the job.
func (d *Detector) reportHang(ctx context.Context, j *job.Job, v verdict, lastProgress job.Time) {
	snap := d.Env.Core.Snapshot()
	settings := &snap.Cluster().Recovery
	timeout := responseTimeout + nodeWorkTimeout
	if settings.StackDumpProgram != "" {
		timeout += stackDumpSeconds * time.Second
	}
	var nodes, unresponsive []string
	for _, name := range nodecmd.WorkerNames(j) {
		if n := snap.NodeByName(name); n == nil || n.UnresponsiveSince != 0 {
			unresponsive = append(unresponsive, name)
		} else {
			nodes = append(nodes, name)
		}
	}
	stacks := nodecmd.CompareStacks(ctx, d.Nodes, &pb.InspectionRequest{
		Attempt: toAttempt(j), Program: settings.StackDumpProgram, TimeoutS: stackDumpSeconds, Privileged: settings.StackDumpPrivileged,
	}, nodes, timeout)
	stacks.AddMissing("the node is not responding", unresponsive...)
	run := state.RunOf(j)
	snap = d.Env.Core.Snapshot()
	j = snap.WatchedJob(run)
	if j == nil || ctx.Err() != nil {
		return
	}
	evidence := describeTimeout(&j.Request.Recovery, v) + stacks.Suspects
	summary := fmt.Sprintf("job %d is hung: %s; %s", j.ID, evidence, snap.HangResponse(j))
	d.Env.Log.Warn("job is hung", "job", j.ID, "attempt", j.Attempt.Number, "evidence", evidence)
	report := &pb.HangReport{Attempt: toAttempt(j), Summary: summary, Text: stacks.Format(summary)}
	// Any node can save the report, but only the script's node can write to the job's output.
	writer := nodes[:min(len(nodes), 1)]
	if n := snap.Node(j.Alloc.BatchNode); n != nil && slices.Contains(nodes, n.Name) {
		writer = []string{n.Name}
	}
	for _, saved := range nodecmd.SaveHangReport(report).AskAll(ctx, d.Nodes, writer, responseTimeout+nodeWorkTimeout) {
		if saved.Err != nil {
			d.Env.Log.Warn("failed to save hang report", "job", j.ID, "err", saved.Err)
		}
	}
	d.Env.Propose(ctx, "hang", &state.ReportHang{Run: run, Evidence: evidence, LastProgress: lastProgress})
}

// describeTimeout returns a phrase such as "no output for 30s".
func describeTimeout(o *job.RecoveryOptions, v verdict) string {
	sign := "no output"
	switch o.Progress {
	case job.ProgressFile:
		sign = "no change of the progress file"
	case job.ProgressNotify:
		sign = "no progress notification"
	}
	if v.isStarting {
		return fmt.Sprintf("%s within the startup timeout of %s", sign, v.timeout)
	}
	return fmt.Sprintf("%s for %s", sign, v.timeout)
}
