package why

import (
	"fmt"
	"time"

	"muster/api"
	"muster/internal/english"
	"muster/internal/progress"
	"muster/job"
	"muster/slurm"
)

// summarizeRunning says what a job that holds nodes is doing and, if it underuses its GPUs, the likely reason.
func summarizeRunning(r *api.WhyReply) Summary {
	a := r.Activity
	if a == nil {
		return Summary{Cause: "running", Title: "Running", Sentence: fmt.Sprintf("Job %s is not pending; its state is %s.", r.Job, r.State)}
	}
	p := newPrinter(r)
	s := p.describeActivity(r)
	silent := ""
	if r.Waits != nil && a.Activity == api.ActivityRunning {
		silent = r.Waits.Silent
	}
	if silent != "" {
		s = summarizeSilence(r.Job, silent)
	}
	if r.Staging != nil {
		for i := range r.Staging.Transfers {
			t := &r.Staging.Transfers[i]
			s.Evidence = append(s.Evidence, fmt.Sprintf("%s: %s", t.Label(), t.Status))
		}
	}
	if w := a.Wait; w != nil {
		s.Evidence = append(s.Evidence, fmt.Sprintf("Step %s is %s.", slurm.StepName(w.Step), w))
	}
	if a.Usage != nil {
		if b := findBottleneck(a.Usage); b != nil && a.Wait == nil && silent == "" { // a wait or a silent node explains idle GPUs
			s = Summary{Cause: b.cause, Title: b.title, IsLikely: b.isLikely, Evidence: b.evidence, NextSteps: b.nextSteps}
			s.Sentence = fmt.Sprintf("Job %s is running, but %s.", r.Job, b.clause)
			if r.Now-a.Since < startupTime {
				s.Evidence = append(s.Evidence, "It started less than five minutes ago, and may still be loading.")
			}
		}
		s.Evidence = append(s.Evidence, describeUsage(a.Usage)...)
	}
	for _, step := range a.Steps {
		s.Evidence = append(s.Evidence, fmt.Sprintf("Step %s (%s) has run %s %s.", slurm.StepName(step.ID), step.Name, english.Count(step.Tasks, "task"), p.since(step.Start)))
	}
	if a.MoreSteps > 0 {
		s.Evidence = append(s.Evidence, fmt.Sprintf("It also runs %s.", english.Count(a.MoreSteps, "older step")))
	}
	if a.IsSample {
		s.Evidence = append(s.Evidence, "Only some of its nodes were asked.")
	}
	if a.Unreachable != "" && a.Unreachable != silent {
		s.Evidence = append(s.Evidence, "No answer came from "+a.Unreachable+".")
	}
	return s
}

// summarizeSilence returns the summary of a running job whose nodes in the hostlist silent do not respond.
func summarizeSilence(id, silent string) Summary {
	return Summary{
		Cause: "node_not_responding", Title: "A node does not respond",
		Sentence: fmt.Sprintf("Job %s may no longer be running on %s, from which nothing is heard; its state is RUNNING.", id, silent),
		NextSteps: []string{
			"Wait. If a node stays silent, that counts as a node failure, not as a failure of the job.",
			"If the node is off, an administrator can end the wait: scontrol update NodeName=" + silent + " State=FENCED",
		},
	}
}

// startupTime is how long a job may well be loading its program and data.
const startupTime = job.Time(5 * 60_000)

// since returns a phrase such as "since 2026-12-26T10:26:05 (35s)".
func (p *printer) since(t job.Time) string {
	return fmt.Sprintf("since %s (%s)", p.date(t), (time.Duration(max(p.now-t, 0)) * time.Millisecond).Round(time.Second))
}

