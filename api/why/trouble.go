package why

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"muster/api"
	"muster/internal/english"
	"muster/internal/hostlist"
	"muster/job"
)

// Unfinished is what is known about a job that has not ended.
type Unfinished struct {
	Job     *job.Job   // with all steps of its attempt
	Earlier []*job.Job // its earlier attempts, oldest first
	// Failures holds the reports of its nodes, including those about steps that have ended.
	Failures    []api.StepFailure
	MemoryKills []MemoryKill
	Now         job.Time
}

// Trouble returns what has gone wrong so far. The summary has a cause only if a part of the job has died or is
// kept waiting. Otherwise a sentence continues that of the job.
func Trouble(u *Unfinished, reader *Reader) *Summary {
	e := newEnding(u.Job, reader)
	if u.Job.State == job.Running && u.Job.Attempt.Phase == job.PhaseRunning && u.Job.Attempt.Cancel == nil {
		e.explainDeadTasks(u.Failures)
		e.explainLiveStalls(u)
		if step := e.postmortem.Step; step != nil && step.State == job.OutOfMemory && !step.IsFollowed && e.Cause == "" {
			c := e.describeStep(step)
			e.conclude(c.cause, c.title, "Job %s is running, but at %s %s.", e.reader.JobID, e.format.date(step.End), c.clause())
			e.show(c)
		} else if step != nil && step.First != nil {
			e.noteStep("Earlier", step)
		}
		e.showUnexplainedOutput()
		e.noteNodeFaults()
		e.noteUnusedNodes("has")
	}
	e.noteInterruptions(u.Earlier)
	e.noteLatestDelivery(u)
	e.Evidence = append(e.Evidence, EarlierUnsaved(u.Job, u.Earlier)...)
	return &e.Summary
}

// EarlierUnsaved returns a sentence for each attempt before j among records whose stage-out has failed, or that has left
// temporary files. A later attempt may succeed without producing the same files again.
func EarlierUnsaved(j *job.Job, records []*job.Job) []string {
	var notes []string
	for _, old := range records {
		isEarlier := old.ID == j.ID && old.Attempt.Number < j.Attempt.Number
		if isEarlier && old.Alloc != nil && old.Alloc.Unsaved != nil && !old.Alloc.Unsaved.IsSuperseded {
			notes = append(notes, fmt.Sprintf("In attempt %d, %s.", old.Attempt.Number+1, english.Printable(old.Alloc.Unsaved.Explain())))
		}
		if isEarlier && old.Alloc != nil && old.Alloc.Leftovers != nil && old.Alloc.Leftovers.KeptUntil != 0 {
			l := old.Alloc.Leftovers
			notes = append(notes, fmt.Sprintf("Attempt %d left temporary files in %s on %s, where they stay until %s if there is room.",
				old.Attempt.Number+1, english.Printable(l.Dir), l.Node, time.UnixMilli(int64(l.KeptUntil)).UTC().Format(time.RFC3339)))
		}
	}
	return notes
}

func (e *ending) explainDeadTasks(failures []api.StepFailure) {
	first := map[job.StepID]*job.Failure{}
	for i, f := range failures {
		first[f.Step] = job.FirstFailure(first[f.Step], &failures[i].First)
	}
	for _, step := range slices.Backward(e.job.Attempt.Steps) {
		f := first[step.ID]
		if f == nil || f.IsStopped || f.ExitCode == job.ExitSaved || step.State != job.Running {
			continue
		}
		c := e.describeStep(&job.FailedStep{ID: step.ID, First: f})
		if e.Cause != "" {
			e.note("Also, %s.", c.mention())
			continue
		}
		e.conclude("dead_task", "A task has failed", "Job %s is running, but %s.", e.reader.JobID, c.clause())
		e.advise("If the other tasks need it, cancel the job with scancel %s. With --kill-on-bad-exit, srun ends such a step.", e.reader.JobID)
		e.show(c)
		e.note("It failed at %s.", e.format.date(f.At))
	}
}

// showUnexplainedOutput shows the end of the script's output if no process is at fault, and either it has an error or the
// job was stuck. It is no verdict, because an error that the program has handled can look the same.
func (e *ending) showUnexplainedOutput() {
	f := cmp.Or(e.reader.Output, &e.script().Finding)
	step := e.postmortem.Step
	isNoted := !e.job.HasOutcome() && step != nil && step.First != nil && f.Line != "" && step.First.Finding.Line == f.Line
	switch {
	case e.FirstFailure != nil, isNoted, !e.reader.MayReadOutput:
	case f.IsUnread:
		e.note("Its output could not be read.")
	case e.job.State == job.Completed && (e.job.Attempt.Number > 0 || e.job.Incidents != nil): // the file still has the error that restarted it
	case (f.Errors > 0 || f.Signature != "") && !hasOnlyNotices(f, e.job.Notice):
		if f.IsException {
			e.Sentence += " Its output ends in a traceback: " + e.quote(f) + "."
		} else {
			e.Sentence += " The end of its output has what looks like an error."
		}
		if f.IsShared {
			e.note("If other jobs write to the same file, the error may be theirs.")
		}
		if e.job.State == job.Completed {
			e.advise("Unless the program has handled that, begin the script with set -eo pipefail, so that its status reflects it.")
		}
		e.quoteOutput(f)
	case e.job.State.IsFailure():
		e.quoteOutput(f)
	}
}

