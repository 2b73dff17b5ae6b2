package why

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"muster/api"
	"muster/internal/english"
	"muster/job"
	"muster/job/failure"
	"muster/slurm"
)

// CauseUnknown is the cause of a failure of which Muster knows only the exit code.
const CauseUnknown = "unknown"

const causeOutOfMemory = "out_of_memory"

const endAtFailure = "To end a script at its first failure, begin it with set -e. A plain wait ignores failures, so run wait -n once for each background step."

// Reader holds what the explanation of an ended job needs besides the job's record.
type Reader struct {
	JobID string // as squeue prints it
	Zone  string // IANA name
	// MayReadOutput is set if the explanation may quote the job's output.
	MayReadOutput bool
	Signatures    []failure.SiteSignature
	// Preemptor names the job for which this one was preempted, such as "job 12". It is "" if that is private.
	Preemptor string
	// IsExample is set if the job stands for the failed tasks of its array.
	IsExample bool
	// Output is the finding in the script's output, if that has been read just now.
	Output *job.Finding
	// PrivateDirs lists the directories that the cluster gives each job to itself.
	PrivateDirs []string
}

// WantsOutput reports whether no node has examined the script of an attempt that has ended, although it may have hidden
// a failure.
func WantsOutput(j *job.Job) bool {
	isExamined := j.Attempt.Postmortem != nil && j.Attempt.Postmortem.Script != nil
	return j.State == job.Completed || !isExamined && (j.State == job.Cancelled || j.Attempt.Ending.Cause == job.CauseHang)
}

// CauseOf returns the Cause and the Title of the summary of a job that has ended. For mayQuote, see
// Reader.MayReadOutput.
func CauseOf(j *job.Job, mayQuote bool) (cause, title string) {
	e := newEnding(j, &Reader{MayReadOutput: mayQuote})
	e.decide()
	return e.Cause, e.Title
}

// Decisive returns the record that says most about the end of a heterogeneous job, given its components in order, or
// about that of an array. A cause that Muster has observed on one component also makes the script fail.
func Decisive(records []*job.Job) *job.Job {
	first := records[0]
	for _, j := range records {
		isObserved := j.State != job.Failed || j.Reason == job.ReasonStageOutFailed
		if j.State.IsFailure() && (first.State == job.Completed || first.State == job.Failed && isObserved && j.Het.Leader != 0) {
			return j
		}
	}
	return first
}

// Ended explains an attempt that has ended. Muster's own facts come first, then what the job's output says.
func Ended(j *job.Job, reader *Reader) *Summary {
	e := newEnding(j, reader)
	e.decide()
	e.Sentence = "Job " + reader.JobID + " " + e.Sentence
	if !strings.HasSuffix(e.Sentence, ".") {
		e.Sentence += "."
	}
	e.showUnexplainedOutput()
	e.notePrivateDir()
	hasWaited := e.isWaiting || slices.Contains([]job.State{job.Completed, job.Cancelled, job.Timeout}, j.State) || j.Attempt.Ending.Cause == job.CauseHang
	if hasWaited {
		e.noteUnusedNodes("had")
	}
	e.noteDelivery("Its", j)
	e.addRecord()
	return &e.Summary
}

// notePrivateDir explains a missing file whose path lies in a directory that the job does not share with its node.
func (e *ending) notePrivateDir() {
	findings := []*job.Finding{&e.script().Finding}
	if step := e.postmortem.Step; step != nil && step.First != nil {
		findings = append(findings, &step.First.Finding)
	}
	for _, f := range findings {
		if !e.reader.MayReadOutput || f.Signature != failure.MissingFile && f.Signature != failure.MissingCommand && f.Signature != failure.MissingImport {
			continue
		}
		for word := range strings.FieldsFuncSeq(f.Line+" "+f.Location, func(r rune) bool { return strings.ContainsRune(" \"'`‘=(", r) }) {
			if i := slices.IndexFunc(e.reader.PrivateDirs, func(dir string) bool { return strings.HasPrefix(word, dir+"/") }); i >= 0 {
				e.advise("A job normally has its own %s, where it sees only those of your files on that node which its script, arguments or variables name. "+
					"Name the path there, or use a shared directory.", e.reader.PrivateDirs[i])
				return
			}
		}
	}
}

