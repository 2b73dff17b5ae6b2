package steps

import (
	"cmp"
	"context"
	"errors"
	"os"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"muster/api"
	"muster/job"
	"muster/job/failure"
	"muster/noded/data/postmortem"
	"muster/noded/shepherd"
	"muster/slurm/env"
)

// taskEnd is what the examination of a failed task needs.
type taskEnd struct {
	// at is when it exited or, if isStopped, when the step was told to end. The event loop sets these.
	at        time.Time
	isStopped bool

	exit         *api.TaskExit
	outputFrom   shepherd.Offsets
	wrapperError string
	finding      job.Finding // set if an error of Muster's own has made it fail
}

// noteEnd records when and why a task has ended. It runs on the event loop.
func (t *task) noteEnd(e *shepherd.Event) {
	t.end.at = time.Now()
	if e.Exited != nil {
		t.end.at = e.Exited.Time()
	}
	// The exit time has a resolution of a millisecond, and a task can die of the signal sooner.
	isTerminated := e.Exited != nil && (e.Exited.Signal == uint32(unix.SIGTERM) || e.Exited.Signal == uint32(unix.SIGKILL) && (t.step.killed || t.step.killedAtOnce))
	if stopped := t.step.stoppedAt; !stopped.IsZero() && (isTerminated || stopped.Before(t.end.at)) {
		t.end.at = stopped
		t.end.isStopped = true
	}
}

// NoteSignal is called before a signal is sent to one step or, if only is nil, to all steps of an attempt. Tasks that
// end after they were asked to have not failed.
func (r *Runner) NoteSignal(attempt shepherd.Key, only *uint32, sig unix.Signal) {
	if sig != unix.SIGTERM && sig != unix.SIGINT && sig != unix.SIGHUP && sig != unix.SIGKILL {
		return
	}
	for _, st := range r.steps.byAttempt(attempt) {
		if matchesStep(st.taskKey(0), attempt, only) {
			st.markStopped(sig)
		}
	}
}

func (st *step) markStopped(sig unix.Signal) {
	if st.stoppedAt.IsZero() {
		st.stoppedAt = time.Now()
		st.killedAtOnce = sig == unix.SIGKILL
	}
}

// launchFinding describes why a task could not be launched.
func launchFinding(f *shepherd.Failure) job.Finding {
	finding := job.Finding{Signature: failure.LaunchFailed, Line: f.Text}
	switch errno := syscall.Errno(f.Errno); {
	case f.Fault == shepherd.FaultAborted:
		return job.Finding{}
	case f.Fault != shepherd.FaultExec:
	case errno == unix.ENOENT:
		finding.Signature = failure.MissingCommand
	case errno == unix.EACCES:
		finding.Signature = failure.PermissionDenied
	default:
		finding.Signature = failure.NotExecutable
	}
	return finding.Bounded()
}

// tailBytes returns how much of each output stream is kept for the examination.
func (st *step) tailBytes() int64 {
	const perStep, atLeast = 2 << 20, 4 << 10
	return min(max(perStep/int64(max(len(st.nodeGrant.Tasks), 1)), atLeast), postmortem.MaxTailBytes)
}

// earlyExamination is how long after its failure a task is examined, if other tasks of its step are still running.
const earlyExamination = 2 * time.Second

// awaitTasks runs the tasks until all have ended. Meanwhile it publishes the first failure among them.
func (st *step) awaitTasks(ctx context.Context) {
	ended := make(chan *task)
	for _, t := range st.tasks {
		go func() {
			st.guard(ctx, func() { t.run(ctx) })
			ended <- t
		}()
	}
	var first *job.Failure
	var unexamined []*task
	var due <-chan time.Time
	for running := len(st.tasks); running > 0; {
		select {
		case t := <-ended:
			running--
			unexamined = append(unexamined, t)
			if due == nil && running > 0 {
				due = time.After(earlyExamination)
			}
		case <-due:
			first = job.FirstFailure(first, st.findFirstFailure(ctx, unexamined))
			st.publishFailure(ctx, first)
			unexamined, due = nil, nil
		}
	}
}

// publishFailure keeps a failure for Runner.Failures, beyond the end of the step on this node. f may be nil.
func (st *step) publishFailure(ctx context.Context, f *job.Failure) {
	if f == nil || st.grant.Tasks < 2 {
		return
	}
	r := st.runner
	r.host.Post(ctx, func() {
		if _, err := r.host.Job(st.attemptKey(), st.grant.UID); err != nil { // the attempt is over
			return
		}
		list := slices.DeleteFunc(slices.Clone(r.failures[st.attemptKey()]), func(s api.StepFailure) bool { return s.Step == st.grant.Step })
		list = append(list, api.StepFailure{Step: st.grant.Step, First: *f})
		r.failures[st.attemptKey()] = list[max(len(list)-api.MaxStepFailures, 0):]
	})
}

// Failures returns the latest failures of an attempt's tasks on this node, whose steps may still run. The result is
// immutable.
func (r *Runner) Failures(attempt shepherd.Key) []api.StepFailure { return r.failures[attempt] }

// setupFailure describes a step that this node could not prepare.
func (st *step) setupFailure(err error) *job.Failure {
	return &job.Failure{
		Task: st.start.TaskOffset + st.nodeGrant.Tasks[0], Node: st.runner.cfg.Node, ExitCode: 1,
		At: job.Time(st.runner.cfg.LeaderNow().UnixMilli()), Finding: errorFinding(failure.LaunchFailed, err),
	}
}

