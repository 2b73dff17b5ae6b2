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

// Analyzer matches output against signatures. It is not safe for concurrent use.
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
	staleStream  = 5 * time.Second
	// longSilence is the time after an error from which it is doubtful that the exit is its result. A shell, which has
	// nothing to clean up, exits within shellExit of an error of its own.
	longSilence = 3 * time.Second
	shellExit   = 200 * time.Millisecond
	// stopSlack allows for the coarse clock of file times.
	stopSlack = 10 * time.Millisecond

	// A script may print a few lines after a command has failed, and more are plausible after a traceback.
	maxAfterError     = 2
	maxAfterTraceback = 8
	// maxScannedLines bounds the lines that are compared with the signatures, per stream and rank.
	maxScannedLines = 60
)

// Analyze returns what the output of a process says about its failure.
func (a *Analyzer) Analyze(p *Process) job.Finding {
	var streams []window
	var report *launcherReport
	for i := range p.Streams {
		w := newWindow(p, &p.Streams[i])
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
	if report != nil {
		return a.explainReport(report, streams).Bounded()
	}
	finding := a.scanAll(streams, p.Exit)
	finding.IsShared = p.IsShared && finding.Signature != ""
	finding.IsLikely = finding.IsLikely || finding.IsShared
	return finding.Bounded()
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
	isShared   bool
}

func newWindow(p *Process, s *Stream) window {
	w := window{lines: splitLines(s), isShared: p.IsShared}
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
		if len(fallback.Excerpt) == 0 || w.following == 0 && streams[0].following > 1 {
			fallback.Excerpt = finding.Excerpt
		}
	}
	return fallback
}

// match is a line that has a signature.
type match struct {
	signature *Signature
	at        int // index of the line
	following int // later lines that suggest that the program went on
}

// scan looks for the error that ended a process.
func (a *Analyzer) scan(w window, exit Exit) job.Finding {
	status := job.ShellStatus(exit.Code, exit.Signal)
	m, unknown := a.lastError(w, status)
	isPassed := unknown != nil && m != nil && m.following > m.signature.trailer
	finding := job.Finding{Excerpt: excerpt(w.lines, len(w.lines)-1, job.MaxExcerptLines)}
	if unknown != nil && unknown.following <= maxAfterError {
		finding.Line = w.lines[unknown.at].body
	}
	if m == nil {
		return finding
	}
	isCause, isCertain := judge(m, w, exit)
	if !isCause || isPassed {
		finding.Earlier = m.signature.Name
		return finding
	}
	if earlier := a.exceptionBefore(w, m, status); earlier != nil && !exit.IsStopped {
		m = earlier
		isCertain = false
	}
	before := 3
	if w.lines[m.at].role == exception {
		before = job.MaxExcerptLines
	}
	message := w.lines[m.at].body
	isOld := w.silence > longSilence || w.silence > shellExit && status == 1 && grammar().shellError.MatchString(message)
	return job.Finding{
		Signature: m.signature.Name, IsSecondary: m.signature.isSecondary, IsLikely: !isCertain || isOld,
		IsDisconnect: grammar().disconnect.MatchString(message), Line: message, Excerpt: excerpt(w.lines, m.at, before),
	}
}

// lastError returns the last line with a signature, and the last one after it that only looks like an error. Either
// may be nil.
func (a *Analyzer) lastError(w window, status uint32) (known, unknown *match) {
	g := grammar()
	following := w.following
	continuations := 0
	scanned := 0
	for i := len(w.lines) - 1; i >= 0 && scanned < maxScannedLines; i-- {
		l := &w.lines[i]
		if l.role == ignored || l.role == frame {
			continue
		}
		scanned++
		if l.role != exception && g.warning.MatchString(l.body) {
			continuations = 0
			continue
		}
		switch s := a.signatureOf(l, status); {
		case s != nil && s.isSecondary && w.isShared: // probably another task's
		case s != nil && s.signal == sigAbrt && known == nil: // the shell's report, which follows the reason
			known = &match{s, i, following}
		case s != nil && (known == nil || following-known.following <= s.trailer):
			return &match{s, i, following}, unknown
		case s != nil:
			return known, unknown
		case l.role == indented:
			continuations++
			continue
		case l.role == boxed || g.aftermath.MatchString(l.body):
		default:
			if unknown == nil && known == nil && g.errorLike.MatchString(l.body) && !g.failedCommand.MatchString(l.body) {
				unknown = &match{at: i, following: following}
			}
			following += 1 + continuations
		}
		continuations = 0
	}
	return known, unknown
}

// signatureOf returns the signature of a line, or nil.
func (a *Analyzer) signatureOf(l *line, status uint32) *Signature {
	if l.role != exception && isRecovery(l.body) {
		return nil
	}
	for i := range a.signatures {
		s := &a.signatures[i]
		switch {
		case s.Name == PythonException && l.role == exception:
			return s
		case a.patterns[i] == nil, s.needsStatus && !slices.Contains(s.statuses, status):
		case a.patterns[i].MatchString(l.body):
			return s
		}
	}
	return nil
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
	if w.lines[m.at].role == exception {
		statuses = []uint32{1}
		slack = maxAfterTraceback
	}
	isLast := m.following <= s.trailer
	switch {
	case exit.IsStopped:
		// An MPI abort kills every rank, including the one that caused it. A process cannot react to SIGKILL,
		// so its error message preceded the signal.
		isAbort := s.Name == mpiAbort || s.Name == mpiError && exit.Signal == sigKill
		return isLast && (!w.isReaction || isAbort), true
	case w.lines[m.at].role == boxed: // mpirun has statuses of its own
		return isLast, true
	case exit.Signal != 0 && exit.Signal != sigAbrt: // no program ends itself with these
		return false, false
	case slices.Contains(statuses, status), statuses == nil && status == 1:
		return m.following <= s.trailer+slack, isLast
	case statuses == nil:
		return isLast, true
	}
	// A script may turn any status into 1, and a program may print its exception and then choose a status.
	return isLast && (status == 1 || w.lines[m.at].role == exception), false
}

// exceptionBefore returns a Python exception just before the error m of a command with the same status. That command
// is then cleaning up, or misses the results.
func (a *Analyzer) exceptionBefore(w window, m *match, status uint32) *match {
	if status != 1 || w.lines[m.at].role == exception {
		return nil
	}
	for i := m.at - 1; i >= max(m.at-1-maxAfterError, 0); i-- {
		if w.lines[i].role != exception {
			continue
		}
		if s := a.signatureOf(&w.lines[i], status); s.Name != m.signature.Name && slices.Equal(m.signature.statuses, errnoStatuses) {
			return &match{signature: s, at: i}
		}
	}
	return nil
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
	for i := at + 1; i < min(at+1+after, len(lines)); i++ {
		if isShown(&lines[i]) {
			shown = append(shown, lines[i].text)
		}
	}
	return shown
}