// ending builds the summary of an attempt that has ended.
type ending struct {
	Summary
	job          *job.Job
	postmortem   job.Postmortem
	reader       *Reader
	format       *printer
	kind         string // the job.Finding.Kind of the error that Title quotes, or ""
	unsaid       string // see culprit.unsaid
	isWaiting    bool   // the process at fault has waited in vain for another
	quotedSystem bool   // Result.SystemComment is part of the sentence
}

func newEnding(j *job.Job, reader *Reader) *ending {
	e := &ending{job: j, reader: reader}
	if j.Attempt.Postmortem != nil {
		e.postmortem = *j.Attempt.Postmortem
	}
	e.format = newPrinter(&api.WhyReply{Zone: reader.Zone})
	return e
}

// conclude sets the cause. The sentence continues "Job 12".
func (e *ending) conclude(cause, title, format string, args ...any) {
	e.Cause = cause
	e.Title = title
	e.Sentence = fmt.Sprintf(format, args...)
}

func (e *ending) note(format string, args ...any) {
	e.Evidence = append(e.Evidence, fmt.Sprintf(format, args...))
}

func (e *ending) advise(format string, args ...any) {
	e.NextSteps = append(e.NextSteps, fmt.Sprintf(format, args...))
}

// systemComment returns the note of the node or controller that ended the job, for the sentence.
func (e *ending) systemComment() string {
	e.quotedSystem = true
	return english.Printable(cmp.Or(e.job.Attempt.Result.SystemComment, "no details were recorded"))
}

func (e *ending) decide() {
	j := e.job
	interruption := j.FinalInterruption()
	isInterrupted := interruption != nil && interruption.Cause != job.CauseCrash
	switch {
	case j.Attempt.Ending.Cause == job.CauseControllerProlog:
		e.conclude("prolog_failed", "Controller prolog failed", "could not start: %s", e.systemComment())
		e.advise("Ask an administrator to check PrologSlurmctld.")
	case isInterrupted && interruption.Cause == job.CauseHang && !j.Attempt.Result.UserCancelled:
		e.explainHang(interruption)
	case j.State == job.Completed:
		e.explainCompletion()
	case j.State == job.Cancelled:
		e.explainCancellation()
	case j.State == job.Timeout && j.Attempt.Ending.Cause == job.CauseUsageLimit:
		e.explainUsageLimit()
		e.tellMemoryKills()
	case j.State == job.Timeout:
		e.explainTimeout()
	case j.State == job.Preempted:
		e.explainPreemption()
		e.tellMemoryKills()
	case j.State == job.NodeFail:
		e.explainNodeFailure(interruption)
		e.tellMemoryKills()
	case j.State == job.BootFail:
		e.conclude("boot_failure", "Nodes failed to boot", "could not start, because its nodes did not boot in time")
		e.advise("Submit it again. The job is not at fault.")
	case j.State == job.Deadline:
		e.conclude("deadline", "Missed its deadline", "could not finish by its deadline of %s", e.format.date(j.Request.Timing.Deadline))
		e.advise("Submit it again with a later --deadline or a shorter --time.")
	case j.State == job.OutOfMemory:
		e.explainOutOfMemory()
	case j.Reason == job.ReasonStageOutFailed:
		e.conclude("stage_out_failed", "Results not saved", "ran to its end, but its results could not be saved")
	case j.Reason == job.ReasonJobLaunchFailure:
		e.conclude("launch_failed", "Failed to launch", "could not be launched: %s", e.systemComment())
		e.advise("Correct what the message names, or ask an administrator.")
	case j.Attempt.Ending.Cause == job.CauseOverLimit:
		e.conclude("over_limit", "Exceeded a limit", "was stopped at a limit: %s", e.systemComment())
		e.advise("Request more, or use less.")
	case j.Attempt.Ending.Cause == job.CauseSnapshot:
		e.explainLostSnapshot()
	case e.postmortem.Verdict == job.VerdictScriptSetup:
		e.conclude("setup_failed", "Setup failed", "failed outside its script: %s", e.systemComment())
		e.advise("Correct what the message names, or ask an administrator.")
	case isInterrupted && interruption.Cause == job.CauseHealthCheck:
		e.conclude("program_gpu_error", "Program caused a GPU error", "was stopped after a GPU error: %s", e.systemComment())
		e.advise("Look for an invalid memory access in its kernels, for example with compute-sanitizer.")
	case isInterrupted:
		e.conclude(interruption.Cause.String(), "Interrupted", "was interrupted: %s", interruption.Evidence)
		e.tellStalls(e.findStalls())
		e.advise("Submit it again. muster incidents %s shows what happened.", e.reader.JobID)
	case j.Alloc == nil:
		e.conclude("not_started", "Could not start", "could not start: %s", cmp.Or(english.Printable(j.Detail), j.Reason.String()))
	default:
		e.explainProgramFailure()
	}
}

