package failure

import (
	"regexp"
	"strconv"
	"strings"
	"sync"
	"unicode/utf8"

	"muster/internal/english"
)

// role is the part that a line plays in the output.
type role uint8

const (
	ordinary    role = iota
	indented         // continues the line before it
	exception        // the last line of a Python traceback
	detail           // continues the message of an exception
	userFrame        // the line of a Python traceback that names a place in the user's code
	frame            // any other line of a stack, in any language
	boxed            // part of a message of Open MPI, between two rules
	boilerplate      // part of such a message that only says how a rank has ended
	harmless         // announces or ends a traceback that does not end the program
)

// noRank is the rank of a line without a label.
const noRank = -1

// line is a line of output as a terminal would show it.
type line struct {
	text      string
	body      string // text without the labels of launchers
	label     string // identifies the process that wrote it; may be ""
	rank      int
	number    int // increases through all streams of a process
	role      role
	traceback traceback // of an exception
}

func (l *line) isIndented() bool {
	isInBox := strings.HasPrefix(l.body, "│") || strings.HasPrefix(l.body, "╰") // of rich's tracebacks
	return isInBox || l.body[0] == ' ' && !strings.Contains(l.body, "%|")       // not a progress bar
}

// maxLineBytes bounds the part of a line that is kept, and maxWordingBytes the part whose shape and wording are examined.
const maxLineBytes, maxWordingBytes = 1024, 240

