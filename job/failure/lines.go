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
	ordinary  role = iota
	indented       // continues the line before it
	exception      // the last line of a Python traceback
	frame          // any other line of a traceback
	boxed          // part of a message of Open MPI, between two rules
	ignored        // neither an error nor a sign that the program went on
)

// noRank is the rank of a line without a label.
const noRank = -1

// line is a line of output as a terminal would show it.
type line struct {
	text string
	body string // text without the labels of launchers
	rank int
	role role
}

// maxLineBytes bounds the part of a line that is examined.
const maxLineBytes = 1024

// grammar holds the expressions for the structure of output. They are compiled on first use, because most programs
// that link this package never analyze any.
var grammar = sync.OnceValue(func() (g struct {
	escape, label, exception, groupMember, syntaxError, disconnect, warning *regexp.Regexp
	aftermath, errorLike, shellError, failedCommand, stepExit, cancellation *regexp.Regexp
}) {
	g.escape = regexp.MustCompile(`\x1b(\[[0-?]*[ -/]*[@-~]|\][^\a\x1b]*(\a|\x1b\\)?|.)`)
	// The labels of torchrun --tee, mpirun --tag-output, and torch.distributed.
	g.label = regexp.MustCompile(`^(?:\[default\d+\]:)?(?:\[\d+,(\d+)\]<std(?:out|err)>: ?)?(?:\[rank(\d+)\]: ?)?`)
	g.exception = regexp.MustCompile(`^((\w+\.)*_?[A-Z]\w*(:.*)?$|\w+(\.\w+)+:)`)
	g.groupMember = regexp.MustCompile(`^ +\| ((\w+\.)*_?[A-Z]\w*(:.*)?)$`) // of an ExceptionGroup
	g.disconnect = regexp.MustCompile(`^(Connection(Reset|Aborted)|BrokenPipe|EOF)Error\b`)
	g.shellError = regexp.MustCompile(`^\S+: (line )?\d+: `)
	g.syntaxError = regexp.MustCompile(`^(Syntax|Indentation|Tab)Error: `)
	g.warning = regexp.MustCompile(`(?i:\bwarn(ing)?\b)|[a-z]Warning: |^\[?W\d* ?\d{2}`)
	// What libraries, launchers and Muster print after an error.
	g.aftermath = regexp.MustCompile(`^(wandb:|srun: |slurmstepd: |\[[\w.-]+:\d+\] |\*\*\* |[-=*]{10,}$|Exception raised from |` +
		`CUDA kernel errors might|For debugging consider|Compile with .TORCH_USE|Search for .cuda|Last error:|terminate called |` +
		`Set the environment variable HYDRA|\[[\d:T.-]+\] error: )`)
	g.errorLike = regexp.MustCompile(`(?i:^(\S+: )?(error|fatal|panic)\b)|^[\w.]*(Error|Exception)\b.*:|\b(ERROR|FATAL|CRITICAL)\b`)
	// A script's or make's own comment on a command that has failed.
	g.failedCommand = regexp.MustCompile(`(?i)\bfailed[.!]?$|\bfailed (with|at|on line|\(exit)|\bexit(ed with|\s+(code|status))|\] Error \d+$`)
	g.stepExit = regexp.MustCompile(`^srun: error: (\S+: tasks? [\d,-]+: |task \d+ launch failed)`)
	g.cancellation = regexp.MustCompile(`error: \*\*\* (JOB|STEP) .* CANCELLED AT `)
	return g
})

const (
	tracebackHeader = "Traceback (most recent call last)"
	// openMPIRule is the length of the lines of dashes around a message of Open MPI.
	openMPIRule = 74
)

// splitLines returns the lines of a stream that are not blank.
func splitLines(s *Stream) []line {
	text := string(s.Tail)
	if s.IsPartial {
		if _, rest, ok := strings.Cut(text, "\n"); ok && rest != "" {
			text = rest
		}
	}
	var lines []line
	var structure structure
	for raw := range strings.Lines(text) {
		if l, ok := newLine(raw); ok {
			l.role = structure.next(&l)
			lines = append(lines, l)
		}
	}
	return lines
}

// newLine returns false for a line that is blank or binary.
func newLine(raw string) (line, bool) {
	raw = strings.TrimRight(raw, "\r\n")
	raw = raw[strings.LastIndexByte(raw, '\r')+1:] // the last state of a progress bar
	raw = raw[:min(len(raw), maxLineBytes)]
	if strings.Contains(raw, "\x1b") {
		raw = grammar().escape.ReplaceAllString(raw, "")
	}
	l := line{text: strings.TrimRight(english.Printable(raw), " "), rank: noRank}
	l.body = l.text
	if strings.HasPrefix(l.text, "[") {
		label := grammar().label.FindStringSubmatch(l.text)
		l.body = l.text[len(label[0]):]
		for _, digits := range label[1:] {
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
	isBoxed    bool
	tracebacks map[int]*tracebacks // by rank
}

type tracebacks struct {
	open       int
	isHarmless bool // the next to end belongs to a thread or a destructor, so the program continues
}

func (s *structure) next(l *line) role {
	if len(l.body) == openMPIRule && strings.Trim(l.body, "-") == "" {
		s.isBoxed = !s.isBoxed
		return boxed
	}
	if s.tracebacks[l.rank] == nil {
		if s.tracebacks == nil {
			s.tracebacks = map[int]*tracebacks{}
		}
		s.tracebacks[l.rank] = new(tracebacks)
	}
	t := s.tracebacks[l.rank]
	isIndented := l.body[0] == ' ' && !strings.Contains(l.body, "%|") // not a progress bar
	switch {
	case strings.HasPrefix(l.body, "frame #"):
		return ignored
	case strings.HasPrefix(l.body, "Exception ignored "), strings.HasPrefix(l.body, "Exception in thread Thread-"):
		t.isHarmless = true
		return ignored
	case strings.Contains(l.body, tracebackHeader):
		t.open++
		s.isBoxed = false // in case the rule was the program's own
		return frame
	case t.open > 0 && isIndented && grammar().groupMember.MatchString(l.body):
		t.open--
		l.body = strings.TrimLeft(l.body, " |")
		return exception
	case t.open > 0 && isIndented:
		return frame
	case t.open > 0 && grammar().exception.MatchString(l.body):
		t.open--
		if t.isHarmless {
			t.isHarmless = false
			return ignored
		}
		return exception
	case s.isBoxed:
		return boxed
	case isIndented:
		return indented
	case grammar().syntaxError.MatchString(l.body): // has no header
		return exception
	}
	return ordinary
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
