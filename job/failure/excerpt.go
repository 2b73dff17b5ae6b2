package failure

import (
	"fmt"
	"slices"
	"strings"
	"unicode"
)

// This file chooses the output to show. It knows no language: it folds away what cannot be a message, and judges the rest
// by its wording and position. A wrong judgment costs only the order, because the last lines are shown in any case.

// Bounds on the excerpt, in lines.
const (
	tailLines    = 20  // of each stream, which are always shown, unless they are folded
	messageLines = 6   // shown from the message on, however long ago that was
	contextLines = 2   // shown before the message
	maxEntries   = 150 // examined in each stream, after folding
)

// The most ordinary lines that may separate an error or a complaint from the end, and from the next one of the same failure.
const (
	errorReach     = 30
	complaintReach = 6
	errorGap       = 2
)

// tone is how much a line sounds like the reason for a failure.
type tone uint8

const (
	plain       tone = iota
	progress         // recurs with other numbers
	aside            // a progress bar, a hint, or a mere warning
	consequence      // says only that something has failed
	warning          // a complaint that the program has survived
	complaint        // has a word such as "cannot"
	errorReport      // calls itself an error
)

// complaintWords are matched against the lowercase words of a line, which have a space on either side.
var complaintWords = strings.Split("error|exception| fatal| panic| critical| fail| cannot | can t | can not | could not | couldn t | unable |"+
	" not found | no such | not exist| doesn t | invalid | illegal | denied | refused | missing | unknown | unrecogni| undefined | unexpected|"+
	" unsupported | not supported | not allowed | not permitted | not installed | not enough | insufficient | too many | too large | too small |"+
	" exceed| out of memory | out of range | out of bounds | no space | must | mismatch| incompatible | corrupt| truncated | bad | nan | diverg|"+
	" not converge| timed out | abort| died | killed | assertion | unbound | fault | violation | stopping ", "|")

func toneOf(l *line, text string) tone {
	g := grammar()
	words := " " + strings.Join(strings.FieldsFunc(strings.ToLower(text), func(r rune) bool { return !unicode.IsLetter(r) }), " ") + " "
	isComplaint := slices.ContainsFunc(complaintWords, func(word string) bool { return strings.Contains(words, word) }) && !g.measure.MatchString(text)
	report := g.errorReport.FindStringIndex(text)
	isWarning := l.role == ignored || isRecovery(text) || g.warning.MatchString(text[:append(report, len(text))[0]])
	switch {
	case g.consequence.MatchString(text):
		return consequence
	case l.role == exception && l.traceback.isOutermost && !l.traceback.isLogged():
		return errorReport
	case l.role == exception, isWarning && isComplaint:
		return warning
	case isWarning, l.role == frame, l.role == userFrame, g.hint.MatchString(text):
		return aside
	case report != nil && !g.measure.MatchString(text):
		return errorReport
	case isComplaint:
		return complaint
	}
	return plain
}

// entry is a line of the excerpt, which may stand for several of the output.
type entry struct {
	*line
	rest     string // the lines that it announces with a colon
	pattern  string // equal for lines that differ only in numbers
	similar  int    // the number of such lines that have been folded into it
	tone     tone
	isRecent bool // among the last tailLines
}

func (e *entry) indent() int { return len(e.body) - len(strings.TrimLeft(e.body, " ")) }

