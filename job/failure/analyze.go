package failure

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"muster/job"
)

// Process is a task or a batch script.
type Process struct {
	Exit
	IsScript bool
	// IsShared is set if other processes have written to the same streams.
	IsShared bool
	Streams  []Stream // standard error first
}

// Exit is how a process ended. It is zero if the process has succeeded or still runs.
type Exit struct {
	Code   uint32
	Signal uint8
	// IsStopped is set if it was terminated from outside, so that its status means nothing.
	IsStopped bool
}

// Stream is the end of an output stream.
type Stream struct {
	Tail      []byte
	IsPartial bool // Tail may begin within a line
	// Idle is the time from the last write until the process exited or was told to stop. It is negative if it
	// wrote afterwards.
	Idle time.Duration
}

// Analyzer matches output against signatures. It is safe for concurrent use.
type Analyzer struct{ signatures []Signature }

// NewAnalyzer returns an analyzer for the signatures of a site and the built-in ones. It fails if a pattern is invalid.
func NewAnalyzer(site []SiteSignature) (*Analyzer, error) {
	a := &Analyzer{}
	for _, s := range site {
		a.signatures = append(a.signatures, Lookup(s.Name, site))
	}
	a.signatures = append(a.signatures, builtin...)
	for i, s := range a.signatures {
		var err error
		if a.signatures[i].compiled, err = regexp.Compile(s.pattern); err != nil {
			return nil, fmt.Errorf("failure signature %s: %w", s.Name, err)
		}
	}
	return a, nil
}

const (
	// A stream whose last write is older than that of the other by laggedStream was followed by further output, and
	// by staleStream by so much that its errors are past.
	laggedStream = 100 * time.Millisecond
	staleStream  = pythonExit
	// pythonExit is the time that Python may take to shut down its libraries after an exception.
	pythonExit = 30 * time.Second
	// stopSlack allows for the coarse clock of file times.
	stopSlack = 10 * time.Millisecond
	// A script may print a few lines after a command has failed, and more are plausible after a traceback.
	maxAfterError     = 2
	maxAfterTraceback = 8
)

// finding is a job.Finding without its excerpt.
type finding struct {
	job.Finding
	focus *line // has the error; nil if none is recognized
}

// Analyze returns the end of a process's output, and the error there that has ended the process or one of its commands.
func (a *Analyzer) Analyze(p *Process) job.Finding {
	windows := make([]window, len(p.Streams))
	var entries []entry // those of the stream that was written to last come last
	for i, count := 0, 0; i < len(windows); i++ {
		windows[i] = newWindow(p, &p.Streams[i], count)
		count += len(p.Streams[i].Tail)
		if windows[0].isFollowed {
			entries = append(entries, fold(windows[i].lines)...)
		} else {
			entries = append(fold(windows[i].lines), entries...)
		}
	}
	f := a.recognize(p, windows)
	f.addExcerpt(entries)
	f.Line = withoutScriptPath(f.Line)
	f.IsShared = p.IsShared && f.Signature != ""
	return f.Bounded()
}

// recognize looks for the error of a process, or of the worker that it has launched.
func (a *Analyzer) recognize(p *Process, windows []window) finding {
	var own []window
	var report *launcherReport
	for _, w := range windows {
		stepExit := lastIndex(w.lines, grammar().stepExit.MatchString)
		if r := findReport(w, stepExit, p.IsScript); r != nil && report == nil && a.scan(window{lines: w.lines[r.end:]}, Exit{Code: 1}).Line == "" {
			report = r
			continue
		}
		w.lines = w.lines[stepExit+1:] // the step's own analysis covers the rest
		own = append(own, w)
		if stepExit >= 0 {
			break // the other stream has the step's output too, without a mark at its end
		}
	}
	if report != nil {
		return a.explainReport(report, own)
	}
	return a.scanAll(own, p.Exit)
}

// window is the part of a stream in which an error is looked for.
type window struct {
	lines               []line
	isFollowed, isStale bool          // the other stream has been written to later, or much later
	silence             time.Duration // from the last write to the exit; 0 if the process was stopped
	// isReaction is set if the end of the stream may be the process's reaction to being stopped.
	isReaction bool
	isScript   bool
}

func newWindow(p *Process, s *Stream, firstNumber int) window {
	w := window{lines: splitLines(s, firstNumber), isScript: p.IsScript}
	if !p.IsScript { // srun writes to a task's file if that is the script's too
		w.lines = slices.DeleteFunc(w.lines, func(l line) bool { return strings.HasPrefix(l.body, "srun: ") })
	}
	if !p.IsStopped {
		w.silence = s.Idle
	}
	if p.IsScript && p.IsStopped { // Muster has written to the stream, so its time says nothing
		if at := lastIndex(w.lines, func(body string) bool { return strings.Contains(body, "error: *** JOB ") }); at >= 0 {
			w.lines = w.lines[:at]
		}
		return w
	}
	w.isReaction = p.IsStopped && s.Idle < stopSlack
	for i := range p.Streams {
		w.isFollowed = w.isFollowed || s.Idle-p.Streams[i].Idle > laggedStream
		w.isStale = w.isStale || s.Idle-p.Streams[i].Idle > staleStream
	}
	return w
}

