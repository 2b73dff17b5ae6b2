package job

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"muster/internal/english"
)

// Postmortem holds what is known about the failure of an attempt, besides its state and exit status. Its size does
// not depend on the job. It is immutable, and quotes the job's output, so it is not part of any listing.
type Postmortem struct {
	Step   *FailedStep `wire:"1"` // see WithStep; nil if no step has failed
	Script *Failure    `wire:"2"` // nil unless the batch script ran and failed, or was still running at the time limit
	// Interruption is set once the attempt has been cleaned up; use Job.FinalInterruption.
	Interruption *Interruption `wire:"3"`
	Verdict      Verdict       `wire:"4"`
	// Origin is the first of the steps that failed in a row up to Step. It is nil if that is Step itself.
	Origin *FailedStep `wire:"5"`
	// HasScriptMemoryKill is set if a process of the batch script, outside its steps, was killed for lack of memory.
	HasScriptMemoryKill bool `wire:"350,since=2"`
}

// Verdict is a cause of an attempt's end that no other field of its record implies. Result.SystemComment has the
// details.
type Verdict uint8

// Verdicts. The values are persisted; never reorder them.
const (
	NoVerdict          Verdict = iota
	VerdictScriptSetup         // the script could not be started, or its container could not be set up or saved
)

// FailedStep describes a step that did not complete.
type FailedStep struct {
	ID    StepID `wire:"1"`
	State State  `wire:"2"`
	End   Time   `wire:"3"`
	// Status is the exit status of its srun.
	Status uint32  `wire:"4"`
	Limit  Minutes `wire:"5"`
	// CancelledBy names the user who canceled only this step, or is "".
	CancelledBy string `wire:"6"`
	// LostNode is the first of its nodes that failed while it ran, or "" if none did or it ended for another cause.
	LostNode string `wire:"7"`
	// IsFollowed is set once a later step has completed.
	IsFollowed bool `wire:"8"`
	// First is the failure that began it. It is nil if all tasks were stopped from outside.
	First *Failure `wire:"9"`
}

// Failure describes the task that failed first among several, or a batch script.
type Failure struct {
	Task     uint32 `wire:"1"` // rank among all components of the step
	Node     string `wire:"2"`
	At       Time   `wire:"3"`
	ExitCode uint32 `wire:"4"`
	Signal   uint8  `wire:"5"` // may be OOMSignal
	// IsStopped is set if Muster or a launcher ended the process, whose output nevertheless shows an error.
	IsStopped bool    `wire:"6"`
	MemoryMB  uint64  `wire:"7"` // the step's limit on Node; 0 if it has only the job's
	Finding   Finding `wire:"8"`
	Tally     Tally   `wire:"9"`
	// Alike counts the other tasks that have failed in the same way.
	Alike uint32 `wire:"10"`
	// Other is the first task that has failed in a different way, or nil.
	Other *OtherFailure `wire:"11"`
}

// OtherFailure has the fields of a Failure that describe one task. A recursive type would let a user's message nest
// without bound.
type OtherFailure struct {
	Task      uint32  `wire:"1"`
	Node      string  `wire:"2"`
	At        Time    `wire:"3"`
	ExitCode  uint32  `wire:"4"`
	Signal    uint8   `wire:"5"`
	IsStopped bool    `wire:"6"`
	Finding   Finding `wire:"8"`
	Alike     uint32  `wire:"10"`
}

// Failure converts o, which may be nil.
func (o *OtherFailure) Failure() *Failure {
	if o == nil {
		return nil
	}
	return &Failure{Task: o.Task, Node: o.Node, At: o.At, ExitCode: o.ExitCode, Signal: o.Signal, IsStopped: o.IsStopped, Finding: o.Finding, Alike: o.Alike}
}

func (f *Failure) asOther() *OtherFailure {
	return &OtherFailure{Task: f.Task, Node: f.Node, At: f.At, ExitCode: f.ExitCode, Signal: f.Signal, IsStopped: f.IsStopped, Finding: f.Finding, Alike: f.Alike}
}

// Tally counts the tasks of a step.
type Tally struct {
	Tasks uint32 `wire:"1"` // in the whole step
	// Failed counts the tasks that failed without being stopped, and Victims those among them that only reported
	// the loss of another task.
	Failed  uint32 `wire:"2"`
	Victims uint32 `wire:"3"`
	// RankSum is the sum of the ranks of the failed tasks.
	RankSum uint64 `wire:"5"`
}

