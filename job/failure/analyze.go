package failure

import (
	"bytes"
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"muster/job"
)

// Process is a task or a batch script that has ended.
type Process struct {
	Exit
	IsScript bool
	// IsShared is set if other processes have written to the same streams.
	IsShared bool
	Streams  []Stream // standard error first
}

// Exit is how a process ended.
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

var builtinAnalyzer = sync.OnceValue(func() *Analyzer {
	a, _ := NewAnalyzer(nil) // only a site's pattern can be invalid
	return a
})

const (
	// A stream whose last write is older than that of the other by laggedStream was followed by further output, and
	// by staleStream by so much that its errors are past.
	laggedStream = 100 * time.Millisecond
	staleStream  = pythonExit
	// longSilence is the time after an error from which it is doubtful that the exit is its result. A shell, which has
	// nothing to clean up, exits within shellExit of an error of its own.
	// Python may take pythonExit to shut down its libraries.
	longSilence = 3 * time.Second
	pythonExit  = 30 * time.Second
	shellExit   = 200 * time.Millisecond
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

// Analyze returns what the output of a process says about its failure.
func (a *Analyzer) Analyze(p *Process) job.Finding {
	var streams []window
	var report *launcherReport
	for i := range p.Streams {
		w := newWindow(p, &p.Streams[i])
		if !p.IsScript { // srun writes to a task's file if that is the script's too
			w.lines = slices.DeleteFunc(w.lines, func(l line) bool { return strings.HasPrefix(l.body, "srun: ") })
		}
		stepExit := lastIndex(w.lines, isStepExit)
		if r := findReport(w, stepExit, p.IsScript); r != nil && report == nil && !a.hasErrorAfter(w, r.end) {
			report = r
			continue
		}
		w.lines = w.lines[stepExit+1:] // the step's own analysis covers the rest
		streams = append(streams, w)
		if stepExit >= 0 {
			break // the other stream has the step's output too, without a mark at its end
		}
	}
	var finding job.Finding
	if report != nil {
		finding = a.explainReport(report, streams)
	} else {
		finding = a.scanAll(streams, p.Exit)
	}
	finding.IsShared = p.IsShared && finding.Signature != ""
	return finding.Bounded()
}

// FinalException returns the Python exception with which the output of a batch script ends, although the script has not
// failed. It returns nil if there is none, or if the program has evidently handled it.
func FinalException(s Stream, hasExited bool) *job.Finding {
	if !bytes.Contains(s.Tail, []byte(`", line `)) && !bytes.Contains(s.Tail, []byte(tracebackHeader)) {
		return nil
	}
	a := builtinAnalyzer()
	p := &Process{Exit: Exit{IsStopped: true}, IsScript: true}
	w := newWindow(p, &s)
	m, _ := a.lastError(w, 1)
	if m == nil || !m.traceback.isOutermost {
		return nil
	}
	isHandled := m.hasProgress || m.traceback.isLogged() || isRecovery(m.traceback.introduction) || lastIndex(w.lines[m.at+1:], isRecovery) >= 0
	if isHandled && (!m.traceback.isUncaught || !hasExited) {
		return nil
	}
	o := a.findOrigin(w, m, 1)
	return new(o.finding(w).Bounded())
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

func newWindow(p *Process, s *Stream) window {
	w := window{lines: splitLines(s), isScript: p.IsScript}
	if !p.IsStopped {
		w.silence = s.Idle
	}
	if p.IsStopped && p.IsScript { // Muster has written to the stream, so its time says nothing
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

// scanAll returns the finding of the first stream that has an error, or else the end of the first that has any lines.
func (a *Analyzer) scanAll(streams []window, exit Exit) job.Finding {
	var fallback job.Finding
	for _, w := range streams {
		finding := a.scan(w, exit)
		if finding.Line != "" {
			return finding
		}
		fallback.Earlier = cmp.Or(fallback.Earlier, finding.Earlier)
		fallback.Before = cmp.Or(fallback.Before, finding.Before)
		if len(fallback.Excerpt) == 0 || w.following == 0 && streams[0].following > 1 {
			fallback.Excerpt = finding.Excerpt
		}
	}
	return fallback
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
func (a *Analyzer) scan(w window, exit Exit) job.Finding {
	status := job.ShellStatus(exit.Code, exit.Signal)
	m, unknown := a.lastError(w, status)
	if unknown != nil && (unknown.following > maxAfterError || exit.IsStopped || exit.Signal != 0 && exit.Signal != sigAbrt) {
		unknown = nil
	}
	finding := job.Finding{Excerpt: excerpt(w.lines, len(w.lines)-1, job.MaxExcerptLines)}
	if unknown != nil {
		finding.Signature = ProgramError
		finding.Line = unknown.message
		finding.IsLikely = unknown.following > 0 || w.silence > longSilence || m != nil
	}
	if n := len(w.lines); m == nil && n > 0 && !exit.IsStopped && strings.HasPrefix(w.lines[n-1].body, "srun: error: ") {
		// It may also be about a step that has run, whose own failure then counts.
		return job.Finding{Signature: stepRefused, IsWrapper: true, Line: w.lines[n-1].body, Excerpt: finding.Excerpt}
	}
	if m == nil {
		return finding
	}
	isCause, isCertain := judge(m, w, exit)
	isPassed := unknown != nil && m.following > m.signature.trailer && !(m.traceback.isOutermost && exit.Signal == sigAbrt)
	o := a.findOrigin(w, m, status)
	if !isCause || isPassed {
		finding.Earlier = o.signature.Name
		finding.Before = o.message
		return finding
	}
	patience := longSilence
	switch {
	case m.traceback.isOutermost && status == 1:
		patience = pythonExit
	case status == 1 && grammar().shellError.MatchString(m.body):
		patience = shellExit
	}
	finding = o.finding(w)
	if m.traceback.isLogged() && (m.following > 0 || isRecovery(m.traceback.introduction)) {
		isCertain = false
		if last := &w.lines[len(w.lines)-1]; last.role == ordinary {
			finding.After = cmp.Or(finding.After, last.body)
		}
	}
	finding.IsLikely = finding.IsLikely || !isCertain || o.role != exception && o.before != nil || w.silence > patience
	return finding
}

// lastError returns the last line with a specific signature, and the last one after it that only looks like an error.
// Either may be nil.
func (a *Analyzer) lastError(w window, status uint32) (known, unknown *match) {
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
			return m, unknown
		case isKnown:
			return known, unknown
		case l.role == indented:
			continuations++
			continue
		case l.role == boxed || g.aftermath.MatchString(l.body):
		default:
			if unknown == nil && known == nil {
				unknown = m
			}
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
	return known, unknown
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
		case s.Name == PythonException && l.role == exception:
			return m
		case a.patterns[i] == nil, s.needsStatus && !slices.Contains(s.statuses, status):
		case a.patterns[i].MatchString(text) && (s.Name != ProgramError || !grammar().failedCommand.MatchString(text)):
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
		// An MPI abort kills every rank, including the one that caused it. A process cannot react to SIGKILL,
		// so its error message preceded the signal.
		isAbort := s.Name == mpiAbort || s.Name == mpiError && exit.Signal == sigKill
		return isLast && (!w.isReaction || isAbort), true
	case m.role == boxed: // mpirun has statuses of its own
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

// excerpt returns the line at the given index with up to before lines that precede it, and a few that follow.
func excerpt(lines []line, at, before int) []string {
	const after = 3
	isShown := func(l *line) bool { return l.role != ignored && strings.Trim(l.body, " ^~-") != "" }
	var shown []string
	for i := at; i >= 0 && len(shown) <= before; i-- {
		if isShown(&lines[i]) {
			shown = append(shown, lines[i].text)
		}
	}
	slices.Reverse(shown)
	for i := at + 1; i < min(at+1+after, len(lines)) && lines[i].role != frame; i++ {
		if isShown(&lines[i]) {
			shown = append(shown, lines[i].text)
		}
	}
	return shown
}