// fold returns the last lines of a stream without frames, the noise of launchers, rules and repetitions. Of the traceback
// of focus, which may be nil, it keeps the innermost frame in the user's code.
func fold(lines []line, focus *line) []entry {
	var entries []entry // the latest first
	wantsFrame := false
	for i := len(lines) - 1; i >= 0 && len(entries) < maxEntries; i-- {
		l := &lines[i]
		e := entry{line: l, pattern: patternOf(l.body), isRecent: len(lines)-i <= tailLines}
		n := len(entries)
		switch {
		case focus != nil && l.number == focus.number:
			wantsFrame = focus.traceback.location != ""
		case wantsFrame && l.role == userFrame && l.label == focus.label:
			wantsFrame = false
			if source := &lines[i+1]; source.role == frame && source.label == l.label && strings.HasPrefix(source.body, "    ") {
				entries = append(entries, entry{line: source})
			}
		case l.role == frame, l.role == userFrame, l.role == boilerplate, grammar().launcher.MatchString(l.body),
			!strings.ContainsFunc(l.body, func(r rune) bool { return unicode.IsLetter(r) || unicode.IsDigit(r) }):
			continue
		case n == 0 || focus != nil && entries[n-1].number == focus.number:
		case entries[n-1].body == l.body && entries[n-1].similar == 0:
			continue
		case n > 1 && entries[n-1].pattern == e.pattern && entries[n-2].pattern == e.pattern: // keep the last two, and count the rest
			entries[n-1].similar++
			continue
		case announces(l, &entries[n-1]):
			e.rest = " " + strings.TrimSpace(entries[n-1].body) + entries[n-1].rest
			e.isRecent = entries[n-1].isRecent
			entries = entries[:n-1]
		}
		entries = append(entries, e)
	}
	slices.Reverse(entries)
	setTones(entries)
	return entries
}

// announces reports whether a line ends in a colon, and next is what it introduces.
func announces(l *line, next *entry) bool {
	const maxBytes = 160
	isAdjacent := next.number == l.number+1 && next.label == l.label && next.similar == 0
	return strings.HasSuffix(l.body, ":") && isAdjacent && len(l.body)+len(next.rest) < maxBytes &&
		(next.role == indented || next.role == detail || !grammar().errorReport.MatchString(next.body))
}

// patternOf returns the letters of a line, without those of addresses.
func patternOf(body string) string {
	var letters strings.Builder
	for word := range strings.FieldsSeq(body) {
		word, _, _ = strings.Cut(word, "0x")
		for _, r := range word {
			if unicode.IsLetter(r) {
				letters.WriteRune(r)
			}
		}
	}
	return letters.String()
}

func setTones(entries []entry) {
	recurrences := map[string]int{}
	for _, e := range entries {
		recurrences[e.pattern] += 1 + e.similar
	}
	isUsage := false
	for i := range entries {
		e := &entries[i]
		e.tone = toneOf(e.line, e.body+e.rest)
		switch {
		case strings.HasPrefix(strings.ToLower(strings.TrimSpace(e.body)), "usage:"):
			isUsage = true
			e.tone = consequence
		case isUsage && (e.indent() > 0 || e.tone != errorReport), i > 0 && e.indent() > 1 && e.tone == plain && entries[i-1].tone == aside:
			e.tone = aside
		case e.tone == plain && recurrences[e.pattern] > 3 && strings.ContainsAny(e.body, "0123456789"):
			e.tone = progress
		case e.tone == errorReport:
			isUsage = false
		}
	}
}

// distance counts the ordinary lines after entries[from], except those that are indented below it. The second result
// reports whether they show that the program went on.
func distance(entries []entry, from int) (lines int, hasProgress bool) {
	for _, e := range entries[from+1:] {
		if e.indent() <= entries[from].indent() && (e.tone == plain || e.tone == progress) {
			lines++
			hasProgress = hasProgress || e.tone == progress
		}
	}
	return lines, hasProgress
}

// lastMessage returns the index of the last error or complaint that is close to the end, or -1.
func lastMessage(entries []entry) int {
	for i, e := range slices.Backward(entries) {
		if e.tone < complaint {
			continue
		}
		if lines, hasProgress := distance(entries, i); !hasProgress && (lines <= complaintReach || e.tone == errorReport && lines <= errorReach) {
			return i
		}
	}
	return -1
}

// firstMessage goes back from an error or complaint to the first of the same failure, which usually causes the others.
// An error may be reach ordinary lines before the last one.
func firstMessage(entries []entry, last, reach int) int {
	first := last
	for i := last - 1; i >= 0; i-- {
		if entries[i].tone < warning {
			continue
		}
		gap, hasProgress := distance(entries[:first], i)
		switch earlier, later := entries[i].tone, entries[first].tone; {
		case hasProgress:
		case earlier == errorReport && gap <= reach, earlier == complaint && later == complaint && gap <= errorGap:
			first = i
			if earlier == errorReport {
				reach = errorGap
			}
			if strings.HasPrefix(entries[last].body, "Caused by") { // such a chain ends with its origin
				return first
			}
		case i == first-1 && later == errorReport && entries[first].role != exception: // pip warns of the reason, and then gives up
			return i
		}
	}
	return first
}