// Survivor returns the only task that did not fail, if there is exactly one.
func (t *Tally) Survivor() (rank uint32, ok bool) {
	all := uint64(t.Tasks) * uint64(max(t.Tasks, 1)-1) / 2
	return uint32(all - t.RankSum), t.Failed+1 == t.Tasks && all-t.RankSum < uint64(t.Tasks)
}

// Finding is what the end of a process's output says about its failure.
type Finding struct {
	// Signature names the recognized error; see package job/failure. It is "" if there is none.
	Signature string `wire:"1"`
	// IsLikely is set unless Muster has seen the error itself, or it is an exception that has ended the process.
	IsLikely bool `wire:"2"`
	// IsSecondary is set if the error only reports that another process has failed or stalled.
	IsSecondary bool `wire:"3"`
	// Earlier names a recognized error that the process seems to have survived.
	Earlier string `wire:"4"`
	// Worker is set if the process is a launcher, such as torchrun or mpirun, that has reported the failure of a
	// process of its own. The other fields then describe that one.
	Worker *Worker `wire:"5"`
	// IsUnread is set if the output exists, but could not be read.
	IsUnread bool `wire:"6"`
	// IsShared is set if other tasks or jobs write to the same file, so that the error may be theirs.
	IsShared bool `wire:"9"`
	// IsDisconnect is set if the error is a lost connection, whose other end may or may not be another task.
	IsDisconnect bool `wire:"10"`
	// IsWrapper is set if the error only reports the failure of a child process, whose own error was not found.
	IsWrapper   bool `wire:"11"`
	IsException bool `wire:"12"` // Line begins with the type of a Python exception
	// IsAbort is set if the process has told the PMI server or mpirun to abort the MPI program.
	IsAbort bool `wire:"16"`
	// IsRedirected is set if the batch script sends the errors of some command to a file, which is not read.
	IsRedirected bool   `wire:"17"`
	Errors       uint32 `wire:"18"` // the number of lines in Excerpt that sound like an error

	// The remaining fields quote the job's output. Only those who may read that may see them.

	Line     string `wire:"7"`  // the error message
	Location string `wire:"13"` // the innermost frame in the user's code, as "file:line"; may be ""
	// Excerpt is the folded output from the message that most likely explains the end, and Context what preceded that.
	Excerpt []string `wire:"8"`
	Context []string `wire:"14"`
}

// Kind returns a key that is equal for errors which differ only in their details. It consists of the signature and the
// first words of the message, up to any quotation and without paths and numbers. It quotes the job's output.
func (f *Finding) Kind() string {
	const words = 3 // the type of an exception, and two more
	key := []string{f.Signature}
	for word := range strings.FieldsSeq(f.Line) {
		if len(key) > words || strings.ContainsAny(word[:1], `'"`) {
			break
		}
		if isType := f.IsException && len(key) == 1; isType || !strings.ContainsAny(word, "0123456789/=") {
			key = append(key, word)
		}
	}
	return strings.Join(key, " ")
}

// Worker is a process that a launcher has started.
type Worker struct {
	Launcher string `wire:"1"` // such as "torchrun"
	Rank     uint32 `wire:"2"`
	Host     string `wire:"3"` // as the launcher printed it; may be ""
	// ExitCode and Signal are both 0 if the launcher stopped the worker, or did not say.
	ExitCode uint32 `wire:"4"`
	Signal   uint8  `wire:"5"`
}

// Bounds on the text of a Finding.
const (
	maxExcerptLines = 48   // each of Excerpt and Context
	maxExcerptBytes = 3000 // both together
	maxMessageBytes = 400
	maxPathBytes    = 240
	maxNameBytes    = 64
)

// Bounded returns a copy of a failure from an untrusted source with printable text of bounded size. f may be nil.
func (f *Failure) Bounded() *Failure {
	if f == nil {
		return nil
	}
	bounded := *f
	bounded.Node = boundedText(f.Node, maxNameBytes)
	bounded.Finding = f.Finding.Bounded()
	if f.Other != nil {
		bounded.Other = f.Other.Failure().Bounded().asOther()
	}
	return &bounded
}

