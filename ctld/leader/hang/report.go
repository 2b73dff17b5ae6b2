package hang

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"muster/api/pb"
	"muster/ctld/nodecmd"
	"muster/job"
	"muster/state"
)

const (
	// maxSectionBytes bounds a node's section of a report, and maxReportBytes all sections together.
	maxSectionBytes = 256 << 10
	maxReportBytes  = 8 << 20
	// maxNamedSuspects bounds the processes that the evidence names.
	maxNamedSuspects = 3
	// nodeWorkTimeout allows for a node's own timeouts while it reads process states or saves a report.
	nodeWorkTimeout = 5 * time.Second
)

// reply is a node's inspection.
type reply = nodecmd.Reply[*pb.Inspection]

// reportHang collects the inspections of a hung job, asks a node to save them for the job's user, and
// interrupts the job.
func (d *Detector) reportHang(ctx context.Context, j *job.Job, v verdict, lastProgress job.Time) {
	snap := d.Env.Core.Snapshot()
	settings := &snap.Cluster().Recovery
	timeout := responseTimeout + nodeWorkTimeout
	if settings.StackDumpProgram != "" {
		timeout += time.Duration(settings.StackDumpTimeout) * time.Second
	}
	nodes := slices.DeleteFunc(workerNames(j), func(name string) bool {
		n := snap.NodeByName(name)
		return n == nil || n.UnresponsiveSince != 0
	})
	replies := askAll(ctx, d.Nodes, nodes, timeout, nodecmd.Inspect(&pb.InspectionRequest{
		Attempt: toAttempt(j), Program: settings.StackDumpProgram, TimeoutS: settings.StackDumpTimeout, Privileged: settings.StackDumpPrivileged,
	}))
	run := state.RunOf(j)
	snap = d.Env.Core.Snapshot()
	j = snap.WatchedJob(run)
	if j == nil || ctx.Err() != nil {
		return
	}
	evidence := describeTimeout(&j.Request.Recovery, v) + describeSuspects(nodes, replies)
	summary := fmt.Sprintf("job %d is hung: %s; %s", j.ID, evidence, snap.HangResponse(j))
	d.Env.Log.Warn("job is hung", "job", j.ID, "attempt", j.Attempt, "evidence", evidence)
	report := &pb.HangReport{Attempt: toAttempt(j), Summary: summary, Text: formatReport(summary, nodes, replies)}
	// Any node can save the report, but only the script's node can write to the job's output.
	writer := nodes[:min(len(nodes), 1)]
	if n := snap.Node(j.Alloc.BatchNode); n != nil && slices.Contains(nodes, n.Name) {
		writer = []string{n.Name}
	}
	for _, saved := range askAll(ctx, d.Nodes, writer, responseTimeout+nodeWorkTimeout, nodecmd.SaveHangReport(report)) {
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

// describeSuspects names the first processes that are stopped or, failing that, in uninterruptible
// sleep. Each is preceded by a semicolon.
func describeSuspects(nodes []string, replies []reply) string {
	var stopped, sleeping []string
	for i, node := range nodes {
		suspects := replies[i].Result.GetSuspects()
		const maxPerNode = 256
		for _, s := range suspects[:min(len(suspects), maxPerNode)] {
			subject := fmt.Sprintf("process %d", s.Pid)
			if s.HasRank {
				subject = fmt.Sprintf("rank %d", s.Rank)
			}
			if s.Stopped {
				stopped = append(stopped, fmt.Sprintf("; %s on %s is stopped (T)", subject, node))
			} else {
				sleeping = append(sleeping, fmt.Sprintf("; %s on %s is in uninterruptible sleep (D)", subject, node))
			}
		}
	}
	all := append(slices.Compact(stopped), slices.Compact(sleeping)...) // a task may have several processes
	if more := len(all) - maxNamedSuspects; more > 0 {
		all = append(all[:maxNamedSuspects], fmt.Sprintf(" (and %d more)", more))
	}
	return strings.Join(all, "")
}

// formatReport joins the nodes' inspections. Nodes with suspects come first, so that the size limit does
// not cut them off.
func formatReport(summary string, nodes []string, replies []reply) []byte {
	text := []byte(summary + "\n")
	for _, wantsSuspects := range []bool{true, false} {
		for i, node := range nodes {
			inspection := replies[i].Result
			hasSuspects := len(inspection.GetSuspects()) > 0
			if hasSuspects != wantsSuspects {
				continue
			}
			section := inspection.GetText()
			section = section[:min(len(section), maxSectionBytes)]
			text = fmt.Appendf(text, "\n=== Node %s ===\n", node)
			switch {
			case replies[i].Err != nil:
				text = fmt.Appendf(text, "[no process states: %.200s]\n", replies[i].Err)
			case len(text)+len(section) > maxReportBytes:
				text = append(text, "[omitted: the report is too large]\n"...)
			default:
				text = append(text, section...)
			}
		}
	}
	return text
}