// findStart returns the index at which the excerpt begins, and that of the message, which is -1 if nothing sounds like one.
// focus is an error that has been recognized as the cause, or nil.
func findStart(entries []entry, focus *line) (start, message int) {
	isContent := func(e entry) bool { return e.tone != aside && e.tone != consequence && e.tone != warning }
	message = slices.IndexFunc(entries, func(e entry) bool { return focus != nil && e.number == focus.number && e.tone != consequence })
	if message < 0 {
		message = lastMessage(entries)
	}
	switch {
	case message >= 0 && entries[message].role == exception && slices.ContainsFunc(entries[message+1:], isContent):
		return message, message // the headline has its first line
	case message >= 0 && entries[message].role == exception:
		start = firstMessage(entries, message, tailLines)
	case message >= 0 && entries[message].tone == errorReport:
		start = firstMessage(entries, message, errorGap)
	case message >= 0:
		start = firstMessage(entries, message, complaintReach)
	default:
		start = lastEntry(entries, isContent)
		// Buffered progress may be written after the error, when the program exits.
		if report := lastEntry(entries, func(e entry) bool { return e.tone == errorReport }); report >= 0 && (start == report || entries[start].tone == progress) {
			return report, -1
		}
	}
	if start < 0 {
		return max(len(entries)-2, 0), -1
	}
	// A message of one line leaves room for what it is about, such as its frame.
	isAlone := !slices.ContainsFunc(entries[start+1:], func(e entry) bool { return isContent(e) || e.tone == warning })
	if isAlone && start > 0 {
		start--
		if start > 0 && entries[start].role == frame {
			start--
		}
	}
	return start, message
}

// lastEntry returns the index of the last entry that matches, or -1.
func lastEntry(entries []entry, match func(entry) bool) int {
	i := len(entries) - 1
	for i >= 0 && !match(entries[i]) {
		i--
	}
	return i
}

// excerpt is the output to show. See job.Finding for lines and context.
type excerpt struct {
	lines, context []string
	errors         uint32
	report         *entry // the first line of the failure that calls itself an error, or nil
}

// newExcerpt takes the streams in the order in which they were last written to.
func newExcerpt(streams [][]line, focus *line) (x excerpt) {
	var entries []entry
	for _, lines := range streams {
		entries = append(entries, fold(lines, focus)...)
	}
	start, message := findStart(entries, focus)
	isShown := map[string]bool{} // several ranks may have printed a line
	show := func(shown []string, e *entry) []string {
		text := withoutScriptPath(e.text) + e.rest
		if e.similar > 0 {
			text += fmt.Sprintf("  [and %d more like this]", e.similar)
		}
		if isShown[e.body+e.rest] {
			return shown
		}
		isShown[e.body+e.rest] = true
		return append(shown, text)
	}
	for i := start; i < len(entries); i++ {
		e := &entries[i]
		if message >= 0 && (e.tone >= complaint || i == message) {
			x.errors++
		}
		if message >= 0 && e.tone == errorReport && x.report == nil {
			x.report = e
		}
		if i < start+messageLines || i == message || e.isRecent {
			x.lines = show(x.lines, e)
		} else if last := len(x.lines) - 1; x.lines[last] != omission {
			x.lines = append(x.lines, omission)
		}
	}
	for i := range start {
		if entries[i].isRecent || i >= start-contextLines {
			x.context = show(x.context, &entries[i])
		}
	}
	return x
}

const omission = "[...]"

// withoutScriptPath removes the path of the batch script's copy from an error of the shell.
func withoutScriptPath(message string) string {
	if file, rest, ok := strings.Cut(message, "/slurm_script: "); ok && !strings.Contains(file, " ") {
		return rest
	}
	return message
}