// Bounded is like Failure.Bounded. It shortens the longest lines of output rather than dropping any.
func (f Finding) Bounded() Finding {
	f.Signature = boundedText(f.Signature, maxNameBytes)
	f.Earlier = boundedText(f.Earlier, maxNameBytes)
	f.Line = boundedText(f.Line, maxMessageBytes)
	f.Location = boundedText(f.Location, maxPathBytes)
	if f.Worker != nil {
		w := *f.Worker
		w.Launcher = boundedText(w.Launcher, maxNameBytes)
		w.Host = boundedText(w.Host, maxNameBytes)
		f.Worker = &w
	}
	excerpt, context := f.Excerpt[:min(len(f.Excerpt), maxExcerptLines)], f.Context[max(len(f.Context)-maxExcerptLines, 0):]
	const messageLines = 2 // they keep their width
	for width := maxMessageBytes; ; width = width * 4 / 5 {
		f.Excerpt, f.Context = nil, nil
		size := 0
		for i, line := range slices.Concat(excerpt, context) {
			limit := width
			if i < messageLines {
				limit = maxMessageBytes
			}
			line = english.Abridge(english.Printable(english.Abridge(line, limit)), limit)
			size += len(line)
			if i < len(excerpt) {
				f.Excerpt = append(f.Excerpt, line)
			} else {
				f.Context = append(f.Context, line)
			}
		}
		if size <= maxExcerptBytes {
			return f
		}
	}
}

func boundedText(s string, maxBytes int) string {
	return english.Truncate(english.Printable(english.Truncate(s, 2*maxBytes)), maxBytes)
}

// Status returns the exit status as a shell reports it.
func (f *Failure) Status() uint32 { return ShellStatus(f.ExitCode, f.Signal) }

// ShellStatus returns an exit status as a shell does: a signal counts as 128 plus its number.
func ShellStatus(code uint32, signal uint8) uint32 {
	if signal != 0 {
		return 128 + uint32(signal)
	}
	return code
}

// exitLag is how long a process may take to exit after its failure has become visible to its peers. An interpreter
// closes its connections early in its teardown, so the victims often exit first.
const exitLag = time.Minute

// weight ranks failures by how surely they are a cause and not an effect.
func (f *Failure) weight() int {
	switch {
	case f.Signal == OOMSignal:
		return 3
	case f.Finding.IsSecondary:
		return 0
	case f.IsStopped, f.Finding.IsDisconnect:
		return 1
	}
	return 2
}

// Precedes reports whether f rather than other is the origin of both failures.
func (f *Failure) Precedes(other *Failure) bool {
	gap := f.At.Sub(other.At)
	switch {
	case f.weight() != other.weight() && gap.Abs() <= exitLag:
		return f.weight() > other.weight()
	case gap != 0:
		return gap < 0
	}
	return f.Task < other.Task
}

// FirstFailure combines the failures of two disjoint sets of a step's tasks. Either may be nil.
func FirstFailure(a, b *Failure) *Failure {
	switch {
	case a == nil:
		return b
	case b == nil:
		return a
	}
	var kinds []Failure
	for _, f := range []*Failure{a, b, a.Other.Failure(), b.Other.Failure()} {
		if f != nil {
			kinds = addKind(kinds, *f)
		}
	}
	first := kinds[0]
	first.Tally = a.Tally
	first.Tally.Failed += b.Tally.Failed
	first.Tally.Victims += b.Tally.Victims
	first.Tally.RankSum += b.Tally.RankSum
	if len(kinds) > 1 {
		first.Other = kinds[1].asOther()
	}
	return &first
}

// addKind adds f to a list that has the first failure of each kind, in the order of Precedes.
func addKind(kinds []Failure, f Failure) []Failure {
	f.Other = nil
	isAlike := func(k Failure) bool {
		return k.Status() == f.Status() && k.Finding.Kind() == f.Finding.Kind() && k.Finding.Earlier == f.Finding.Earlier
	}
	if i := slices.IndexFunc(kinds, isAlike); i >= 0 {
		alike := kinds[i].Alike + f.Alike + 1
		if kinds[i].Precedes(&f) {
			f = kinds[i]
		}
		f.Alike = alike
		kinds = slices.Delete(kinds, i, i+1)
	}
	if i := slices.IndexFunc(kinds, func(k Failure) bool { return f.Precedes(&k) }); i >= 0 {
		return slices.Insert(kinds, i, f)
	}
	return append(kinds, f)
}