// explainLostSnapshot gives each step with its condition, because only the node's message says what was lost.
func (e *ending) explainLostSnapshot() {
	e.conclude(job.CauseSnapshot.String(), "Snapshot unavailable", "failed, because its snapshot was unavailable: %s", e.systemComment())
	e.note("Muster ends such a job, so that it does not go on with the folder's current code. What it had synced is in the folder.")
	if e.job.Request.Interactive { // muster rerun refuses it
		e.advise("Run the command again in the project's folder, which takes a new snapshot.")
		e.advise("If it fails in the same way again, ask an administrator, or add --no-snapshot.")
		return
	}
	id := e.reader.JobID
	e.advise("If the project's folder and the stored snapshot are still in place, run the same code again: muster rerun %s", id)
	e.advise("If the folder has moved, first move it back or leave a symbolic link to it. Or run today's code in its new place: muster rerun %s -- --snapshot --chdir DIR", id)
	e.advise("If the snapshot has been deleted, run today's code: muster rerun %s -- --snapshot", id)
	e.advise("If it fails in the same way again, ask an administrator, or run it without a snapshot: muster rerun %s -- --no-snapshot", id)
}

func (e *ending) explainHang(hang *job.Interruption) {
	e.conclude("hang", "Hung", "hung: %s", hang.Evidence)
	e.note("Its last sign of progress was at %s.", e.format.date(hang.FaultAt))
	e.tellStalls(e.findStalls())
	e.advise("Read the hang report, whose path is at the end of its output: muster logs %s", e.reader.JobID)
	e.advise("If it was only slow, raise --hang-timeout or --startup-timeout.")
}

func (e *ending) explainCompletion() {
	e.conclude("completed", "Completed", "completed")
	if step := cmp.Or(e.postmortem.Origin, e.postmortem.Step); step != nil && step.First != nil && e.job.Incidents == nil {
		c := e.describeStep(step)
		e.conclude("completed_with_failed_step", "Completed, but a step failed", "completed, but its script ignored a failed step: %s", c.clause())
		e.show(c)
		e.advise("%s", endAtFailure)
	}
	if s := stepLeftRunning(e.job); s != nil && e.job.Attempt.Delivery == job.DeliveryNone {
		e.note("Its script ended while step %s still ran, so that step was killed.", slurm.StepName(s.ID))
		isServed := func(other job.Step) bool {
			return other.ID < job.InteractiveStep && other.State == job.Completed && other.End > s.Start
		}
		if !slices.ContainsFunc(e.job.Attempt.Steps, isServed) { // otherwise it was probably a server, for which wait would never return
			e.advise("If step %s was meant to finish, end the script with wait.", slurm.StepName(s.ID))
		}
	}
}

func (e *ending) explainCancellation() {
	j := e.job
	switch {
	case j.Attempt.Result.UserCancelled && j.IsRequeuing():
		e.conclude("requeued", "Requeued", "was requeued")
	case j.RetiredAt != 0 && j.Attempt.Result.CancelledByUser == "":
		e.conclude("retired", "Retired by its service", "was retired by its service, because it %s", english.Printable(j.RetiredFor))
	case j.Request.Interactive && j.Attempt.Result.UserCancelled && j.Attempt.Result.CancelledByUser == "" && j.Detail != "":
		e.conclude("canceled", "Canceled", "was canceled by the controller, because %s", english.Printable(j.Detail))
	case j.Attempt.Result.UserCancelled:
		user := userName(j.Attempt.Result.CancelledByUser, j.Attempt.Result.CancelledBy)
		e.conclude("canceled", "Canceled by its owner", "was canceled by %s", user)
		if j.Attempt.Result.CancelledBy != j.Owner.UID {
			e.Title = "Canceled by " + user
			e.advise("Ask %s why.", user)
		}
		e.tellStalls(e.findStalls())
	case j.Reason == job.ReasonDependencyNeverSatisfied:
		e.conclude("dependency", "Dependency failed", "was canceled, because its dependency can never be satisfied")
		for _, d := range j.Deps {
			if d.State == job.DependFailed {
				e.advise("See why job %d did not end as required: muster why %[1]d", d.On)
				break
			}
		}
	default:
		e.conclude("canceled", "Canceled", "was canceled by the controller")
		if j.Reason != job.ReasonNone {
			e.note("Its reason is %s.", j.Reason)
		}
	}
}

