package why

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"muster/api"
	"muster/internal/english"
	"muster/job"
	"muster/job/failure"
	"muster/slurm"
)

// This file explains the failures of a job's own programs.

// culprit is a process or step that has failed, with the words for its failure.
type culprit struct {
	step    *job.FailedStep // nil for the script
	failure *job.Failure    // nil for a step without a first failure

	cause, title string
	subject      string // such as "task 3 of step 0 on n1"
	phrase       string // such as "ran out of GPU memory"
	isLikely     bool   // phrase is not certain
	// isGuessed is set if cause, title and advice come from a line of the output that may be unrelated. phrase then says
	// only how the process ended.
	isGuessed bool
	isQuoted  bool // title has the error message
	advice    string
}

func (c *culprit) clause() string {
	if c.isLikely && !c.isQuoted {
		return c.subject + " probably " + c.phrase
	}
	return c.subject + " " + c.phrase
}

// mention is the clause for a culprit whose output is not shown.
func (c *culprit) mention() string {
	return c.clause() + c.unsaid()
}

// unsaid returns the error that the clause leaves to the output, as a parenthesis, or "".
func (c *culprit) unsaid() string {
	if !c.isGuessed {
		return ""
	}
	return " (" + c.title + ")"
}

func (c *culprit) set(cause, title, phrase, advice string) {
	c.cause = cause
	c.title = title
	c.phrase = phrase
	c.advice = advice
}

// link says how surely a script failed because one of its steps did.
type link int

const (
	unrelated link = iota
	plausible
	direct
)

const (
	// promptExit is the time within which a script that passes on the status of its last step exits.
	promptExit = 2 * time.Second
	// cleanupTime is how long a script may take to react to a failed step with another status.
	cleanupTime = 10 * time.Second
	// aftermathTime is how long a step may run that only cleans up after a failed one, or misses its results.
	aftermathTime = time.Minute
)

// linkOf relates the end of a script, or of the command of an interactive job, to a failed step.
func linkOf(script *job.Failure, step *job.FailedStep) link {
	if step == nil {
		return unrelated
	}
	own := &script.Finding
	// srun relays the output of the tasks, so the script's output may end with theirs.
	isRelayed := own.IsSecondary || own.IsWrapper || step.First != nil && isSameError(own, step.First)
	hasOwnError := own.Line != "" && !isRelayed
	_, hasCrashed := failure.OfSignal(script.Signal)
	gap := script.At.Sub(step.End)
	// A step that srun could not launch is recorded as killed, although srun exits with a code.
	isUnlaunched := step.First != nil && step.First.Finding.Signature == failure.LaunchFailed
	isSameStatus := script.Status() == step.Status || isUnlaunched && script.Status() == step.First.Status()
	switch {
	case own.Worker != nil && !isRelayed: // mpirun's daemons are a step, which fails with it
		return unrelated
	case hasOwnError && own.Signature != failure.ProgramError, hasCrashed && !isSameStatus:
		return unrelated
	case isSameStatus && gap <= promptExit && !step.IsFollowed && !hasOwnError:
		return direct
	case !step.IsFollowed && (isSameStatus || gap <= cleanupTime && (step.First != nil || step.LostNode != "")):
		return plausible
	case isSameStatus && !hasOwnError && (step.Status != 1 || gap <= aftermathTime): // anything may exit with 1
		return plausible
	}
	return unrelated
}

// isAftermath reports whether the last failed step probably failed only because origin, which may be nil, had failed.
func isAftermath(last, origin *job.FailedStep, script *job.Failure) bool {
	switch {
	case origin == nil:
		return false
	case last.First != nil && last.First.Finding.Signature == failure.MissingFile:
		return true
	case last.End.Sub(origin.End) <= aftermathTime && (last.First == nil || last.First.Finding.Line == "" || last.First.Finding.IsSecondary):
		return true
	}
	return script.Status() == origin.Status && script.Status() != last.Status
}

