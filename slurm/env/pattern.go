package env

import (
	"path"
	"slices"
	"strconv"
	"strings"

	"muster/job"
	"muster/slurm"
)

// PatternValues holds the values to substitute in a file name pattern (sbatch(1), "filename
// pattern"). NodeIndex and Rank are 0 for a batch script.
type PatternValues struct {
	Job       job.ID
	ArrayJob  job.ID // 0 if not an array task, in which case %A is Job
	ArrayTask uint32 // job.NoTask if not an array task
	Name      string // job name
	User      string
	Node      string // short node name
	NodeIndex uint32
	Rank      uint32
	Restarts  uint32
	SLUID     string
	Step      string // "batch" or the step number
}

// maxPad is the maximum width to which a number is zero-padded.
const maxPad = 10

// maxExpanded is the length at which expansion stops. It exceeds any valid path (PATH_MAX) and
// keeps a pattern with many %x from producing a huge string.
const maxExpanded = 2 * 4096

// ExpandPattern expands the % sequences in a file name. If the pattern contains a backslash,
// nothing is expanded and the backslashes are removed.
func ExpandPattern(pattern string, values *PatternValues) string {
	if strings.IndexByte(pattern, '\\') >= 0 {
		return strings.ReplaceAll(pattern, "\\", "")
	}
	if strings.IndexByte(pattern, '%') < 0 {
		return pattern
	}
	var b []byte
	for i := 0; i < len(pattern) && len(b) <= maxExpanded; {
		if pattern[i] != '%' {
			b = append(b, pattern[i])
			i++
			continue
		}
		end := i + 1
		width := 0
		for end < len(pattern) && pattern[end] >= '0' && pattern[end] <= '9' {
			width = min(width*10+int(pattern[end]-'0'), maxPad)
			end++
		}
		if end == len(pattern) {
			break // Slurm drops a trailing % that has no letter
		}
		var ok bool
		b, ok = values.expand(b, pattern[end], width)
		if !ok { // unknown sequences are kept verbatim
			b = append(b, pattern[i:end+1]...)
		}
		i = end + 1
	}
	return string(b)
}

// ExpandStepPath returns the absolute path of a step's file. files replaces the job's name and array IDs in values.
func ExpandStepPath(pattern string, files job.StepFiles, values PatternValues) string {
	values.Name = files.JobName
	values.ArrayJob = files.ArrayJob
	values.ArrayTask = files.ArrayTask
	values.Restarts = 0 // only the batch script's patterns know it
	values.Node, _, _ = strings.Cut(values.Node, ".")
	name := ExpandPattern(pattern, &values)
	if path.IsAbs(name) {
		return name
	}
	return path.Join(files.Dir, name)
}

// expand appends the value for one pattern letter. It returns false if the letter is unknown.
func (v *PatternValues) expand(b []byte, letter byte, width int) ([]byte, bool) {
	array := v.ArrayJob
	if array == 0 {
		array = v.Job
	}
	switch letter {
	case '%':
		return append(b, '%'), true
	case 'A':
		return appendPadded(b, uint64(array), width), true
	case 'a':
		return appendPadded(b, uint64(v.ArrayTask), width), true
	case 'b':
		return appendPadded(b, uint64(v.ArrayTask%10), width), true
	case 'J':
		b = appendPadded(b, uint64(v.Job), width)
		if _, ok := slurm.ParseDigits(v.Step); ok {
			b = append(append(b, '.'), v.Step...)
		}
		return b, true
	case 'j':
		return appendPadded(b, uint64(v.Job), width), true
	case 'N':
		return append(b, v.Node...), true
	case 'n':
		return appendPadded(b, uint64(v.NodeIndex), width), true
	case 'r':
		return appendPadded(b, uint64(v.Restarts), width), true
	case 'S':
		return append(b, v.SLUID...), true
	case 's':
		if s, ok := slurm.ParseDigits(v.Step); ok {
			return appendPadded(b, uint64(s), width), true
		}
		return append(b, v.Step...), true
	case 't':
		return appendPadded(b, uint64(v.Rank), width), true
	case 'u':
		return append(b, v.User...), true
	case 'x':
		return append(b, v.Name...), true
	}
	return b, false
}

// appendPadded appends n, zero-padded to width.
func appendPadded(b []byte, n uint64, width int) []byte {
	s := strconv.FormatUint(n, 10)
	for range width - len(s) {
		b = append(b, '0')
	}
	return append(b, s...)
}

// PatternHas reports whether a file name pattern has a % sequence with any of the letters.
func PatternHas(pattern, letters string) bool {
	sequences := strings.Split(strings.ReplaceAll(pattern, "%%", ""), "%")[1:]
	return !strings.Contains(pattern, "\\") && slices.ContainsFunc(sequences, func(s string) bool {
		return strings.IndexAny(strings.TrimLeft(s, "0123456789"), letters) == 0
	})
}

// PatternNamesJob reports whether a pattern gives each job and array task a file of its own.
func PatternNamesJob(pattern string) bool {
	return PatternHas(pattern, "jJS") || PatternHas(pattern, "A") && PatternHas(pattern, "a")
}