// userName names a user whose name may not have been recorded.
func userName(name string, uid uint32) string { return cmp.Or(name, fmt.Sprint("UID ", uid)) }

func (e *ending) explainUsageLimit() {
	j := e.job
	e.conclude("usage_limit", "Reached a usage limit", "was stopped at a usage limit: %s", e.systemComment())
	if j.IsRequeuing() {
		return
	}
	if j.Reason == job.ReasonAssocBudgetLimit {
		e.advise("Submit it again, and it waits for the budget; or ask for more. muster quota %s shows the balance.", j.Account)
	} else {
		e.advise("Ask an administrator to raise the limit. A longer --time does not help.")
	}
	if !j.Request.WantsCheckpointWarnings() {
		e.advise("With --checkpoint-signal, a job saves at such a limit, and continues when the limit allows it.")
	}
}

func (e *ending) explainTimeout() {
	j := e.job
	if j.Alloc != nil && j.Alloc.ReservationEnd != 0 && j.Alloc.ReservationEnd <= j.Times.LimitEnd {
		e.conclude("reservation_ended", "Reservation ended", "was stopped at the end of reservation %s", j.Alloc.Reservation)
		e.tellStalls(e.findStalls())
		e.advise("Start it earlier, or ask an administrator to extend the reservation.")
		return
	}
	e.conclude("time_limit", "Reached its time limit", "reached its time limit of %s", english.Minutes(uint32(j.Times.Limit)))
	if j.Request.WantsCheckpointWarnings() && j.Times.End < j.Times.LimitEnd {
		e.note("It stopped before the limit, but after the checkpoint warning, so it counts as unfinished.")
	}
	doubt, isRemedy := e.explainWait()
	advice := "Raise --time, or save checkpoints and resume with --checkpoint-signal."
	if j.Request.WantsCheckpointWarnings() {
		advice = "Submit it again. It continues only if it has saved a checkpoint and reads it. To need fewer restarts, raise --time."
	}
	switch {
	case j.IsRequeuing(), !isRemedy:
	case j.Attempt.Delivery == job.DeliveryTrapped && stepLeftRunning(j) != nil: // it would lose its work again; see noteDelivery
	case doubt == "":
		e.advise("%s", advice)
	default:
		e.advise("More time helps only if %s. In that case: %s", doubt, advice)
	}
}

// explainWait says what a job that has reached its time limit may have been waiting for. isRemedy is false if more time
// would not have helped, and otherwise doubt is a stall.doubt, or "" if nothing speaks against it.
func (e *ending) explainWait() (doubt string, isRemedy bool) {
	s := e.tellStalls(e.findStalls())
	idle, isIdle := e.idleTime()
	if s != nil {
		if s.isMemoryKill() && s.doubt == "" {
			e.Cause = causeOutOfMemory
		}
		e.Title, e.kind = e.Title+": "+s.title, s.title
		if s.culprit != nil && s.culprit.isQuoted {
			e.kind = s.culprit.failure.Finding.Kind()
		}
		if isIdle {
			e.note("It had been idle for at least %s.", idle)
		}
		return s.doubt, s.doubt != ""
	}
	if isIdle {
		e.Sentence += fmt.Sprintf(". It had been idle for at least %s, with next to no computing or file I/O", idle)
		e.advise("Find out what it was waiting for, such as a process that has died or never started. --hang-timeout ends a stuck job early, and saves its stacks.")
		return "it was meant to wait", true
	}
	if f := &e.script().Finding; f.Errors > 0 && !hasOnlyNotices(f, e.job.Notice) {
		return "it has gone on working after the error in its output", true
	}
	return "", true
}