// isSameError reports whether a script's finding repeats that of a step. Each task prints its own message of MPI.
func isSameError(script *job.Finding, first *job.Failure) bool {
	if first.Other != nil && isSameError(script, first.Other.Failure()) {
		return true
	}
	step := &first.Finding
	// A failed launch is not recognized in output, so the script's copy of its lines may look like any other error.
	isRelayed := func(line string) bool { return script.Line != "" && strings.Contains(line, script.Line) }
	if step.Signature == failure.LaunchFailed && slices.ContainsFunc(slices.Concat([]string{step.Line}, step.Excerpt, step.Context), isRelayed) {
		return true
	}
	isFromMPI := script.Worker != nil && script.Worker.Launcher == failure.MPIRun
	return script.Line != "" && script.Kind() == step.Kind() || isFromMPI && script.Signature != "" && script.Signature == step.Signature
}

// explainProgramFailure explains a job whose script or command has failed on healthy nodes.
func (e *ending) explainProgramFailure() {
	script := e.script()
	step, other := e.postmortem.Step, e.postmortem.Origin
	link := linkOf(script, step)
	if link != unrelated && isAftermath(step, other, script) {
		step, other = other, step
		link = plausible
	}
	c := e.describeFailure(script, nil)
	if link != unrelated {
		c = e.describeStep(step)
	}
	switch {
	case c.cause == CauseUnknown && e.followsOwnSignal():
		signal := &e.job.Request.Signal
		e.conclude("time_limit_signal", "Exited after its --signal", "failed, probably because --signal sent it %s before its time limit: %s",
			signalName(signal.Number), c.clause())
		e.IsLikely = true
		e.advise("Raise --time, or make the handler of the signal save its work and exit with 0.")
	case link == plausible, c.isLikely:
		c.isLikely = false
		e.conclude(c.cause, c.title, "failed, probably because %s", c.clause())
		e.IsLikely = true
	default:
		e.conclude(c.cause, c.title, "failed: %s", c.clause())
		e.IsLikely = c.isGuessed
	}
	if c.isQuoted {
		e.kind = c.failure.Finding.Kind()
	}
	switch {
	case other == nil:
	case other == e.postmortem.Origin:
		e.noteStep("Earlier", other)
	default:
		e.noteStep("Afterwards", other)
	}
	if link == unrelated && step != nil && script.Finding.Worker == nil {
		e.noteStep("Earlier", step)
	}
	e.show(c)
	if link == plausible {
		e.note("The script went on, and %s at %s.", describeExit(script.ExitCode, script.Signal), e.format.date(script.At))
	}
}

func (e *ending) noteStep(when string, step *job.FailedStep) {
	e.note("%s, at %s, %s.", when, e.format.date(step.End), e.describeStep(step).mention())
}

// followsOwnSignal reports whether the job ended after its --signal was due.
func (e *ending) followsOwnSignal() bool {
	j := e.job
	lead := time.Duration(j.Request.Signal.Before)*time.Second + time.Second // the node's clock may be ahead
	return j.Request.Signal.Number != 0 && j.Times.LimitEnd != 0 && j.Times.LimitEnd.Sub(j.RunEnd()) <= lead
}

func (e *ending) describeStep(step *job.FailedStep) *culprit {
	c := &culprit{step: step, subject: "step " + slurm.StepName(step.ID)}
	switch {
	case step.LostNode != "":
		c.set("node_failure", "Node failure", "was ended by the failure of "+step.LostNode,
			"Submit it again; the job is not at fault. With --on-node-fail, it recovers by itself.")
	case step.State == job.Timeout && step.First == nil:
		c.set("step_time_limit", "Step reached its time limit", "reached its time limit of "+english.Minutes(uint32(step.Limit)), "Raise the --time of srun.")
	case step.CancelledBy != "" && step.First == nil:
		c.set("step_canceled", "Step canceled", "was canceled by "+step.CancelledBy, "")
	case step.State == job.OutOfMemory && step.First == nil:
		c.set(causeOutOfMemory, "Out of memory", "exceeded its memory limit", "Raise --mem.")
	case step.First == nil && step.Status > 128:
		e.describeSignal(c, uint8(step.Status-128))
	case step.First == nil:
		c.set(CauseUnknown, fmt.Sprintf("Exit code %d", step.Status), fmt.Sprintf("ended with exit code %d", step.Status), "")
	default:
		return e.describeFailure(step.First.Culprit(), step)
	}
	return c
}