// hasOnlyNotices reports whether the errors of a finding are all messages of scontrol notify, which are marked as errors
// in the output, as in Slurm. latest may be nil.
func hasOnlyNotices(f *job.Finding, latest *job.Notice) bool {
	isNotice := func(line string) bool {
		return slices.ContainsFunc(latest.Texts(), func(text string) bool {
			rest, ok := strings.CutPrefix(line, strings.TrimSpace("slurmstepd: error: "+text))
			return ok && (rest == "" || strings.HasPrefix(rest, "  [")) // an excerpt counts similar lines
		})
	}
	notices := len(slices.DeleteFunc(slices.Clone(f.Excerpt), func(line string) bool { return !isNotice(line) }))
	return isNotice(f.Line) && int(f.Errors) <= max(notices, 1)
}

// noteNodeFaults lists the faults under a running attempt. Those of all attempts are reported in the job's
// output, where they look like errors of the job.
func (e *ending) noteNodeFaults() {
	if len(e.job.Faults) > 0 && len(e.Output) > 0 {
		e.note("A line about a health check or a node failure reports a fault of the node, not of the job.")
	}
	e.noteFaults()
}

// noteFaults lists what the health checks have found under the attempt.
func (e *ending) noteFaults() {
	for _, f := range e.job.FaultsAfter(0) {
		e.note("At %s: %s", e.format.date(f.At), english.Printable(f.Message()))
	}
}

// noteUnusedNodes names the nodes on which neither the script nor a step has run. tense is "has" or "had".
func (e *ending) noteUnusedNodes(tense string) {
	j := e.job
	if j.Alloc == nil || j.Imported || j.Request.Interactive || j.Het.Offset > 0 || len(j.Alloc.Nodes) < 2 {
		return
	}
	isUsed := map[job.NodeID]bool{j.Alloc.BatchNode: true}
	for i := range j.Attempt.Steps {
		if s := &j.Attempt.Steps[i]; s.ID != job.ExternStep {
			for _, node := range s.Nodes {
				isUsed[node] = true
			}
		}
	}
	var unused []string
	for _, share := range j.Alloc.Workers() {
		if !isUsed[share.Node] && len(share.Replaces) == 0 {
			unused = append(unused, share.Name)
		}
	}
	nodes := english.Truncate(hostlist.Compress(unused), 200)
	switch {
	case len(unused) == 0:
	case j.Attempt.StepSeq > 0:
		e.note("No step %s used %s.", tense, nodes)
	default:
		e.note("No step %s used %s, because the script %[1]s started none.", tense, nodes)
		e.advise("A script runs only on the first node. To start a program on all nodes, put srun before it.")
	}
}

// maxInterruptions bounds the earlier attempts that are described.
const maxInterruptions = 5

// noteInterruptions says how the latest of the earlier attempts have ended. printElastic lists the resizes.
func (e *ending) noteInterruptions(earlier []*job.Job) {
	earlier = slices.DeleteFunc(slices.Clone(earlier), func(j *job.Job) bool { return j.Attempt.Ending.Cause == job.CauseResize })
	if older := len(earlier) - maxInterruptions; older > 0 {
		e.note("sacct -D -j %s lists %s.", e.reader.JobID, english.Count(older, "older attempt"))
		earlier = earlier[older:]
	}
	for _, j := range earlier {
		ran := j.Times.End.Sub(j.Times.AttemptStart()).Round(time.Second)
		e.note("At %s, after %s, attempt %d %s.", e.format.date(j.Times.End), ran, j.Attempt.Number+1, e.describeInterruption(j))
	}
	if log := e.job.Incidents; log != nil && log.Count > 0 {
		e.note("It has had %s; see muster incidents %s.", english.Count(log.Count, "incident"), e.reader.JobID)
	}
}

// describeInterruption continues a sentence about an earlier attempt. After a warning, its exit status says nothing.
func (e *ending) describeInterruption(j *job.Job) string {
	attempt := newEnding(j, e.reader)
	switch cause := j.Attempt.Ending.Cause; {
	case cause == job.CauseTimeLimit:
		return fmt.Sprintf("reached its time limit of %s", english.Minutes(uint32(j.Times.Limit)))
	case cause == job.CauseDrain:
		if i := j.FinalInterruption(); i != nil && i.Node != "" && i.Evidence != "" {
			return "was moved off " + i.Node + ", which had to be drained: " + english.Printable(i.Evidence)
		}
		return "was moved off a node that had to be drained"
	case cause == job.CauseRequeue:
		return "was requeued"
	case cause == job.CausePreemption:
		attempt.explainPreemption()
	case cause == job.CauseCrash && j.State != job.OutOfMemory:
		attempt.explainProgramFailure()
	case cause.IsNodeFailure():
		attempt.explainNodeFailure(j.FinalInterruption())
	default:
		attempt.decide()
	}
	return attempt.Sentence + attempt.unsaid
}
