package slurm

import (
	"errors"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"

	"muster/job"
)

// ErrDependency is Slurm's error for an invalid dependency.
var ErrDependency = errors.New("Job dependency problem") //lint:ignore ST1005 Slurm's text

// ErrExpand is Slurm's error for the dependency type expand, which requires resizable jobs.
var ErrExpand = errors.New("Requested operation not supported on this system") //lint:ignore ST1005 Slurm's text

// maxDependencies is the maximum number of conditions in a dependency list.
const maxDependencies = 4096

// ErrTooManyDependencies wraps ErrDependency for a list with too many conditions.
var ErrTooManyDependencies = fmt.Errorf("%w: a job may depend on at most %d jobs or array tasks", ErrDependency, maxDependencies)

// dependencyTypes maps dependency type names to kinds. A name precedes any other that is a prefix
// of it.
var dependencyTypes = []struct {
	word string
	kind job.DependKind
}{
	{"afternotok", job.DependAfterNotOK}, {"aftercorr", job.DependAfterCorr}, {"afterany", job.DependAfterAny},
	{"afterok", job.DependAfterOK}, {"afterburstbuffer", job.DependAfterBurstBuffer}, {"after", job.DependAfter},
}

// ParseDependency parses the value of --dependency (sbatch(1)). Conditions have the form
// type:id[_task][+minutes][:id...] or singleton. They are separated either by commas, if all must
// hold, or by question marks, if any one suffices (anyOf). A bare ID means afterany, and "" or "0"
// means no dependency. It does not check that the jobs exist.
func ParseDependency(text string) (list []job.Dependency, anyOf bool, err error) {
	if text == "" || text == "0" {
		return nil, false, nil
	}
	separator := ","
	if strings.Contains(text, "?") {
		if strings.Contains(stripBrackets(text), ",") {
			return nil, false, ErrDependency
		}
		separator = "?"
		anyOf = true
	}
	for part := range SplitOutsideBracketsSeq(text, separator[0]) {
		if list, err = appendDependency(list, part); err != nil {
			return nil, false, err
		}
	}
	return list, anyOf, nil
}

// appendDependency parses one item of a dependency list and appends its conditions to list.
func appendDependency(list []job.Dependency, part string) ([]job.Dependency, error) {
	if rest, ok := CutPrefixFold(part, "singleton"); ok {
		state, rest, ok := cutDependencyState(rest)
		if !ok || rest != "" {
			return nil, ErrDependency
		}
		if len(list) == maxDependencies {
			return nil, ErrTooManyDependencies
		}
		return append(list, job.Dependency{Kind: job.DependSingleton, Task: job.NoTask, State: state}), nil
	}
	word, ids, hasWord := strings.Cut(part, ":")
	kind := job.DependAfterAny
	if !hasWord {
		ids = part
	} else {
		if strings.EqualFold(word, "expand") {
			return nil, ErrExpand
		}
		kind = 0
		for _, d := range dependencyTypes {
			if strings.EqualFold(word, d.word) {
				kind = d.kind
			}
		}
		if kind == 0 {
			return nil, ErrDependency
		}
	}
	for id := range strings.SplitSeq(ids, ":") {
		var ok bool
		list, ok = appendTarget(list, kind, id)
		if !ok {
			return nil, ErrDependency
		}
		if len(list) > maxDependencies {
			return nil, ErrTooManyDependencies
		}
	}
	return list, nil
}