// describeActivity returns the summary of a job's phase.
func (p *printer) describeActivity(r *api.WhyReply) Summary {
	a := r.Activity
	since := p.since(a.Since)
	summary := func(cause, title, doing string, nextSteps ...string) Summary {
		return Summary{Cause: cause, Title: title, Sentence: "Job " + r.Job + " " + doing + ".", NextSteps: nextSteps}
	}
	const askAdministrator = "Wait. If it takes unusually long, ask an administrator."
	switch a.Activity {
	case api.ActivityPoweringUp:
		return Summary{Cause: "powering_up", Title: "Powering up its nodes", Sentence: describeBoot(r), Evidence: []string{"It has waited " + since + "."}}
	case api.ActivityControllerProlog:
		return summary("prolog", "Running the prolog", "has its nodes, and has waited for the controller's prolog "+since, askAdministrator)
	case api.ActivityPreflight:
		return summary("preflight", "Checking its nodes", "has its nodes, and has waited for their preflight checks "+since, askAdministrator)
	case api.ActivityProlog:
		return summary("prolog", "Running the prolog", "has its nodes, and has waited for the prolog on "+a.Nodes+" "+since, askAdministrator)
	case api.ActivityLaunching:
		return summary("launching", "Starting", "has its nodes, and has waited for its launch on "+a.Nodes+" "+since, askAdministrator)
	case api.ActivityStagingIn:
		source := "its input"
		if r.Staging != nil && len(r.Staging.Transfers) > 0 {
			t := &r.Staging.Transfers[0]
			source = t.Path
			since = p.since(p.now - job.Time(t.Status.ElapsedMS))
		}
		return summary("staging_in", "Staging its input", fmt.Sprintf("has its nodes, and has been copying %s to %s %s", source, a.Nodes, since))
	case api.ActivityPullingImage:
		image := "its image"
		if a.Image != "" {
			image = "image " + a.Image
		}
		return summary("pulling_image", "Pulling an image", fmt.Sprintf("has been pulling %s on %s %s", image, a.Nodes, since), "Wait. Its output shows the progress.")
	case api.ActivitySuspended:
		if a.IsPreempted {
			return summary("suspended", "Suspended for another job", "has been suspended for a job with higher priority "+since, "Wait; it resumes when its CPUs are free again.")
		}
		return summary("suspended", "Suspended", "has been suspended "+since, "Resume it with scontrol resume "+r.Job+", or ask whoever suspended it.")
	case api.ActivityRecovering:
		return summary("recovering", "Recovering", "has been interrupted, and is recovering")
	case api.ActivityTerminating:
		if a.IsPreempted {
			return summary("terminating", "Being preempted", "has been making way for another job "+since)
		}
		return summary("terminating", "Terminating", "has been terminating "+since)
	case api.ActivityStagingOut:
		return summary("staging_out", "Saving its results", "has stopped running; its state is STAGE_OUT")
	case api.ActivityCompleting, api.ActivityControllerEpilog:
		return summary("completing", "Completing", "has stopped running, and is completing", askAdministrator)
	}
	doing := fmt.Sprintf("has been running on %s %s", a.Nodes, since)
	if len(a.Steps) > 0 {
		doing += ", and is now in step " + slurm.StepName(a.Steps[0].ID)
	}
	return summary("running", "Running", doing+"; its state is RUNNING")
}

// printCleanup says what a job that has ended still waits for. a may be nil.
func (p *printer) printCleanup(a *api.WhyActivity) {
	switch {
	case a == nil:
	case a.Activity == api.ActivityCompleting && a.Nodes != "":
		p.line("It has been COMPLETING %s: its processes are ending or the epilog is running on %s.", p.since(a.Since), a.Nodes)
	case a.Activity == api.ActivityControllerEpilog:
		p.line("It has been COMPLETING %s: the controller's epilog is running.", p.since(a.Since))
	}
}

// describeUsage returns the measurements of a running job as sentences.
func describeUsage(u *api.WhyUsage) (lines []string) {
	all := selectNodes(nodesOf(u), func(n *api.NodeActivity) bool { return n.Usage.Seconds > 0 })
	if len(all) == 0 {
		return []string{"It has not been measured yet."}
	}
	period := "in the last minute"
	if seconds := mean(all, func(n *api.NodeActivity) uint32 { return n.Usage.Seconds }); seconds < minMeasuredSeconds {
		period = "in the last " + english.Count(seconds, "second")
	}
	withGPUs := selectNodes(all, func(n *api.NodeActivity) bool { return n.Usage.GPUSeconds > 0 })
	switch {
	case len(withGPUs) > 0:
		lines = append(lines, fmt.Sprintf("GPU utilization was %d%% %s.", mean(withGPUs, gpuPercent), period))
	case u.GPUs > 0:
		lines = append(lines, "Its GPUs are not measured.")
	}
	rate := func(kb func(*api.NodeActivity) uint32) string { return progress.Bytes(int64(mean(all, kb))<<10) + "/s" }
	lines = append(lines, fmt.Sprintf("Per node %s: %s, %s, reading %s, writing %s, network %s.", period, describeCPUs(all), describeMemory(all),
		rate(func(n *api.NodeActivity) uint32 { return n.Usage.ReadKB }),
		rate(func(n *api.NodeActivity) uint32 { return n.Usage.WrittenKB }),
		rate(func(n *api.NodeActivity) uint32 { return n.Usage.NetworkKB })))
	if len(all) < int(u.NodeCount) {
		lines = append(lines, fmt.Sprintf("These are means over %d of its %d nodes.", len(all), u.NodeCount))
	}
	return lines
}

func describeCPUs(nodes []*api.NodeActivity) string {
	busy := mean(nodes, func(n *api.NodeActivity) uint32 { return n.Usage.CPUHundredths })
	return fmt.Sprintf("%.1f of %s busy", float64(busy)/100, english.Count(mean(nodes, func(n *api.NodeActivity) uint32 { return n.CPUs }), "CPU"))
}

func describeMemory(nodes []*api.NodeActivity) string {
	used := progress.Bytes(int64(mean(nodes, func(n *api.NodeActivity) uint32 { return n.Usage.MemoryMB })) << 20)
	if total := mean(nodes, func(n *api.NodeActivity) uint32 { return uint32(n.MemoryMB) }); total > 0 {
		used += " of " + progress.Bytes(int64(total)<<20)
	}
	return used + " of memory"
}