// grammar holds the expressions for the structure of output. They are compiled on first use, because most programs
// that link this package never analyze any.
var grammar = sync.OnceValue(func() (g struct {
	escape, label, exception, groupMember, errorType, disconnect, probe, warning *regexp.Regexp
	frame, library, wrapper, stackHeader, stackFrame, stackPlace, place          *regexp.Regexp
	stepExit, launcher, boilerplate                                              *regexp.Regexp
	errorReport, consequence, recovery, hint, measure, lookAbove, waiting        *regexp.Regexp
}) {
	g.escape = regexp.MustCompile(`\x1b(\[[0-?]*[ -/]*[@-~]|\][^\a\x1b]*(\a|\x1b\\)?|.)`)
	// The labels of srun, torchrun --tee, mpirun --tag-output, Ray, vLLM and torch.distributed, and then vLLM's logger.
	g.label = regexp.MustCompile(`^((?: *\d+: )?(?:\[default\d+\]:)?(?:\[\d+,(\d+)\]<std(?:out|err)>: ?)?` +
		`(?:\((?:.{0,80}pid=\d|raylet|autoscaler)[^()]*\) ?)*(?:\[rank(\d+)\]: ?)?)` +
		`(?:ERROR [\d :-]+\[\S+:\d+\] ?)?`)
	g.frame = regexp.MustCompile(`^[ |]+File "(.+)", line (\d+)(?:, in (.+))?$|^│ (\S+):(\d+) (?:in )?(\S*)`)
	g.library = regexp.MustCompile(`/(site|dist)-packages/|/lib(64)?/python\d|^<|/bin/[^/.]+$|\.(pyx|pxi)$|` +
		`node:|/rustc/|/src/runtime/|java\.base/|@ (Base|Core|\./)|/libgfortran/|/sysdeps/|\.(cpp|h):\d+.*\.so\)`)
	g.place = regexp.MustCompile(`\w\.\w+:\d+`)
	g.exception = regexp.MustCompile(`^(([\w<>]+\.)*_?[A-Z]\w*(\(\w+\))?(:.*)?$|\w+(\.\w+)+:)`)
	g.errorType = regexp.MustCompile(`^[\w.<>]*(Error|Exception|\.[A-Z]\w*|[a-z][A-Z]\w*)(\(\w+\))?(:|$)`)
	// An exception by which a parent reports the failure of a child.
	g.wrapper = regexp.MustCompile(`^[\w.]*(CalledProcess|ChildFailed|ProcessRaised|ProcessExited|BrokenProcessPool|RayTask|ExceptionGroup|EOFError$)|` +
		`: Caught \w+ in |(?i:\b((sub)?process|worker|child|actor|engine|trial|job)e?s?\b[^.]{0,60}\b(died|exited|killed|crashed|failed|terminated|did not complete))`)
	g.groupMember = regexp.MustCompile(`^ +\| ((\w+\.)*_?[A-Z]\w*(:.*)?)$`) // of an ExceptionGroup
	g.disconnect = regexp.MustCompile(`^(Connection(Reset|Aborted)|BrokenPipe|EOF)Error\b`)
	g.recovery = regexp.MustCompile(`(?i)retrying|will retry|ignoring|ignored|skipping|falling back|recovered|continuing`)
	g.probe = regexp.MustCompile(`^(Import|ModuleNotFound|FileNotFound|Key|Attribute)Error\b`) // often caught to take another way
	g.warning = regexp.MustCompile(`(?i:\bwarn(ing)?\b)|[a-z]Warning: |^\[?W\d* ?\d{2}`)
	// The indented lines after a header are a stack. Elsewhere, a frame has an address or the shape "at f (file:1)". A
	// place on a line of its own belongs to the function on the line before.
	g.stackHeader = regexp.MustCompile(`(?i)^(error termination. |\W*)((stack ?|back|stack back|stack trace)?trace(back)?|call stack|stack)( for this error| \(most recent call \w+\))?:$|` +
		`^goroutine \d+ .*:$|^error: called from$|^Calls: .* -> |^(Current t|T)hread 0x.*:$|^Image +PC +Routine`)
	g.stackFrame = regexp.MustCompile(`^ +at (new |async )?\S+(( \[as \S+)? ?\(.*\)( in \S+:line \d+| ~?\[.*\])?|:\d+)( \{)?$|^ +from \S+:\d+:in |^ +\.\.\. \d+ (more|common)|` +
		`^ .* called at .* line \d+$|^ *(frame )?#\d+:? .*(0x[0-9a-f]{2}| at \S+:\d|\d\):)|[\w)] ?\[0x[0-9a-f]{6,}\]$|^\S+ +[0-9A-F]{16} |^ +@ +0x[0-9a-f]+ |` +
		`^0x[0-9a-f]{6,} .*\]$|^\S+ at \S+(:\d+ \[inlined\]| \(unknown line\))$`)
	g.stackPlace = regexp.MustCompile(`^ +(@ .*|/\S+\.\w+):\d+( \+0x.*| fp=.*| \[inlined\])?$`)
	g.errorReport = regexp.MustCompile(`(?i:^\W*(error|fatal|panic|critical)\b|\b(error|fatal|panic|exception)( \w+)? ?[:!\[#]|: (error|fatal)\b|\[(error|fatal|critical)\])|` +
		`\b(ERROR|FATAL|CRITICAL|SEVERE)\b|\w(Error|Exception)(:|$|\)$| \[)|^Exception in | panicked at |^F\d{4} |^\[E::|^terminate called after`)
	g.measure = regexp.MustCompile(`(?i)\berrors?( rate| norm| estimate|\W*[ :=]-?\d+\.\d)|\b(0|no|without) (error|fail)|\b(errors|failed|failures)\W+0\b|error handl|standard error|std\.? error`)
	// What a script, a shell, make or a runtime says when a command has failed.
	g.consequence = regexp.MustCompile(`(?i)^(\S+ ){0,3}failed[.!]?$|\bfailed (with (exit|status|code)|at line|on line|\(exit)|\bexit(ed with|\s+(code|status))|non-zero exit|` +
		`\*\*\* .*Error \d+$|MPI_Abort|^\W*(error )?stop( \d+)?$|error termination|` +
		`(execution|compilation) (halted|terminated|aborted|failed)|^\W*(aborting|exiting|stopping)\W*$|exiting (because|now|due)|\d+ errors? generated|errors occurred|is not recoverable|` +
		`^error in rule |did not complete successfully|^\[\S+:\d+\] (Signal|Failing)`)
	g.lookAbove = regexp.MustCompile(`(?i)\b(previous|earlier|preceding|above) (error|failure|message)|\b(errors?|see|messages?) above\b`)
	g.waiting = regexp.MustCompile(`(?i)\bwaiting\b|\bnot (yet )?(ready|up|available)\b`)
	g.hint = regexp.MustCompile(`(?i)%\||^\++ |^\W*(note|hint|tip|help|wandb):|^srun: [^ef]|^(cuda kernel errors|compile with|search for|exception raised from|see|try|please (check|see|report|refer)|for more|for debugging|set the env|for simplicity)\b|^make\S*: (enter|leav)|^[EI]\d{4} |^\S+ \S+: [EIW] `)
	// What srun, Muster and torchrun say about the end of a task, a short share or idle GPUs, which the answer has in its own words.
	g.launcher = regexp.MustCompile(`^srun: (error: \S+: tasks? [\d,-]+: |error: rank \d+: process aborted|Terminating |Job step aborted|Force Term)|error: \*\*\* (JOB|STEP) .* CANCELLED AT |` +
		`^(slurmstepd|srun|salloc): Job \S+ (got only|has not used) |` +
		`^  (time|host|rank|exitcode|error_file|traceback) *: |^(\[\d+\]:|Failures:|Root Cause \(first.*|  <NO_OTHER_FAILURES>|\S+\.py FAILED|\S+\.ChildFailedError:)$|Sending process \d+ closing signal|\] (\*\*\* (Process received signal|End of error message) |Signal code:  \(-)`)
	g.boilerplate = regexp.MustCompile(`^(MPI_ABORT was invoked|Primary job +terminated|\w+(\.\w+)? (detected that one or more|noticed that process|has exited due to))`)
	g.stepExit = regexp.MustCompile(`^srun: error: (\S+: tasks? [\d,-]+: |task \d+ launch failed)`)
	return g
})

// openMPIRule is the length of the lines of dashes around a message of Open MPI.
const openMPIRule = 74

