package failure

import (
	"regexp"
	"strconv"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"

	"muster/internal/english"
)

// role is the part that a line plays in the output.
type role uint8

const (
	ordinary  role = iota
	indented       // continues the line before it
	exception      // the last line of a Python traceback
	detail         // continues the message of an exception
	userFrame      // the line of a traceback that names a place in the user's code
	frame          // any other line of a traceback
	boxed          // part of a message of Open MPI, between two rules
	ignored        // neither an error nor a sign that the program went on
)

// noRank is the rank of a line without a label.
const noRank = -1

// line is a line of output as a terminal would show it.
type line struct {
	text      string
	body      string // text without the labels of launchers
	label     string // identifies the process that wrote it; may be ""
	rank      int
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
	letters := strings.Map(func(c rune) rune {
		if unicode.IsLetter(c) {
			return c
		}
		return -1
	}, l.body)
	r[letters]++
	return r[letters] > 3 && strings.IndexAny(l.body, "|+") != 0 // not a table, as of nvidia-smi
}

// maxLineBytes bounds the part of a line that is examined.
const maxLineBytes = 1024

// grammar holds the expressions for the structure of output. They are compiled on first use, because most programs
// that link this package never analyze any.
var grammar = sync.OnceValue(func() (g struct {
	escape, label, exception, groupMember, errorType, disconnect, warning *regexp.Regexp
	frame, library, wrapper, hydraError                                   *regexp.Regexp
	aftermath, shellError, failedCommand, stepExit, cancellation          *regexp.Regexp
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
	g.hydraError = regexp.MustCompile(`^(Error (in call|locating|instantiating|merging|parsing)|Could not |Cannot |In '|Primary config |You must specify|` +
		`Key '|Missing |Ambiguous |Multiple values|mismatched input|no viable alternative|extraneous input|missing \S+ at|LexerNoViable)`)
	g.groupMember = regexp.MustCompile(`^ +\| ((\w+\.)*_?[A-Z]\w*(:.*)?)$`) // of an ExceptionGroup
	g.disconnect = regexp.MustCompile(`^(Connection(Reset|Aborted)|BrokenPipe|EOF)Error\b`)
	g.shellError = regexp.MustCompile(`^\S+: (line )?\d+: `)
	g.warning = regexp.MustCompile(`(?i:\bwarn(ing)?\b)|[a-z]Warning: |^\[?W\d* ?\d{2}`)
	// What libraries, launchers and Muster print after an error.
	g.aftermath = regexp.MustCompile(`^(wandb:|srun: |slurmstepd: |\[[\w.-]+:\d+\] |\*\*\* |[-=*]{10,}$|Exception raised from |` +
		`CUDA kernel errors might|For debugging consider|Compile with .TORCH_USE|Search for .cuda|Last error:|terminate called |` +
		`Set the environment variable HYDRA|full_key: |For simplicity, JAX|I\d{4} |"""$|Process \S+:$|\[[\d:T.-]+\] error: )`)
	// A script's or make's own comment on a command that has failed.
	g.failedCommand = regexp.MustCompile(`(?i)\bfailed[.!]?$|\bfailed (with|at|on line|\(exit)|\bexit(ed with|\s+(code|status))|\] Error \d+$`)
	g.stepExit = regexp.MustCompile(`^srun: error: (\S+: tasks? [\d,-]+: |task \d+ launch failed)`)
	g.cancellation = regexp.MustCompile(`error: \*\*\* (JOB|STEP) .* CANCELLED AT `)
	return g
})

// openMPIRule is the length of the lines of dashes around a message of Open MPI.
const openMPIRule = 74

// splitLines returns the lines of a stream that are not blank.
func splitLines(s *Stream) []line {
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
			l.role = structure.next(&l)
			lines = append(lines, l)
		}
	}
	if footer := lastIndex(lines, func(body string) bool { return strings.Contains(body, "HYDRA_FULL_ERROR=1") }); footer >= 0 {
		markHydraError(lines[:footer])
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
	raw = raw[:min(len(raw), maxLineBytes)]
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
	isBoxed bool
	parsers map[string]*tracebackParser // by label
}

func (s *structure) next(l *line) role {
	if len(l.body) == openMPIRule && strings.Trim(l.body, "-") == "" {
		s.isBoxed = !s.isBoxed
		return boxed
	}
	if strings.HasPrefix(l.body, "frame #") {
		return ignored
	}
	if s.parsers[l.label] == nil {
		s.parsers[l.label] = new(tracebackParser)
	}
	switch role := s.parsers[l.label].next(l); {
	case role != ordinary:
		s.isBoxed = false // in case the rule was the program's own
		return role
	case s.isBoxed:
		return boxed
	case l.isIndented():
		return indented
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
