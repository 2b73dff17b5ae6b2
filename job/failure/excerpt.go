package failure

import (
	"fmt"
	"slices"
	"strings"
	"unicode"

	"muster/internal/english"
)

// This file chooses the output to show. It knows no language: it folds away what cannot be a message, and judges the rest
// by its wording and position. A wrong judgment costs only the order, because the last lines are shown in any case.

// Bounds on the excerpt, in lines.
const (
	tailLines      = 20  // of each stream, which are always shown, unless they are folded
	messageLines   = 6   // shown from the message on, however long ago that was
	contextLines   = 2   // shown before the message
	maxEntries     = 150 // examined in each stream, after folding
	errorReach     = 30  // ordinary lines that may separate an error from the end
	complaintReach = 6   // the same for a complaint
	errorGap       = 2   // ordinary lines between two errors of one failure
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
var complaintWords = []string{
	"error", "exception", " fatal", " panic", " critical", " fail", " cannot ", " can t ", " can not ", " could not ", " couldn t ",
	" unable ", " not found ", " no such ", " not exist", " doesn t ", " invalid ", " illegal ", " denied ", " refused ",
	" missing ", " unknown ", " unrecogni", " undefined ", " unexpected", " unsupported ", " not supported ", " not allowed ",
	" not permitted ", " not installed ", " not enough ", " insufficient ", " too many ", " too large ", " too long ",
	" slurm script line ", " too small ", " exceed", " out of memory ", " out of range ", " out of bounds ", " no space ", " must ",
	" mismatch", " incompatible ", " corrupt", " truncated ", " bad ", " nan ", " diverg", " not converge", " timed out ", " abort",
	" died ", " killed ", " assertion ", " unbound ", " fault ", " violation ", " stopping ", " double free ", " already in use ",
	" attempt to ", " overflow ",
}

func toneOf(l *line, text string) tone {
	g := grammar()
	text = english.Abridge(text, maxWordingBytes)
	words := " " + strings.Join(strings.FieldsFunc(strings.ToLower(text), func(r rune) bool { return !unicode.IsLetter(r) }), " ") + " "
	isMeasure := g.measure.MatchString(text)
	isComplaint := slices.ContainsFunc(complaintWords, func(word string) bool { return strings.Contains(words, word) }) && !isMeasure
	report := g.errorReport.FindStringIndex(text)
	isMulticastError := strings.Contains(text, "transport/nvls.cc") && strings.Contains(text, "Cuda failure") // NCCL logs it with WARN
	isWarning := l.role == harmless || g.recovery.MatchString(text) || g.warning.MatchString(text[:append(report, len(text))[0]]) && !isMulticastError
	switch {
	case l.role == exception && (g.wrapper.MatchString(text) || g.disconnect.MatchString(text)), l.role != exception && g.consequence.MatchString(text):
		return consequence
	case l.role == exception && l.traceback.isOutermost && !l.traceback.isLogged():
		return errorReport
	case l.role == exception, isWarning && isComplaint:
		return warning
	case isWarning, g.hint.MatchString(text):
		return aside
	case report != nil && !isMeasure:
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
	isOdd    bool // recent, and not to be folded into its neighbors
}

func (e *entry) indent() int { return len(e.body) - len(strings.TrimLeft(e.body, " ")) }

// fold returns the last lines of a stream without frames, the noise of launchers, rules and repetitions.
func fold(lines []line) []entry {
	var entries []entry // the latest first
	looksAbove := false // a closing line refers to an error that has not been found yet
	for i := len(lines) - 1; i >= 0 && (len(entries) < maxEntries || looksAbove); i-- {
		l := &lines[i]
		if len(lines)-i <= tailLines && grammar().lookAbove.MatchString(l.body) {
			looksAbove = true
		} else if looksAbove && isSentence(l) && toneOf(l, l.body) >= complaint {
			looksAbove = false
		} else if len(entries) >= maxEntries {
			continue
		}
		if l.role == frame || l.role == userFrame || l.role == boilerplate || grammar().launcher.MatchString(l.body) ||
			!strings.ContainsFunc(l.body, func(r rune) bool { return unicode.IsLetter(r) || unicode.IsDigit(r) }) {
			continue
		}
		e := entry{line: l, pattern: patternOf(l.body), isRecent: len(lines)-i <= tailLines}
		e.isOdd = e.isRecent && i > 0 && i+1 < len(lines) && standsOut(lines[i-1].body, l.body, lines[i+1].body)
		switch n := len(entries); {
		case n == 0 || entries[n-1].role == exception || e.isOdd || entries[n-1].isOdd:
		case l.role != exception && entries[n-1].pattern == e.pattern && (entries[n-1].body == l.body || n > 1 && entries[n-2].pattern == e.pattern):
			entries[n-1].similar++ // the last two of a run remain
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

// isSentence tells a message from the name of a file, such as error.log.
func isSentence(l *line) bool { return strings.Contains(strings.TrimSpace(l.body), " ") }

// standsOut reports whether a line differs in a word on which the lines around it agree, as a status of 403 among those of 200.
func standsOut(before, line, after string) bool {
	a, b, c := strings.Fields(before), strings.Fields(line), strings.Fields(after)
	if len(a) != len(b) || len(b) != len(c) || patternOf(before) != patternOf(line) {
		return false
	}
	for i := range b {
		if a[i] == c[i] && a[i] != b[i] {
			return true
		}
	}
	return false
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
		case e.tone == plain && recurrences[e.pattern] > 3 && grammar().waiting.MatchString(e.body): // it shows no progress
			e.tone = aside
		case e.tone == plain && recurrences[e.pattern] > 3:
			e.tone = progress
		case e.tone == errorReport:
			isUsage = false
		case e.tone == consequence && i > 0 && entries[i-1].tone == complaint: // that confirms it
			entries[i-1].tone = errorReport
		}
	}
}

// distance counts the ordinary lines after entries[from], except those that are indented below it. The second result
// reports whether they show that the program went on.
func distance(entries []entry, from int) (lines int, hasProgress bool) {
	for _, e := range entries[from+1:] {
		isBelow := e.role == detail || e.role == boxed || e.indent() > entries[from].indent() && entries[from].role != exception
		if !isBelow && (e.tone == plain || e.tone == progress) {
			lines++
			hasProgress = hasProgress || e.tone == progress
		}
	}
	return lines, hasProgress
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
		case earlier == errorReport && gap <= reach, earlier == complaint && (later == complaint || entries[first].role == exception) && gap <= errorGap:
			first = i
			if earlier == errorReport {
				reach = errorGap
			}
			if strings.HasPrefix(entries[last].body, "Caused by") { // such a chain ends with its origin
				return first
			}
		case later == errorReport && entries[first].role != exception && (i == first-1 || earlier == complaint && gap == 0): // pip warns, then gives up
			return i
		}
	}
	return first
}

func isContent(e entry) bool { return e.tone != aside && e.tone != consequence && e.tone != warning }

// findStart returns the index at which the excerpt begins, and that of the message, which is -1 if nothing near the end
// sounds like one. focus is an error that has been recognized as the cause, or nil.
func findStart(entries []entry, focus *line) (start, message int) {
	message = slices.IndexFunc(entries, func(e entry) bool { return focus != nil && e.number == focus.number && e.tone != consequence })
	for i := len(entries) - 1; i >= 0 && message < 0; i-- {
		if tone := entries[i].tone; tone >= complaint {
			if lines, hasProgress := distance(entries, i); !hasProgress && (lines <= complaintReach || tone == errorReport && lines <= errorReach) {
				message = i
			}
		}
	}
	// A closing line that refers to earlier errors is no message itself, however long the listing between them.
	closing := lastOf(entries, func(e entry) bool { return e.isRecent && grammar().lookAbove.MatchString(e.body) })
	if closing >= 0 && (message < 0 || message == closing) {
		if above := lastOf(entries[:closing], func(e entry) bool { return e.tone >= complaint && isSentence(e.line) }); above >= 0 {
			message = above
		}
	}
	switch {
	case message < 0:
	case entries[message].role == exception && slices.ContainsFunc(entries[message+1:], isContent):
		return message, message // the headline has only its first line
	case entries[message].role == exception:
		return firstMessage(entries, message, tailLines), message
	case entries[message].tone == errorReport:
		return firstMessage(entries, message, errorGap), message
	default:
		return firstMessage(entries, message, complaintReach), message
	}
	// Progress may follow the error if it was buffered, or comes from another rank or from cleaning up.
	last := lastOf(entries, isContent)
	earlier := lastOf(entries, func(e entry) bool { return e.tone == errorReport || e.tone == complaint && e.isRecent })
	if earlier >= 0 && slices.ContainsFunc(entries[earlier:], func(e entry) bool { return e.tone == progress && firstWord(e.body) == firstWord(entries[last].body) }) {
		return firstMessage(entries, earlier, errorGap), -1
	}
	if end := lastOf(entries, func(e entry) bool { return e.tone == consequence && e.indent() == 0 }); end > 0 && len(entries)-end < errorReach && entries[max(last, 0)].tone != progress {
		last = lastOf(entries[:end], isContent) // what follows is a summary, or cleans up
	}
	return max(last, 0), -1
}

func firstWord(body string) string {
	word, _, _ := strings.Cut(strings.TrimSpace(body), " ")
	return patternOf(word)
}

// lastOf returns the index of the last element that matches, or -1.
func lastOf[T any](list []T, match func(T) bool) int {
	i := len(list) - 1
	for i >= 0 && !match(list[i]) {
		i--
	}
	return i
}

// addExcerpt sets Excerpt, Context and Errors.
func (f *finding) addExcerpt(entries []entry) {
	start, message := findStart(entries, f.focus)
	var source []string
	if f.focus != nil && f.IsException {
		source = f.focus.traceback.source
	}
	// A message of one line leaves room for what it is about.
	switch {
	case len(entries) == 0, slices.ContainsFunc(entries[start+1:], func(e entry) bool { return isContent(e) || e.tone == warning }):
	case source != nil && start == message:
		f.Excerpt, source = slices.Clone(source), nil
	case start > 0 && (message < 0 || entries[start-1].tone != aside && entries[start-1].tone != progress):
		start--
	}
	const omission = "[...]"
	isShown := map[string]bool{} // several ranks may have printed a line
	show := func(shown []string, e *entry) []string {
		if isShown[e.body+e.rest] {
			return shown
		}
		isShown[e.body+e.rest] = true
		if e.similar > 0 {
			return append(shown, fmt.Sprintf("%s%s  [and %d more like this]", withoutScriptPath(e.text), e.rest, e.similar))
		}
		return append(shown, withoutScriptPath(e.text)+e.rest)
	}
	for i := start; i < len(entries); i++ {
		e := &entries[i]
		if i == message || e.tone >= complaint && message >= 0 || e.tone == errorReport && e.isRecent {
			f.Errors++
		}
		if i < start+messageLines || i == message || e.isRecent {
			f.Excerpt = show(f.Excerpt, e)
		} else if f.Excerpt[len(f.Excerpt)-1] != omission {
			f.Excerpt = append(f.Excerpt, omission)
		}
	}
	if at := slices.IndexFunc(entries[start:], func(e entry) bool { return e.role != exception && e.traceback.source != nil }); at >= 0 {
		f.Excerpt = append(f.Excerpt, entries[start+at].traceback.source...)
	}
	earlier := lastOf(entries[:start], func(e entry) bool { return e.tone == errorReport })
	for i := range start {
		if entries[i].isRecent || i >= start-contextLines || i == earlier {
			f.Context = show(f.Context, &entries[i])
		}
	}
	f.Context = append(f.Context, source...)
}

// withoutScriptPath removes the path of the batch script's copy from an error of the shell.
func withoutScriptPath(message string) string {
	if file, rest, ok := strings.Cut(message, "/slurm_script: "); ok && !strings.Contains(file, " ") {
		return rest
	}
	return message
}