// splitLines returns the lines of a stream that are not blank, numbered from first.
func splitLines(s *Stream, first int) []line {
	text := string(s.Tail)
	if s.IsPartial {
		if _, rest, ok := strings.Cut(text, "\n"); ok && rest != "" {
			text = rest
		}
	}
	var lines []line
	owner := 0 // the last line that is no frame
	structure := structure{parsers: map[string]*tracebackParser{}}
	for raw := range strings.Lines(text) {
		if l, ok := newLine(raw); ok {
			l.number = first + len(lines)
			l.role = structure.next(&l)
			if l.role == frame && len(lines) > 0 {
				noteFrame(&l, &lines[len(lines)-1], &lines[owner])
			} else if l.role != userFrame {
				owner = len(lines)
			}
			lines = append(lines, l)
		}
	}
	return lines
}

// noteFrame joins a place to the function on the previous line, and keeps the first in the user's code with the stack's owner.
func noteFrame(l, previous, owner *line) {
	g := grammar()
	if previous.role <= indented && g.stackPlace.MatchString(l.body) && !g.errorReport.MatchString(previous.body) {
		previous.role = frame
	}
	if owner.role <= indented && owner.traceback.source == nil && g.place.MatchString(l.body) && !g.library.MatchString(l.body) {
		owner.traceback.source = []string{l.text}
	}
}

// newLine returns false for a line that is blank or binary.
func newLine(raw string) (line, bool) {
	raw = strings.TrimRight(raw, "\r\n")
	raw = raw[strings.LastIndexByte(raw, '\r')+1:] // the last state of a progress bar
	if _, bar, ok := strings.Cut(raw, "%|"); ok {  // tqdm ends no line, so a message may follow the bar
		if _, rest, _ := strings.Cut(bar, "]"); strings.TrimSpace(rest) != "" {
			raw = rest
		}
	}
	raw = english.Abridge(raw, maxLineBytes)
	if strings.Contains(raw, "\x1b") {
		raw = grammar().escape.ReplaceAllString(raw, "")
	}
	l := line{text: strings.TrimRight(english.Printable(raw), " "), rank: noRank}
	l.body = l.text
	if strings.IndexAny(strings.TrimLeft(l.text, " "), "[(E0123456789") == 0 {
		label := grammar().label.FindStringSubmatch(l.text)
		l.body = l.text[len(label[0]):]
		l.label = strings.TrimSpace(label[1])
		for _, digits := range label[2:] {
			if rank, err := strconv.ParseInt(digits, 10, 32); err == nil {
				l.rank = int(rank)
			}
		}
	}
	isBinary := strings.Count(l.text, string(utf8.RuneError)) > max(len(raw)/8, 1)
	return l, l.body != "" && !isBinary
}

// structure follows the messages that span several lines. Those of different ranks may be interleaved.
type structure struct {
	isBoxed, isBoilerplate, isInStack bool
	parsers                           map[string]*tracebackParser // by label
}

func (s *structure) next(l *line) role {
	if len(l.body) == openMPIRule && strings.Trim(l.body, "-") == "" {
		s.isBoxed, s.isBoilerplate = !s.isBoxed, false
		return boxed
	}
	if s.parsers[l.label] == nil {
		s.parsers[l.label] = new(tracebackParser)
	}
	switch role := s.parsers[l.label].next(l); {
	case role != ordinary:
		s.isBoxed = false // in case the rule was the program's own
		return role
	case s.isFrame(l):
		return frame
	case s.isBoxed && (s.isBoilerplate || grammar().boilerplate.MatchString(l.body)):
		s.isBoilerplate = true
		return boilerplate
	case s.isBoxed:
		return boxed
	case l.isIndented():
		return indented
	}
	return ordinary
}

// isFrame reports whether a line belongs to a stack that is not a Python traceback.
func (s *structure) isFrame(l *line) bool {
	g := grammar()
	body := english.Abridge(l.body, maxWordingBytes)
	isIndented := body[0] == ' ' || strings.HasPrefix(l.text, "  ") // the number of a frame may look like srun's label
	// The plain comparisons only spare most lines the expressions, which are slow.
	isHeader := (strings.HasSuffix(body, ":") || strings.IndexAny(body, "CIe") == 0) && g.stackHeader.MatchString(body)
	mayBeFrame := len(body) > 8 && (isIndented || strings.ContainsAny(body, "#@") || strings.Contains(body, "0x") || strings.Contains(body, " 0000") || strings.Contains(body, " at "))
	isFrame := s.isInStack && isIndented || mayBeFrame && (g.stackFrame.MatchString(body) || g.stackPlace.MatchString(body))
	isFrame = isFrame && (strings.HasPrefix(body, "frame #") || !g.errorReport.MatchString(body))
	s.isInStack = isHeader || s.isInStack && isFrame
	return isHeader || isFrame
}

// lastIndex returns the index of the last line whose body matches, or -1.
func lastIndex(lines []line, match func(body string) bool) int {
	return lastOf(lines, func(l line) bool { return match(l.body) })
}