// Culprit returns the task to blame, given the first failure of a step. That is f, unless the tasks have ended together
// with the same status, and a single one has an error that the others lack. The order of their exits is then chance.
func (f *Failure) Culprit() *Failure {
	odd := f.Other.Failure()
	if odd == nil || odd.IsStopped || f.Alike+2 != f.Tally.Failed {
		return f
	}
	endsAlike := odd.Status() == f.Status() && odd.weight() == f.weight() && odd.At.Sub(f.At) <= exitLag
	differs := f.Alike > 0 && odd.Finding.Errors > 0 || odd.Finding.Errors > f.Finding.Errors
	if !endsAlike || !differs {
		return f
	}
	odd.Tally = f.Tally
	odd.Other = f.asOther()
	odd.Finding.IsLikely = true
	return odd
}

// WithStep returns the postmortem after the end of step s, which ran on nodes of alloc and whose first failure is
// given. p and first may be nil. It keeps the step that failed last, unless that one only went down with a step that
// ran at the same time.
func (p *Postmortem) WithStep(s *Step, alloc *Allocation, first *Failure) *Postmortem {
	var next Postmortem
	if p != nil {
		next = *p
	}
	old := next.Step
	overlaps := old != nil && s.Start < old.End
	if s.State == Completed {
		if old == nil || overlaps || old.IsFollowed || old.ID == s.ID {
			return p
		}
		followed := *old
		followed.IsFollowed = true
		next.Step = &followed
		return &next
	}
	failed := &FailedStep{
		ID: s.ID, State: s.State, End: s.End, Status: max(s.ExitCode, ShellStatus(0, s.Signal)),
		Limit: s.Limit, CancelledBy: s.CancelledByUser, First: first,
	}
	if s.State == OutOfMemory {
		failed.Status = 1
	}
	if len(s.FailedNodes) > 0 && s.State != OutOfMemory {
		failed.LostNode = alloc.NodeName(s.FailedNodes[0])
	}
	switch {
	case old == nil:
	case old.ID == s.ID: // another component of a heterogeneous step
		failed.LostNode = cmp.Or(old.LostNode, failed.LostNode)
		failed.First = FirstFailure(old.First, first)
		failed.Status = max(failed.Status, old.Status)
	case overlaps && failed.LostNode == "" && (first == nil || first.Finding.IsSecondary):
		return p
	case old.IsFollowed:
		next.Origin = nil
	case next.Origin == nil && old.CancelledBy == "":
		next.Origin = old
	}
	next.Step = failed
	return &next
}

// HasOwnCause reports whether a step has ended for another reason than the loss of some of its tasks. first is its first
// failure, or nil.
func (s *Step) HasOwnCause(first *Failure) bool {
	isOwnFailure := first != nil && !first.Finding.IsSecondary && !first.Finding.IsDisconnect && !first.IsStopped
	return isOwnFailure || s.State == Timeout || s.UserCancelled
}

// WithoutStep forgets a step that srun has launched again after a node failure, because the job has recovered from
// that. p may be nil.
func (p *Postmortem) WithoutStep(id StepID) *Postmortem {
	if p == nil {
		return nil
	}
	rest := *p
	rest.Origin = nil
	switch {
	case p.Step != nil && p.Step.ID == id:
		rest.Step = p.Origin
	case p.Origin == nil || p.Origin.ID != id:
		return p
	}
	return &rest
}

// FinalInterruption returns the event from which an attempt that has ended did not recover, or nil if there is none.
func (j *Job) FinalInterruption() *Interruption {
	for _, i := range j.CurrentIncidents() {
		if i.Outcome == OutcomeRecovering && i.Attempt == j.Attempt.Number {
			return &Interruption{Cause: i.Cause, Node: i.Node, Evidence: i.Evidence, FaultAt: i.FaultAt, DetectedAt: i.DetectedAt}
		}
	}
	if j.Attempt.Postmortem == nil {
		return nil
	}
	return j.Attempt.Postmortem.Interruption
}