// describeFailure describes the first failure of a step, or that of the script if step is nil.
func (e *ending) describeFailure(f *job.Failure, step *job.FailedStep) *culprit {
	c := &culprit{step: step, failure: f, subject: e.nameProcess(f, step)}
	finding := &f.Finding
	e.describeEnd(c, f)
	if finding.Signature == "" || f.Signal == job.OOMSignal {
		return c
	}
	s := failure.Lookup(finding.Signature, e.reader.Signatures)
	mayQuote := e.reader.MayReadOutput && finding.Line != ""
	switch {
	case finding.Signature == failure.ProgramError && c.cause != CauseUnknown: // the signal says more
		return c
	case finding.IsException, !finding.IsLikely:
		c.phrase = s.Phrase
		c.isLikely, c.isGuessed = finding.IsLikely || finding.IsShared, false
		if mayQuote && finding.IsException && !finding.IsSecondary {
			c.phrase = "raised " + e.quote(finding)
		} else if mayQuote {
			c.phrase += ": " + e.quote(finding)
		}
	case f.IsStopped:
		c.phrase = "had printed an error"
		fallthrough
	default:
		c.isGuessed = !finding.IsAbort
		if finding.Signature == failure.MissingCommand && !f.IsStopped { // mpirun's statuses for that look like those of signals
			c.phrase = describeExit(exitOf(f))
		}
		if finding.IsRedirected && c.cause == CauseUnknown && c.isGuessed { // the error that matters is probably elsewhere
			c.isGuessed = false
			return c
		}
	}
	c.cause, c.title, c.advice = s.Name, s.Title, s.Advice
	if code := e.job.Request.Batch.Snapshot; s.Name == failure.MountPoint && code != nil && !code.NoBind {
		c.advice = "With --snapshot, each directory that was ignored at submission is a mount point: it cannot be removed, and no file can be " +
			"renamed into or out of it. --snapshot=nobind avoids that, but makes those directories slower."
	}
	if c.isQuoted = mayQuote; mayQuote {
		c.title = english.Truncate(finding.Line, maxTitleBytes)
	}
	if finding.IsSecondary && step == nil && finding.Worker == nil && e.job.Attempt.StepSeq == 0 {
		c.advice = "The job started no step. If the program expects Muster to start its ranks, put srun before it."
	}
	if rank, ok := suspectOf(f); ok {
		c.phrase += fmt.Sprintf("; task %d is the only one that reported no such error", rank)
	}
	return c
}

// describeEnd describes what Muster or a launcher has seen of a process's end, without regard to its output.
func (e *ending) describeEnd(c *culprit, f *job.Failure) {
	const timeoutStatus, maxShellStatus = 124, 128 + 31
	code, signal := exitOf(f)
	crash, isCrash := failure.OfSignal(signal)
	c.set(CauseUnknown, fmt.Sprintf("Exit code %d", code), describeExit(code, 0), "")
	switch {
	case f.Signal == job.OOMSignal:
		c.set(causeOutOfMemory, "Out of memory", "exceeded "+e.describeMemoryLimit(f), e.adviseOnMemory(f))
	case f.Finding.IsAbort:
		c.phrase = "aborted the MPI program"
	case isCrash:
		c.set(crash.Name, crash.Title, crash.Phrase, crash.Advice)
	case signal != 0:
		e.describeSignal(c, signal)
	case code == timeoutStatus:
		c.phrase += ", as the timeout command does when the time is up"
	case code > 128 && code <= maxShellStatus:
		c.phrase += ", as a shell does when a command is killed by " + signalName(uint8(code-128))
		if crash, isCrash = failure.OfSignal(uint8(code - 128)); isCrash {
			c.set(crash.Name, crash.Title, c.phrase, crash.Advice)
			c.isGuessed = true
		} else if code == 128+uint32(syscall.SIGKILL) {
			c.advice = "No limit of the job was reached. Look for a program that sends SIGKILL, such as timeout or a launcher."
		}
	}
}

