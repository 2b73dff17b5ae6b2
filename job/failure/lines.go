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
	ignored          // neither an error nor a sign that the program went on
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

// isNoise reports whether a line is neither an error nor a sign that the program went on.
func (l *line) isNoise() bool {
	return l.role != exception && (grammar().warning.MatchString(l.body) || grammar().aftermath.MatchString(l.body))
}

// repetitions counts lines by their letters.
type repetitions map[string]int

// add reports whether lines like l recur, as those of a program that makes progress do, unlike those of a long message.
func (r repetitions) add(l *line) bool {
	letters := patternOf(l.body)
	r[letters]++
	return r[letters] > 3 && strings.IndexAny(l.body, "|+") != 0 // not a table, as of nvidia-smi
}

// maxLineBytes bounds the part of a line that is examined.
const maxLineBytes = 1024

// grammar holds the expressions for the structure of output. They are compiled on first use, because most programs
// that link this package never analyze any.
var grammar = sync.OnceValue(func() (g struct {
	escape, label, exception, groupMember, errorType, disconnect, warning *regexp.Regexp
	frame, library, wrapper, stackHeader, stackFrame, stackPlace          *regexp.Regexp
	aftermath, stepExit, cancellation, launcher, boilerplate              *regexp.Regexp
	errorReport, consequence, hint, measure                               *regexp.Regexp
}) {
	g.escape = regexp.MustCompile(`\x1b(\[[0-?]*[ -/]*[@-~]|\][^\a\x1b]*(\a|\x1b\\)?|.)`)
	// The labels of srun, torchrun --tee, mpirun --tag-output, Ray, vLLM and torch.distributed, and then vLLM's logger.
	g.label = regexp.MustCompile(`^((?: *\d+: )?(?:\[default\d+\]:)?(?:\[\d+,(\d+)\]<std(?:out|err)>: ?)?` +
		`(?:\((?:.{0,80}pid=\d|raylet|autoscaler)[^()]*\) ?)*(?:\[rank(\d+)\]: ?)?)` +
		`(?:ERROR [\d :-]+\[\S+:\d+\] ?)?`)
	g.frame = regexp.MustCompile(`^[ |]+File "(.+)", line (\d+)(?:, in (.+))?$|^│ (\S+):(\d+) (?:in )?(\S*)`)
	g.library = regexp.MustCompile(`/(site|dist)-packages/|/lib(64)?/python\d|^<|/bin/[^/.]+$|\.(pyx|pxi)$`)
	g.exception = regexp.MustCompile(`^(([\w<>]+\.)*_?[A-Z]\w*(\(\w+\))?(:.*)?$|\w+(\.\w+)+:)`)
	g.errorType = regexp.MustCompile(`^[\w.<>]*(Error|Exception|\.[A-Z]\w*|[a-z][A-Z]\w*)(\(\w+\))?(:|$)`)
	// An exception by which a parent reports the failure of a child.
	g.wrapper = regexp.MustCompile(`^[\w.]*(CalledProcess|ChildFailed|ProcessRaised|ProcessExited|BrokenProcessPool|RayTask|ExceptionGroup|EOFError$)|` +
		`: Caught \w+ in |(?i:\b((sub)?process|worker|child|actor|engine|trial|job)e?s?\b[^.]{0,60}\b(died|exited|killed|crashed|failed|terminated|did not complete))`)
	g.groupMember = regexp.MustCompile(`^ +\| ((\w+\.)*_?[A-Z]\w*(:.*)?)$`) // of an ExceptionGroup
	g.disconnect = regexp.MustCompile(`^(Connection(Reset|Aborted)|BrokenPipe|EOF)Error\b`)
	g.warning = regexp.MustCompile(`(?i:\bwarn(ing)?\b)|[a-z]Warning: |^\[?W\d* ?\d{2}`)
	// What libraries, launchers and Muster print after an error.
	g.aftermath = regexp.MustCompile(`^(wandb:|srun: |slurmstepd: |\[[\w.-]+:\d+\] |\*\*\* |[-=*]{10,}$|Exception raised from |` +
		`CUDA kernel errors might|For debugging consider|Compile with .TORCH_USE|Search for .cuda|Last error:|terminate called |` +
		`Set the environment variable HYDRA|full_key: |For simplicity, JAX|I\d{4} |"""$|Process \S+:$|\[[\d:T.-]+\] error: )`)
	// The indented lines after a header are a stack. Elsewhere, a frame has an address or the shape "at f (file:1)". A
	// place on a line of its own belongs to the function on the line before.
	g.stackHeader = regexp.MustCompile(`(?i)^\W*((stack ?|back|stack back|stack trace)?trace(back)?|call stack|stack)( for this error| \(most recent call \w+\))?:$|` +
		`^goroutine \d+ .*:$|^error: called from$|^Calls: .* -> |^(Current t|T)hread 0x.*:$|^Image +PC +Routine`)
	g.stackFrame = regexp.MustCompile(`^ +(at|from) \S.*(:\d+|\)$| line \d+)|^ +\.\.\. \d+ (more|common)|^ .* called at .* line \d+$|^ *(frame )?#\d+:? .*(0x[0-9a-f]{4}| at |\):)|` +
		`\[0x[0-9a-f]+\]$|^\S+ +[0-9A-F]{16} |^ +@ +0x[0-9a-f]+ |^ +\[\d+\] [^\d" -]|^ *\w+ at \S+(:\d+( \[inlined\])?| \(unknown line\))$`)
	g.stackPlace = regexp.MustCompile(`^ +(@ .*|/\S+\.\w+):\d+( \+0x.*| fp=.*| \[inlined\])?$`)
	g.errorReport = regexp.MustCompile(`(?i:^\W*(error|fatal|panic|critical)\b|\b(error|fatal|panic|exception)( \w+)? ?[:!\[#]|: (error|fatal)\b|\[(error|fatal|critical)\])|` +
		`\b(ERROR|FATAL|CRITICAL|SEVERE)\b|\w(Error|Exception)(:|$|\)$| \[)|^Exception in | panicked at |^F\d{4} |^\[E::|^terminate called after`)
	g.measure = regexp.MustCompile(`(?i)\berrors?( rate| norm| estimate|\W*[ :=]-?\d+\.\d)|\b(0|no|without) (error|fail)|\b(errors|failed|failures)\W+0\b`)
	// What a script, a shell, make or a runtime says when a command has failed.
	g.consequence = regexp.MustCompile(`(?i)^(\S+ ){0,3}failed[.!]?$|\bfailed (with (exit|status|code)|at line|on line|\(exit)|\bexit(ed with|\s+(code|status))|non-zero exit|` +
		`\*\*\* .*(Error \d+|signal \*\*\*|message \*\*\*)$|(^|: +\d+ )(Aborted|Killed|Segmentation fault)\b|MPI_Abort|^\W*(error )?stop( \d+)?$|error termination|` +
		`(execution|compilation) (halted|terminated|aborted|failed)|^\W*(aborting|exiting|stopping)\W*$|exiting (because|now|due)|\d+ errors? generated|errors occurred|` +
		`^error in rule |did not complete successfully|^\[\S+:\d+\] (Signal|Failing)`)
	g.hint = regexp.MustCompile(`(?i)%\||^\++ |^\W*(note|hint|tip|help|wandb):|^(see|try|please|for more|for debugging|set the env|for simplicity)\b|^make\S*: (enter|leav)|^[EI]\d{4} |^\S+ \S+: [EIW] `)
	// What srun, Muster and torchrun say about the end of a task, which the answer has in its own words.
	g.launcher = regexp.MustCompile(`^srun: (error: \S+: tasks? [\d,-]+: |error: rank \d+: process aborted|Terminating |Job step aborted|Force Term)|error: \*\*\* (JOB|STEP) .* CANCELLED AT |` +
		`^  (time|host|rank|exitcode|error_file|traceback) *: |^(\[\d+\]:|Failures:|Root Cause \(first.*|  <NO_OTHER_FAILURES>|\S+\.py FAILED|\S+\.ChildFailedError:)$|Sending process \d+ closing signal`)
	g.boilerplate = regexp.MustCompile(`^(MPI_ABORT was invoked|Primary job +terminated|\w+(\.\w+)? (detected that one or more|noticed that process|has exited due to))`)
	g.stepExit = regexp.MustCompile(`^srun: error: (\S+: tasks? [\d,-]+: |task \d+ launch failed)`)
	g.cancellation = regexp.MustCompile(`error: \*\*\* (JOB|STEP) .* CANCELLED AT `)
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
	structure := structure{parsers: map[string]*tracebackParser{}}
	for raw := range strings.Lines(text) {
		if l, ok := newLine(raw); ok {
			l.number = first + len(lines)
			l.role = structure.next(&l)
			if n := len(lines); l.role == frame && n > 0 && lines[n-1].role <= indented && grammar().stackPlace.MatchString(l.body) &&
				!grammar().errorReport.MatchString(lines[n-1].body) {
				lines[n-1].role = frame
			}
			lines = append(lines, l)
		}
	}
	return lines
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
	box       role // of the lines up to the next rule; ordinary outside a message of Open MPI
	isInStack bool
	parsers   map[string]*tracebackParser // by label
}

func (s *structure) next(l *line) role {
	if len(l.body) == openMPIRule && strings.Trim(l.body, "-") == "" {
		if s.box == ordinary {
			s.box = boxed
		} else {
			s.box = ordinary
		}
		return boxed
	}
	if s.parsers[l.label] == nil {
		s.parsers[l.label] = new(tracebackParser)
	}
	switch role := s.parsers[l.label].next(l); {
	case role != ordinary:
		s.box = ordinary // in case the rule was the program's own
		return role
	case s.isFrame(l):
		return frame
	case s.box != ordinary:
		if grammar().boilerplate.MatchString(l.body) {
			s.box = boilerplate
		}
		return s.box
	case l.isIndented():
		return indented
	}
	return ordinary
}

// isFrame reports whether a line belongs to a stack that is not a Python traceback.
func (s *structure) isFrame(l *line) bool {
	g := grammar()
	if g.stackHeader.MatchString(l.body) {
		s.isInStack = true
		return true
	}
	// The number of a frame may look like srun's label.
	s.isInStack = s.isInStack && (l.body[0] == ' ' || strings.HasPrefix(l.text, "  ")) && !g.errorReport.MatchString(l.body)
	return s.isInStack || g.stackFrame.MatchString(l.body) || g.stackPlace.MatchString(l.body)
}

// lastIndex returns the index of the last line that matches, or -1.
func lastIndex(lines []line, match func(body string) bool) int {
	for i := len(lines) - 1; i >= 0; i-- {
		if match(lines[i].body) {
			return i
		}
	}
	return -1
}
