package slurm

import (
	"errors"
	"strings"

	"muster/internal/bitset"
	"muster/job"
)

// MaxArrayIndex is the highest possible array index, regardless of the cluster's MaxArraySize.
const MaxArrayIndex = 4_000_000

// ErrArray is Slurm's error for an invalid array index list.
var ErrArray = errors.New("Invalid job array specification") //lint:ignore ST1005 Slurm's text

// Array is a parsed --array index list.
type Array struct {
	Tasks  *bitset.Set
	Limit  uint32 // maximum number of tasks running at once; 0 for no limit
	Bounds job.ArrayBounds

	work int64 // indexes listed so far, including duplicates
}

// maxArrayWork limits the number of indexes in a list, including duplicates, so that parsing many
// long ranges cannot take too long.
const maxArrayWork = 2 * (MaxArrayIndex + 1)

// ParseArray parses an index list: comma-separated numbers and ranges a-b[:step], any of which may
// be followed by a throttle %N. Empty items are skipped. Indexes must be less than max. The error
// is always ErrArray.
func ParseArray(text string, max int) (*Array, error) {
	max = min(max, MaxArrayIndex+1)
	a := &Array{Tasks: new(bitset.Set)}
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
		if err := a.add(strings.TrimSuffix(part, "]"), max); err != nil {
			return nil, err
		}
		hasIndex = true
	}
	if !hasIndex {
		return nil, ErrArray
	}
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

// add parses one index or range and adds it to a.Tasks.
func (a *Array) add(part string, max int) error {
	span, stepText, hasStep := strings.Cut(part, ":")
	loText, hiText, isRange := strings.Cut(span, "-")
	lo, ok := ParseDigits(loText)
	if !ok || lo >= int64(max) || hasStep && !isRange {
		return ErrArray
	}
	if !isRange {
		a.Tasks.Add(int(lo))
		return nil
	}
	hi, ok := ParseDigits(hiText)
	if !ok || hi < lo || hi >= int64(max) {
		return ErrArray
	}
	step := int64(1)
	if hasStep {
		step, ok = ParseDigits(stepText)
		if !ok || step == 0 {
			return ErrArray
		}
	}
	a.work += (hi - lo) / step
	if a.work > maxArrayWork {
		return ErrArray
	}
	if step == 1 {
		a.Tasks.AddRange(int(lo), int(hi)+1)
		return nil
	}
	for i := lo; i <= hi; i += step {
		a.Tasks.Add(int(i))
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