const maxTitleBytes = 120

// quote returns an error message with its place in the user's code, and without a final period.
func (e *ending) quote(f *job.Finding) string {
	message := strings.TrimSuffix(f.Line, ".")
	if f.Location == "" {
		return message
	}
	return message + " (" + strings.TrimPrefix(f.Location, e.job.Request.Batch.WorkDir+"/") + ")"
}

// suspectOf returns the task that has stalled or left early, if all others have failed for want of it.
func suspectOf(f *job.Failure) (rank uint32, ok bool) {
	rank, ok = f.Tally.Survivor()
	return rank, ok && f.Finding.IsSecondary && f.Finding.Worker == nil && f.Tally.Victims == f.Tally.Failed
}

// exitOf returns the exit status of the process at fault.
func exitOf(f *job.Failure) (code uint32, signal uint8) {
	if w := f.Finding.Worker; w != nil && (w.ExitCode != 0 || w.Signal != 0) {
		return w.ExitCode, w.Signal
	}
	return f.ExitCode, f.Signal
}

// describeSignal describes a death from a signal that came from outside the process.
func (e *ending) describeSignal(c *culprit, signal uint8) {
	name := signalName(signal)
	if signal == e.job.Request.Signal.Number {
		c.set("unhandled_signal", "Killed by its own --signal", "did not handle the "+name+" that --signal requests",
			"Install a handler for the signal in every process that receives it.")
		return
	}
	c.set("signal", "Killed by "+name, "was killed by "+name, "No limit of the job was reached. Look for scancel --signal, srun --wait, or a program that sends the signal.")
}

func signalName(signal uint8) string {
	return cmp.Or(unix.SignalName(syscall.Signal(signal)), fmt.Sprint("signal ", signal))
}

func describeExit(code uint32, signal uint8) string {
	switch {
	case signal == job.OOMSignal:
		return "was killed for lack of memory"
	case signal != 0:
		return "was killed by " + signalName(signal)
	}
	return fmt.Sprintf("exited with code %d", code)
}

// nameProcess returns a phrase such as "rank 5 of torchrun on n2".
func (e *ending) nameProcess(f *job.Failure, step *job.FailedStep) string {
	name := "its script"
	switch w := f.Finding.Worker; {
	case w != nil:
		name = fmt.Sprintf("rank %d of %s", w.Rank, w.Launcher)
	case step != nil:
		name = fmt.Sprintf("task %d of step %s", f.Task, slurm.StepName(step.ID))
	case e.job.Request.Interactive:
		name = "its command"
	}
	if node := e.nodeOf(f); node != "" {
		name += " on " + node
	}
	return name
}

// nodeOf returns the node of the process at fault, or "" if a launcher has not revealed it.
func (e *ending) nodeOf(f *job.Failure) string {
	w := f.Finding.Worker
	if w == nil || w.Launcher == failure.Torchrun || len(e.job.Alloc.Nodes) == 1 { // torchrun reports only local workers
		return f.Node
	}
	host, _, _ := strings.Cut(w.Host, ".")
	if slices.ContainsFunc(e.job.Alloc.Nodes, func(s job.Share) bool { return s.Name == host }) {
		return host
	}
	return ""
}