// appendTarget parses one id[_task][+minutes][(state)] and appends a condition for each job or
// task that it names.
func appendTarget(list []job.Dependency, kind job.DependKind, text string) ([]job.Dependency, bool) {
	state, tail, ok := cutDependencyState(text)
	if !ok {
		return nil, false
	}
	d := job.Dependency{Kind: kind, Task: job.NoTask, State: state}
	target, delay, hasDelay := strings.Cut(tail, "+")
	if hasDelay {
		n, ok := ParseDigits(delay)
		if !ok || n == 0 {
			return nil, false
		}
		d.Delay = job.Minutes(n)
	}
	idText, task, hasTask := strings.Cut(target, "_")
	id, ok := ParseDigits(idText)
	if !ok || id == 0 {
		return nil, false
	}
	d.On = job.ID(id)
	if !hasTask || task == "*" {
		return append(list, d), true
	}
	if n, ok := ParseDigits(task); ok {
		d.Task = uint32(n)
		return append(list, d), n <= MaxArrayIndex
	}
	tasks, err := ParseArray(task, MaxArrayIndex+1)
	if err != nil || tasks.Limit != 0 {
		return nil, false
	}
	for i := range tasks.Tasks.All {
		d.Task = uint32(i)
		list = append(list, d)
		if len(list) > maxDependencies {
			break // the caller rejects the list
		}
	}
	return list, true
}

// cutDependencyState removes the "(state)" suffix that squeue prints after a condition. Only
// "failed" is preserved; other states are evaluated again.
func cutDependencyState(text string) (job.DependState, string, bool) {
	head, tail, has := strings.Cut(text, "(")
	if !has {
		return job.DependUnfulfilled, text, true
	}
	word, after, closed := strings.Cut(tail, ")")
	if !closed || after != "" {
		return 0, "", false
	}
	if word == "failed" {
		return job.DependFailed, head, true
	}
	return job.DependUnfulfilled, head, true
}

// stripBrackets returns text with all bracketed sections removed.
func stripBrackets(text string) string {
	var b strings.Builder
	depth := 0
	for _, c := range text {
		switch c {
		case '[':
			depth++
		case ']':
			depth--
		default:
			if depth <= 0 {
				b.WriteRune(c)
			}
		}
	}
	return b.String()
}

// SplitOutsideBrackets splits text at each sep that is not inside square brackets.
func SplitOutsideBrackets(text string, sep byte) []string {
	return slices.Collect(SplitOutsideBracketsSeq(text, sep))
}

// SplitOutsideBracketsSeq is like SplitOutsideBrackets but does not allocate a list.
func SplitOutsideBracketsSeq(text string, sep byte) iter.Seq[string] {
	return func(yield func(string) bool) {
		depth, start := 0, 0
		for i := range len(text) {
			switch {
			case text[i] == '[':
				depth++
			case text[i] == ']':
				depth--
			case text[i] == sep && depth <= 0:
				if !yield(text[start:i]) {
					return
				}
				start = i + 1
			}
		}
		yield(text[start:])
	}
}

// FormatDependency formats conditions as scontrol and squeue print them, such as
// afterok:12(unfulfilled). isArray reports whether an ID is a job array, which is printed with the
// suffix _*; it may be nil.
func FormatDependency(list []job.Dependency, anyOf bool, isArray func(job.ID) bool) string {
	var b []byte
	for i, d := range list {
		if i > 0 {
			b = append(b, ",?"[btoi(anyOf)])
		}
		if d.Kind == job.DependSingleton {
			b = append(b, "singleton"...)
		} else {
			for _, w := range dependencyTypes {
				if w.kind == d.Kind {
					b = append(b, w.word...)
				}
			}
			b = append(b, ':')
			b = strconv.AppendUint(b, uint64(d.On), 10)
			switch {
			case d.Task != job.NoTask:
				b = strconv.AppendUint(append(b, '_'), uint64(d.Task), 10)
			case isArray != nil && isArray(d.On):
				b = append(b, "_*"...)
			}
			if d.Delay != 0 {
				b = strconv.AppendUint(append(b, '+'), uint64(d.Delay), 10)
			}
		}
		b = append(b, '(')
		b = append(b, [...]string{"unfulfilled", "fulfilled", "failed"}[d.State%3]...)
		b = append(b, ')')
	}
	return string(b)
}

func btoi(b bool) int {
	if b {
		return 1
	}
	return 0
}
