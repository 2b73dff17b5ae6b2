package slurm

import (
	"errors"
	"fmt"
	"strings"

	"muster/internal/taskset"
	"muster/job"
)

// MaxArrayIndex is the highest possible array index, regardless of the cluster's MaxArraySize.
const MaxArrayIndex = 4_000_000

// ErrArray is Slurm's error for an invalid array index list.
var ErrArray = errors.New("Invalid job array specification") //lint:ignore ST1005 Slurm's text

// ErrArrayIndex is the ErrArray for an index beyond the limit. It has the same text.
var ErrArrayIndex = fmt.Errorf("%w", ErrArray)

// Array is a parsed --array index list.
type Array struct {
	Tasks  *taskset.Set
	Limit  uint32 // maximum number of tasks running at once; 0 for no limit
	Bounds job.ArrayBounds

	// Work is the cost of parsing the list, as the bytes of task sets that were built.
	Work int
}

// indexList collects the items of an index list.
type indexList struct {
	singles      []int
	ranges       []*taskset.Set
	indexes      int64 // indexes in ranges, including duplicates
	bytes        int   // size of ranges
	stridedBytes int   // size of the ranges that have a step
}

// maxArrayWork limits the number of indexes in a list, including duplicates, so that parsing many
// long ranges cannot take too long.
const maxArrayWork = 2 * (MaxArrayIndex + 1)

// maxStridedBytes limits the memory for the ranges with a step, which can be large although their
// text is short.
const maxStridedBytes = 8 << 20

// ParseArray parses an index list: comma-separated numbers and ranges a-b[:step], any of which may
// be followed by a throttle %N. Empty items are skipped. Indexes must be less than max. The error
// is always ErrArray, or wraps it.
func ParseArray(text string, max int) (*Array, error) {
	max = min(max, MaxArrayIndex+1)
	a := &Array{}
	var items indexList
	_, throttle, hasThrottle := strings.Cut(text, "%")
	if hasThrottle {
		n, _ := ParseDigits(leadingDigits(throttle)) // a non-numeric throttle means no limit
		a.Limit = uint32(n)
	}
	list := strings.TrimPrefix(strings.TrimLeft(text, Blanks), "[")
	if strings.HasPrefix(list, "%") {
		list = "0" + list // Slurm treats a bare throttle as index 0
	}
	hasIndex := false
	for part := range strings.SplitSeq(list, ",") {
		if part == "" {
			continue
		}
		part, _, _ = strings.Cut(part, "%")
		if err := items.add(strings.TrimSuffix(part, "]"), max); err != nil {
			return nil, err
		}
		hasIndex = true
	}
	if !hasIndex {
		return nil, ErrArray
	}
	a.Tasks = taskset.Union(append(items.ranges, taskset.Of(items.singles...))...)
	a.Work = items.bytes + a.Tasks.Bytes()
	a.setBounds(text)
	return a, nil
}

// leadingDigits returns the decimal digits at the start of s.
func leadingDigits(s string) string {
	i := 0
	for i < len(s) && s[i] >= '0' && s[i] <= '9' {
		i++
	}
	return s[:i]
}

// add parses one index or range and adds it to the list.
func (l *indexList) add(part string, max int) error {
	span, stepText, hasStep := strings.Cut(part, ":")
	loText, hiText, isRange := strings.Cut(span, "-")
	lo, ok := ParseDigits(loText)
	if !ok || hasStep && !isRange {
		return ErrArray
	}
	if lo >= int64(max) {
		return ErrArrayIndex
	}
	if !isRange {
		l.singles = append(l.singles, int(lo))
		return nil
	}
	hi, ok := ParseDigits(hiText)
	if !ok || hi < lo {
		return ErrArray
	}
	if hi >= int64(max) {
		return ErrArrayIndex
	}
	step := int64(1)
	if hasStep {
		step, ok = ParseDigits(stepText)
		if !ok || step == 0 {
			return ErrArray
		}
	}
	tasks := taskset.Stride(int(lo), int(hi)+1, int(step))
	l.ranges = append(l.ranges, tasks)
	l.indexes += (hi - lo) / step
	l.bytes += tasks.Bytes()
	if step > 1 {
		l.stridedBytes += tasks.Bytes()
	}
	if l.indexes > maxArrayWork || l.stridedBytes > maxStridedBytes {
		return ErrArray
	}
	return nil
}

// setBounds computes the values of the SLURM_ARRAY_TASK_* variables. The step is taken from the
// first range that has one, regardless of the rest of the list.
func (a *Array) setBounds(text string) {
	a.Bounds = job.ArrayBounds{Count: uint32(a.Tasks.Len()), Min: uint32(a.Tasks.Next(0)), Max: uint32(a.Tasks.Max()), Step: 1}
	if _, step, ok := strings.Cut(text, ":"); ok {
		n, _ := ParseDigits(leadingDigits(step))
		a.Bounds.Step = uint32(n)
	}
}