func (e *ending) explainPreemption() {
	clause := ""
	if e.job.WasPreempted() {
		clause = e.job.Preemption.Cause.Clause()
	}
	e.conclude("preempted", "Preempted", "was preempted for %s%s", cmp.Or(e.reader.Preemptor, "another job"), clause)
	switch {
	case e.job.IsRequeuing():
	case e.job.Request.WantsCheckpointWarnings():
		e.advise("Submit it again.")
	default:
		e.advise("Submit it again. To keep its work next time, save checkpoints with --checkpoint-signal.")
	}
}

func (e *ending) explainNodeFailure(i *job.Interruption) {
	node := cmp.Or(e.job.Attempt.Result.FailedNode, "one of its nodes")
	isStop := e.job.Attempt.Ending.Cause == job.CauseNodeStop
	switch {
	case isStop:
		e.conclude("node_failure", "Node stopped", "was ended because %s was stopped", node)
	case i == nil:
		e.conclude("node_failure", "Node failure", "was ended by the failure of %s", node)
	default:
		e.conclude("node_failure", "Node failure", "was ended by the failure of %s", cmp.Or(i.Node, node))
		if i.Evidence != "" {
			e.Sentence += ": " + english.Printable(i.Evidence)
		}
		e.note("The fault occurred at %s.", e.format.date(i.FaultAt))
	}
	switch {
	case e.job.IsRequeuing():
	case i != nil && i.Cause == job.CauseNotResponding && e.job.MayOutliveNodeFailure():
		e.advise("The job is not at fault. If %s has only lost contact, the job keeps running there until it is back, because it could not be requeued. "+
			"Submit it again with muster rerun %s, which refuses while both runs could write the same files.", cmp.Or(i.Node, node), e.reader.JobID)
	case e.job.Restarts() > 0 && !isStop:
		e.advise("Check with muster incidents %s whether the job breaks its nodes, and submit it again.", e.reader.JobID)
	default:
		e.advise("Submit it again; the job is not at fault. With --requeue or --on-node-fail, it recovers by itself.")
	}
}

func (e *ending) explainOutOfMemory() {
	script := *e.script()
	script.Signal = job.OOMSignal
	c := e.describeFailure(&script, nil)
	for _, step := range []*job.FailedStep{e.postmortem.Origin, e.postmortem.Step} {
		if step != nil && step.State == job.OutOfMemory {
			c = e.describeStep(step)
			break
		}
	}
	e.conclude(c.cause, c.title, "ran out of memory: %s", c.clause())
	e.show(c)
}

// script returns the end of the batch script, or of the command of an interactive job.
func (e *ending) script() *job.Failure {
	j := e.job
	if e.postmortem.Script != nil {
		return e.postmortem.Script
	}
	f := &job.Failure{At: j.RunEnd(), ExitCode: j.Attempt.Result.ExitCode, Signal: j.Attempt.Result.Signal}
	if j.Alloc != nil && !j.Request.Interactive {
		f.Node = j.Alloc.NodeName(j.Alloc.BatchNode)
	}
	return f
}

// addRecord adds the facts that every explanation has.
func (e *ending) addRecord() {
	j := e.job
	if comment := j.Attempt.Result.SystemComment; comment != "" && !e.quotedSystem && j.Reason != job.ReasonStageOutFailed {
		e.note("System comment: %s", english.Printable(comment))
	}
	e.noteFaults()
	if j.Alloc == nil || j.Times.Start == 0 {
		when := "without having started"
		if j.Attempt.Number > 0 {
			when = "while it waited to run again"
		}
		e.note("It ended as %s at %s, %s.", j.State, e.format.date(j.Times.End), when)
		return
	}
	elapsed := j.Times.End.Sub(j.Times.AttemptStart()).Round(time.Second)
	times := fmt.Sprintf("It ended as %s at %s, after %s on %s", j.State, e.format.date(j.Times.End), elapsed, english.Truncate(j.NodeList(), 200))
	if f := e.FirstFailure; f != nil && j.Times.End.Sub(f.At) > promptExit {
		times += "; the failure was at " + e.format.date(f.At)
	}
	e.note("%s.", times)
	if j.Attempt.Number > 0 {
		e.note("This was attempt %d. sacct -D -j %s lists the others.", j.Attempt.Number+1, e.reader.JobID)
	}
	if j.IsRequeuing() {
		e.note("It returns to the queue.")
	}
}