// errorFinding describes an error of Muster's own.
func errorFinding(signature string, err error) job.Finding {
	return job.Finding{Signature: signature, Line: err.Error()}.Bounded()
}

// findFirstFailure examines tasks that have ended. It returns nil if none has failed.
func (st *step) findFirstFailure(ctx context.Context, ended []*task) *job.Failure {
	failed := slices.DeleteFunc(slices.Clone(ended), func(t *task) bool {
		return t.end.exit == nil || t.end.exit.Status == 0 && t.end.exit.Signal == 0
	})
	if len(failed) == 0 || !st.isWorkload() {
		return nil
	}
	slices.SortStableFunc(failed, func(a, b *task) int { return a.end.at.Compare(b.end.at) })
	processes := make([]postmortem.Process, len(failed))
	for i, t := range failed {
		processes[i] = t.describeEnd()
	}
	l := st.job.Launch
	findings := st.runner.cfg.Examiner.Examine(ctx, st.grant.Job, postmortem.User{UID: l.Uid, GID: l.Gid, Groups: l.Groups}, processes)
	var first *job.Failure
	for i, t := range failed {
		first = job.FirstFailure(first, t.newFailure(postmortem.WithWrapperError(findings[i], t.end.wrapperError)))
	}
	return first
}

// hasAborted reports whether the PMI server has seen the task abort the MPI program.
func (t *task) hasAborted() bool {
	by := t.step.abortedBy.Load()
	return by != nil && by.Rank == t.step.start.TaskOffset+t.rank
}

// describeEnd gathers the output of a task that has run.
func (t *task) describeEnd() postmortem.Process {
	p := postmortem.Process{EndedAt: t.end.at}
	p.Exit = failure.Exit{Code: t.end.exit.Status, Signal: t.end.exit.Signal, IsStopped: t.end.isStopped}
	if t.hasAborted() { // it is then killed with the others, or crashes, so its status means nothing
		p.Exit = failure.Exit{Code: 1}
	}
	if t.pid == 0 {
		return p
	}
	maxBytes := t.step.tailBytes()
	for _, o := range []*output{t.err, t.out} {
		if stream, ok := o.readTail(maxBytes, t.end.at); ok {
			p.Streams = append(p.Streams, stream)
		}
	}
	if t.out == nil {
		p.AddFile(t.spec.Stdout, t.end.outputFrom.Stdout, maxBytes, false)
	}
	if t.err == nil {
		p.AddFile(t.spec.Stderr, t.end.outputFrom.Stderr, maxBytes, true)
	}
	if pattern := cmp.Or(t.step.start.Stderr, t.step.start.Stdout); pattern != "" && t.err == nil {
		hasPeers := len(t.step.tasks) > 1 || t.step.grant.Tasks > 1 && !env.PatternHas(pattern, "nN")
		p.IsShared = hasPeers && !env.PatternHas(pattern, "t") || !env.PatternNamesJob(pattern)
	}
	return p
}

// newFailure returns nil for a task that was only stopped.
func (t *task) newFailure(finding job.Finding) *job.Failure {
	st := t.step
	if t.end.finding.Signature != "" {
		finding = t.end.finding
	}
	if t.hasAborted() {
		finding = failure.WithAbort(finding)
	}
	exit := t.end.exit
	isStopped := t.end.isStopped && !finding.IsAbort && exit.Signal != job.OOMSignal
	if isStopped && (finding.Signature == "" || finding.IsSecondary) {
		return nil
	}
	f := &job.Failure{
		Task: st.start.TaskOffset + t.rank, Node: st.runner.cfg.Node, ExitCode: exit.Status, Signal: exit.Signal, IsStopped: isStopped,
		At:       job.Time(st.runner.cfg.LeaderNow().Add(-time.Since(t.end.at)).UnixMilli()),
		MemoryMB: st.nodeGrant.MemoryMB, Finding: finding,
		Tally: job.Tally{Tasks: cmp.Or(st.start.TotalTasks, st.grant.Tasks)},
	}
	if !isStopped {
		f.Tally.Failed = 1
		f.Tally.RankSum = uint64(f.Task)
	}
	if finding.IsSecondary {
		f.Tally.Victims = 1
	}
	return f
}

// readTail returns the end of the stream from its spool file, or false if there is none. o may be nil.
func (o *output) readTail(maxBytes int64, endedAt time.Time) (failure.Stream, bool) {
	if o == nil {
		return failure.Stream{}, false
	}
	f, err := os.Open(o.path + spoolSuffix)
	if errors.Is(err, os.ErrNotExist) { // nothing was written, or spooling was abandoned
		return failure.Stream{}, false
	}
	var info os.FileInfo
	if err == nil {
		defer f.Close()
		info, err = f.Stat()
	}
	var stream failure.Stream
	if err == nil {
		stream, err = postmortem.ReadTail(f, 0, info.Size(), maxBytes, endedAt.Sub(info.ModTime()))
	}
	if err != nil {
		o.task.step.runner.cfg.Log.Warn("failed to read the output of a failed task", "task", o.task.key.String(), "err", err)
	}
	return stream, err == nil && len(stream.Tail) > 0
}
