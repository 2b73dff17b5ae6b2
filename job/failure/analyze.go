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
type Analyzer struct {
	signatures []Signature
	patterns   []*regexp.Regexp // nil for a signature without a pattern
}

// NewAnalyzer returns an analyzer for the signatures of a site and the built-in ones. It fails if a pattern is invalid.
func NewAnalyzer(site []SiteSignature) (*Analyzer, error) {
	a := &Analyzer{}
	for _, s := range site {
		a.signatures = append(a.signatures, Lookup(s.Name, site))
	}
	a.signatures = append(a.signatures, builtin...)
	a.patterns = make([]*regexp.Regexp, len(a.signatures))
	for i, s := range a.signatures {
		if s.pattern == "" {
			continue
		}
		var err error
		if a.patterns[i], err = regexp.Compile(s.pattern); err != nil {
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
	// maxScannedLines bounds the lines that are compared with the signatures, per stream and rank.
	maxScannedLines = 60
	// maxStackLines bounds the indented lines after a message, such as a native stack, that do not count as scanned.
	maxStackLines = 100
	// lateBytes covers the buffered output that python -m writes after its traceback.
	lateBytes = 16 << 10
)

// finding is a job.Finding without its excerpt.
type finding struct {
	job.Finding
	focus *line // has the error; nil if none is recognized
}

// Analyze returns the end of a process's output, and the error there that has ended the process or one of its commands.
func (a *Analyzer) Analyze(p *Process) job.Finding {
	windows := make([]window, len(p.Streams))
	var streams [][]line // the one that was written to last comes last
	for i, count := 0, 0; i < len(windows); i++ {
		windows[i] = newWindow(p, &p.Streams[i], count)
		count += len(p.Streams[i].Tail)
		if windows[0].following > 0 {
			streams = append(streams, windows[i].lines)
		} else {
			streams = slices.Insert(streams, 0, windows[i].lines)
		}
	}
	f, stepExit := a.recognize(p, windows)
	if f.IsWrapper {
		f.focus = nil
	}
	x := newExcerpt(streams, f.focus)
	if f.Signature == "" && x.report != nil && x.report.number > stepExit && !p.IsStopped && (p.Signal == 0 || p.Signal == sigAbrt) {
		f.Signature, f.Line, f.IsLikely = ProgramError, strings.TrimSpace(x.report.body+x.report.rest), true
	}
	f.Line = withoutScriptPath(f.Line)
	f.Excerpt, f.Context, f.Errors = x.lines, x.context, x.errors
	f.IsShared = p.IsShared && f.Signature != ""
	return f.Bounded()
}

// recognize looks for a known error. stepExit is the number of the last line that belongs to a step, or -1.
func (a *Analyzer) recognize(p *Process, windows []window) (f finding, stepExit int) {
	var own []window
	var report *launcherReport
	stepExit = -1
	for _, w := range windows {
		at := lastIndex(w.lines, isStepExit)
		if r := findReport(w, at, p.IsScript); r != nil && report == nil && !a.hasErrorAfter(w, r.end) {
			report = r
			continue
		}
		own = append(own, w)
		if at >= 0 { // the step's own analysis covers the rest, which the other stream has too, without a mark at its end
			own[len(own)-1].lines = w.lines[at+1:]
			stepExit = w.lines[at].number
			break
		}
	}
	if report != nil {
		return a.explainReport(report, own), stepExit
	}
	return a.scanAll(own, p.Exit), stepExit
}

func isStepExit(body string) bool {
	return strings.HasPrefix(body, "srun: error: ") && grammar().stepExit.MatchString(body)
}

// window is the part of a stream in which an error is looked for.
type window struct {
	lines []line
	// following is the number of lines that count as having come after the last one.
	following int
	silence   time.Duration // from the last write to the exit; 0 if the process was stopped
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
	if p.IsScript && (p.IsStopped || p.Exit == Exit{}) { // Muster may have written to the stream, so its time says nothing
		isCancellation := func(l line) bool {
			return strings.Contains(l.body, "***") && grammar().cancellation.MatchString(l.body)
		}
		if at := slices.IndexFunc(w.lines, isCancellation); at >= 0 {
			w.lines = w.lines[:at]
		}
		return w
	}
	w.isReaction = p.IsStopped && s.Idle < stopSlack
	for i := range p.Streams {
		switch lag := s.Idle - p.Streams[i].Idle; {
		case lag > staleStream:
			w.following = maxScannedLines
		case lag > laggedStream:
			w.following = 1
		}
	}
	return w
}

// hasErrorAfter reports whether a script has had an error of its own from the given line on.
func (a *Analyzer) hasErrorAfter(w window, from int) bool {
	w.lines = w.lines[from:]
	return a.scan(w, Exit{Code: 1}).Line != ""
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

// match is a line that reports an error.
type match struct {
	*line
	signature   *Signature
	message     string // the line with those that continue it
	at          int    // index of the line
	following   int    // later lines that suggest that the program went on
	hasProgress bool   // they show that it did
}

// isWrapper reports whether the error says that a child process has failed.
func (m *match) isWrapper() bool {
	return m.role == exception && !m.signature.isSecondary && grammar().wrapper.MatchString(m.body)
}

// isEffect reports whether the error is usually the result of another.
func (m *match) isEffect() bool {
	s := m.signature
	return s.isSecondary || s.signal == sigAbrt || s.Name == killed || m.isWrapper() || grammar().disconnect.MatchString(m.body)
}

// scan looks for the error that ended a process.
func (a *Analyzer) scan(w window, exit Exit) finding {
	status := job.ShellStatus(exit.Code, exit.Signal)
	m, hasLaterError := a.lastError(w, status)
	if n := len(w.lines); m == nil && n > 0 && !exit.IsStopped && strings.HasPrefix(w.lines[n-1].body, "srun: error: ") {
		// It may also be about a step that has run, whose own failure then counts.
		return finding{Finding: job.Finding{Signature: stepRefused, IsWrapper: true, IsLikely: true, Line: w.lines[n-1].body}}
	}
	if m == nil {
		return finding{}
	}
	isCause, isCertain := judge(m, w, exit)
	isPassed := hasLaterError && status != 0 && !exit.IsStopped && m.following > m.signature.trailer && !(m.traceback.isOutermost && exit.Signal != 0)
	o := a.findOrigin(w, m, status)
	if !isCause || isPassed {
		return finding{Finding: job.Finding{Earlier: o.signature.Name}}
	}
	f := o.finding()
	isHandled := m.traceback.isLogged() && (m.following > 0 || isRecovery(m.traceback.introduction))
	f.IsLikely = f.IsLikely || !isCertain || isHandled || w.silence > pythonExit
	return f
}

// lastError returns the last line with a specific signature, or nil, and whether an unknown error is among the last lines.
func (a *Analyzer) lastError(w window, status uint32) (known *match, hasLaterError bool) {
	g := grammar()
	following := w.following
	progress := repetitions{}
	hasProgress := false
	continuations := 0
	scanned := 0
	for i := len(w.lines) - 1; i >= 0 && scanned < maxScannedLines; i-- {
		l := &w.lines[i]
		if l.role == ignored || l.role == frame || l.role == userFrame || l.role == detail {
			continue
		}
		if l.role != indented || continuations > maxStackLines {
			scanned++
		}
		if l.role != exception && g.warning.MatchString(l.body) {
			continuations = 0
			continue
		}
		m := a.matchAt(w, i, following, status)
		isKnown := m != nil && m.signature.Name != ProgramError
		if isKnown {
			m.hasProgress = hasProgress
		}
		switch {
		case isKnown && m.signature.signal == sigAbrt && known == nil: // the shell's report, which follows the reason
			known = m
		case isKnown && (known == nil || following-known.following <= m.signature.trailer):
			return m, hasLaterError
		case isKnown:
			return known, hasLaterError
		case l.role == indented:
			continuations++
			continue
		case l.role == boxed || l.role == boilerplate || g.aftermath.MatchString(l.body):
		default:
			hasLaterError = hasLaterError || m != nil && known == nil && following <= maxAfterError
			for k := i; k <= i+continuations && m == nil; k++ {
				hasProgress = progress.add(&w.lines[k]) || hasProgress
			}
			following += 1 + continuations
		}
		continuations = 0
	}
	for i, size := len(w.lines)-1, 0; known == nil && i >= 0 && size < lateBytes; i-- {
		size += len(w.lines[i].text)
		if w.lines[i].traceback.isUncaught {
			known = a.matchAt(w, i, following, status)
			known.hasProgress = true
		}
	}
	return known, hasLaterError
}

// matchAt returns the error that the line with the given index reports, or nil.
func (a *Analyzer) matchAt(w window, at, following int, status uint32) *match {
	l := &w.lines[at]
	if l.role != exception && isRecovery(l.body) {
		return nil
	}
	m := &match{line: l, message: messageAt(w.lines, at), at: at, following: following}
	text := l.body
	if l.role == exception {
		text = m.message
	}
	for i := range a.signatures {
		m.signature = &a.signatures[i]
		switch s := m.signature; {
		case s.Name == PythonException && l.role == exception,
			s.Name == ProgramError && l.role != indented && toneOf(l, text) == errorReport:
			return m
		case a.patterns[i] == nil, s.needsStatus && !slices.Contains(s.statuses, status):
		case a.patterns[i].MatchString(text):
			return m
		}
	}
	return nil
}

// messageAt joins a line and the few that evidently continue it.
func messageAt(lines []line, at int) string {
	const maxContinuations = 4
	message := strings.TrimSpace(lines[at].body)
	for _, l := range lines[at+1 : min(at+1+maxContinuations, len(lines))] {
		isAnnounced := strings.HasSuffix(message, ":") && (l.role == ordinary || l.role == indented) && !l.isNoise()
		if l.label != lines[at].label || l.role != detail && !isAnnounced || len(message) > maxLineBytes {
			break
		}
		message += " " + strings.TrimSpace(l.body)
	}
	return message
}

// isRecovery reports whether a line says that the program is dealing with an error.
func isRecovery(body string) bool {
	body = strings.ToLower(body)
	return slices.ContainsFunc([]string{"retrying", "will retry", "ignoring", "ignored", "skipping", "falling back", "recovered", "continuing"},
		func(word string) bool { return strings.Contains(body, word) })
}

// judge decides whether an error is the cause of an exit, and whether that is beyond doubt.
func judge(m *match, w window, exit Exit) (isCause, isCertain bool) {
	s := m.signature
	status := job.ShellStatus(exit.Code, exit.Signal)
	statuses := s.statuses
	slack := maxAfterError
	if m.role == exception {
		statuses = []uint32{1}
		slack = maxAfterTraceback
	}
	// The lines after such an exception are the rest of its message, or come from the shutdown that it has begun.
	isFatal := m.traceback.isOutermost && (!m.hasProgress || m.traceback.isUncaught) && w.following < maxScannedLines
	isLast := m.following <= s.trailer
	switch {
	case exit.IsStopped:
		return isLast && !w.isReaction, true
	case status == 0: // the script has gone on after a command that may have failed
		isHandled := m.traceback.isLogged() || isRecovery(m.traceback.introduction) || lastIndex(w.lines[m.at+1:], isRecovery) >= 0
		return m.traceback.isUncaught || !isHandled && (isFatal || m.role != exception && m.following <= slack), false
	case m.role == boxed, m.role == boilerplate: // mpirun has statuses of its own
		return isLast, true
	case s.isSecondary && isLast: // Lightning then kills itself
		return true, true
	case isFatal && status == 1:
		return true, isLast || !m.hasProgress && (m.traceback.isUncaught || !w.isScript && w.following == 0)
	case isFatal && !m.hasProgress && (status == 128+sigAbrt || m.traceback.isUncaught || exit.Signal == sigSegv && isLast && w.silence < pythonExit):
		return true, false
	case exit.Signal != 0 && exit.Signal != sigAbrt: // no program ends itself with these
		return false, false
	case slices.Contains(statuses, status), statuses == nil && status == 1:
		return m.following <= s.trailer+slack, isLast
	case statuses == nil:
		return isLast, true
	}
	// A script may turn any status into 1, and a program may print its exception and then choose a status.
	return isLast && (status == 1 || m.role == exception), false
}