// scanAll returns the finding of the first stream that has an error.
func (a *Analyzer) scanAll(streams []window, exit Exit) (f finding) {
	for _, w := range streams {
		found := a.scan(w, exit)
		if found.Line != "" {
			return found
		}
		f.Earlier = cmp.Or(f.Earlier, found.Earlier)
	}
	return f
}

// scan looks for the error that ended a process.
func (a *Analyzer) scan(w window, exit Exit) (f finding) {
	entries := fold(w.lines)
	if at := lastException(entries); at >= 0 {
		isCause, isCertain := judge(entries, at, w, exit)
		origin := a.findOrigin(entries, at)
		if isCause {
			origin.IsLikely = origin.IsLikely || !isCertain || w.silence > pythonExit
			return origin
		}
		f.Earlier = origin.Signature
	}
	if w.isStale || w.isReaction || exit.Signal != 0 && exit.Signal != sigAbrt && !exit.IsStopped { // no program ends itself with these
		return f
	}
	start, _ := findStart(entries, nil)
	status := job.ShellStatus(exit.Code, exit.Signal)
	for i := max(min(start, len(entries)-1-maxAfterError), 0); i < len(entries); i++ {
		e := &entries[i]
		lines, hasProgress := distance(entries, i)
		if e.role == exception || e.tone == warning || e.tone == aside || hasProgress || exit.IsStopped && lines > 0 {
			continue
		}
		found := job.Finding{Signature: ProgramError, IsLikely: true, Earlier: f.Earlier, Line: strings.TrimSpace(e.body + e.rest)}
		if e.role == boxed { // mpirun has statuses of its own
			status = 1
		}
		if s := a.match(found.Line, status); s != nil {
			found.Signature, found.IsSecondary = s.Name, s.isSecondary
			return finding{found, e.line}
		}
		if strings.HasPrefix(e.body, "srun: error: ") && i == len(entries)-1 { // it may also be about a step that has run, whose own failure then counts
			found.Signature, found.IsWrapper = stepRefused, true
		}
		if e.tone == errorReport && i >= start && f.Line == "" && !exit.IsStopped {
			f.Finding = found
		}
	}
	return f
}

// match returns the first signature that a message has and that agrees with the exit status, or nil. A script may turn any
// status into 0 or 1.
func (a *Analyzer) match(message string, status uint32) *Signature {
	for i, s := range a.signatures {
		isPlausible := s.statuses == nil || slices.Contains(s.statuses, status) || status <= 1 && !s.needsStatus
		if isPlausible && s.pattern != "" && s.compiled.MatchString(message) {
			return &a.signatures[i]
		}
	}
	return nil
}

// judge decides whether the exception at the given index is the cause of an exit, and whether that is beyond doubt.
func judge(entries []entry, at int, w window, exit Exit) (isCause, isCertain bool) {
	t := &entries[at].traceback
	following, hasProgress := distance(entries, at)
	hasLaterError := slices.ContainsFunc(entries[at+1:], func(e entry) bool { return e.tone >= complaint && e.role != detail })
	isLast := following == 0 && !hasLaterError && !w.isFollowed
	isRecovery := grammar().recovery.MatchString
	isHandled := isRecovery(t.introduction) || slices.ContainsFunc(entries[at+1:], func(e entry) bool { return e.role != harmless && isRecovery(e.body) })
	// The lines after such an exception are the rest of its message, or come from the shutdown that it has begun.
	isFatal := t.isOutermost && (!hasProgress || t.isUncaught) && !w.isStale
	switch status := job.ShellStatus(exit.Code, exit.Signal); {
	case exit.IsStopped && (isLast || !w.isScript):
		return isLast && !w.isReaction, true
	case status == 0, exit.IsStopped: // the script has gone on after a command that may have failed
		return t.isUncaught || isFatal && !isHandled && !t.isLogged(), false
	case isFatal && status == 1:
		isRest := !hasProgress && (t.isUncaught || !w.isScript && !w.isFollowed && !t.isLogged())
		return true, isRest || isLast && !(isHandled && (t.isLogged() || w.isScript))
	case isFatal && !hasProgress && (status == 128+sigAbrt || t.isUncaught || status == 128+sigSegv && following == 0 && w.silence < pythonExit):
		return true, t.isUncaught && exit.Signal != sigKill
	case exit.Signal != 0 && exit.Signal != sigAbrt, w.isStale: // no program ends itself with these
		return false, false
	case status == 1:
		return following <= maxAfterTraceback && !hasProgress && !hasLaterError, isLast && !isHandled
	}
	return isLast, false // a program may print its exception and then choose a status
}