// jobMemoryOn returns the job's memory on a node in MiB, or 0 if that is not known.
func (e *ending) jobMemoryOn(node string) uint64 {
	if a := e.job.Alloc; a != nil {
		if i := slices.IndexFunc(a.Nodes, func(s job.Share) bool { return s.Name == node }); i >= 0 {
			return a.Nodes[i].MemoryMB
		}
	}
	return 0
}

func (e *ending) describeMemoryLimit(f *job.Failure) string {
	limit := cmp.Or(f.MemoryMB, e.jobMemoryOn(f.Node))
	if limit == 0 {
		return "its memory limit"
	}
	return fmt.Sprintf("the memory limit of %d MiB for that node", limit)
}

// adviseOnMemory names the limit to raise after a kill. Nobody knows how much the process needed, so the command doubles it.
func (e *ending) adviseOnMemory(f *job.Failure) string {
	j, id := e.job, e.reader.JobID
	limit := e.jobMemoryOn(f.Node)
	if f.MemoryMB != 0 && f.MemoryMB < limit {
		return fmt.Sprintf("Raise --mem of that srun, which has %d of the job's %d MiB on the node, or use less memory.", f.MemoryMB, limit)
	}
	advice := "Raise --mem, or use less memory. seff " + id + " shows the usage."
	hasWholeNode := j.Request.Memory.Per == job.MemoryPerNode && j.Request.Memory.MB == 0
	if limit == 0 || hasWholeNode || !e.reader.MayReadOutput || j.Request.Interactive || j.Het.Leader != 0 || j.Imported || j.IsRequeuing() {
		return advice
	}
	if e.reader.IsExample {
		id = fmt.Sprint(j.Array.JobID, " --failed")
	}
	return fmt.Sprintf("%s To try twice as much: muster rerun %s -- --mem=%dM", advice, id, 2*limit)
}

// show adds the evidence and the advice for a culprit.
func (e *ending) show(c *culprit) {
	switch {
	case c.advice == "":
	case c.isGuessed:
		e.advise("If it %s: %s", failure.Lookup(c.cause, e.reader.Signatures).Phrase, c.advice)
	default:
		e.advise("%s", c.advice)
	}
	f := c.failure
	if f == nil {
		return
	}
	code, signal := exitOf(f)
	e.FirstFailure = &api.WhyFailure{Node: e.nodeOf(f), At: f.At, ExitCode: code, Signal: signal}
	if c.step != nil {
		e.FirstFailure.Step = slurm.StepName(c.step.ID)
		e.FirstFailure.Rank = new(f.Task)
	}
	if w := f.Finding.Worker; w != nil {
		e.FirstFailure.Launcher = w.Launcher
		e.FirstFailure.Rank = new(w.Rank)
	}
	e.unsaid = c.unsaid()
	e.isWaiting = f.Finding.IsSecondary
	e.showOtherErrors(c)
	e.showOtherTasks(f)
	e.showOutput(c)
}

// showOtherErrors names what else could be the cause, and the errors of an output that the reader cannot see.
func (e *ending) showOtherErrors(c *culprit) {
	switch finding := &c.failure.Finding; {
	case e.reader.MayReadOutput:
	case c.isGuessed && finding.Signature != "":
		e.note("Its output suggests that it %s.", failure.Lookup(finding.Signature, e.reader.Signatures).Phrase)
	case finding.Earlier != "":
		e.note("Its output has an earlier error, which may be unrelated: %s.", failure.Lookup(finding.Earlier, nil).Title)
	}
	if other := c.failure.Other.Failure(); other != nil && other.Finding.Line != "" && !other.Finding.IsSecondary {
		e.note("Also, %s.", e.describeFailure(other, c.step).mention())
	}
}

// showOtherTasks tells the tasks that failed because of f from those that failed by themselves.
func (e *ending) showOtherTasks(f *job.Failure) {
	t := &f.Tally
	others := t.Failed
	if !f.IsStopped && others > 0 {
		others--
	}
	suspect, hasSuspect := suspectOf(f)
	switch {
	case hasSuspect:
		e.note("This is an effect, not a cause. Look at why task %d stalled or left early.", suspect)
	case f.Finding.IsSecondary:
		e.note("This is an effect, not a cause. No process reported an error of its own.")
	case others == 0:
	case f.Other == nil && t.Failed == t.Tasks:
		e.note("All %d tasks failed in the same way.", t.Tasks)
	case f.Other == nil:
		e.note("%s failed in the same way.", english.Count(others, "other task"))
	case f.Other.At < f.At && t.Victims < others:
		e.note("%s failed too, but not with this error.", english.Count(others-min(f.Alike, others), "other task"))
	case t.Victims >= others:
		e.note("It was the first to fail. %s then failed because of it.", english.Count(others, "other task"))
	default:
		e.note("It was the first to fail. %s failed afterwards.", english.Count(others, "other task"))
	}
}

func (e *ending) showOutput(c *culprit) {
	finding := &c.failure.Finding
	if finding.IsShared {
		e.note("Other tasks or jobs write to the same file, so the error may be theirs.")
	}
	script := &e.script().Finding
	switch {
	case finding.IsUnread:
		e.note("Its output could not be read when it failed.")
	case c.cause != CauseUnknown, c.step != nil && len(finding.Excerpt) > 0:
	case script.IsRedirected:
		e.note("The script redirects errors to a file, which Muster does not read. Look for the cause there.")
	case len(finding.Excerpt) == 0 && !e.job.Request.Interactive:
		subject := "It"
		if c.step != nil { // the rest of the job may have printed much
			subject = "That task"
		}
		e.note("%s printed nothing. Muster does not read output that is redirected to a file.", subject)
	}
	// A command before the step, or another task, may have printed the reason. An exception is in the sentence anyway.
	// After a crash, the other tasks only miss the one that has crashed.
	_, isCrash := failure.OfSignal(c.failure.Signal)
	isSilent := finding.Errors == 0 && (!isCrash || finding.IsAbort)
	saysMore := script.Errors > finding.Errors && (isSilent || finding.IsException && c.failure.Other == nil)
	switch {
	case c.step == nil:
		e.quoteOutput(finding)
	case saysMore && !script.IsSecondary && finding.Signature != failure.LaunchFailed:
		e.quoteOutput(script)
		e.addOutput("[from that task:]", slices.Concat(finding.Context, finding.Excerpt))
	default:
		e.quoteOutput(finding)
		e.addOutput("[elsewhere in the job's output:]", slices.Concat(script.Context, script.Excerpt))
	}
	if !e.job.Request.Interactive {
		e.advise("Read its output: muster logs %s", e.reader.JobID)
	}
}

// quoteOutput begins Summary.Output with the output of a process.
func (e *ending) quoteOutput(f *job.Finding) {
	if !e.reader.MayReadOutput && len(f.Excerpt) > 0 {
		e.note("Only %s can see its output here.", cmp.Or(e.job.User(), "its owner"))
	}
	e.Output = nil
	e.addOutput("", f.Excerpt)
	e.addOutput("[before that:]", f.Context)
}

// addOutput adds the lines that Summary.Output lacks, if the reader may see them.
func (e *ending) addOutput(heading string, lines []string) {
	if !e.reader.MayReadOutput {
		return
	}
	core := func(line string) string { // without the label of srun, and the count of repetitions
		line, _, _ = strings.Cut(line, "  [and ")
		if task, rest, ok := strings.Cut(line, ": "); ok && strings.Trim(task, "0123456789 ") == "" {
			return rest
		}
		return line
	}
	lines = slices.DeleteFunc(slices.Clone(lines), func(line string) bool {
		return slices.ContainsFunc(e.Output, func(shown string) bool { return core(shown) == core(line) })
	})
	if len(lines) > 0 && len(e.Output) > 0 {
		e.Output = append(e.Output, heading)
	}
	e.Output = append(e.Output, lines...)
}
