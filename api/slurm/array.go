package slurm

import (
	"errors"
	"strings"

	"muster/internal/bitset"
	"muster/job"
)

// MaxArrayIndex is the highest index that any array may have, whatever the
// cluster's MaxArraySize.
const MaxArrayIndex = 4_000_000

// ErrArray is Slurm's answer to any index list that it does not take.
var ErrArray = errors.New("Invalid job array specification") //lint:ignore ST1005 programs read the text

// Array is an index list as --array gives it.
type Array struct {
	Tasks  *bitset.Set
	Limit  uint32 // most tasks at once, 0: no throttle
	Bounds job.ArrayBounds

	work int64 // indices named so far, repeats counted
}

// maxArrayWork bounds the indices of one list with repeats, so that a long list
// of long ranges is not worked through.
const maxArrayWork = 2 * (MaxArrayIndex + 1)

// ParseArray reads an index list: numbers and ranges a-b[:step], separated by
// commas, with %N for a throttle after any of them. Parts without text are passed
// over. Indices must be below max. Every error is ErrArray.
func ParseArray(text string, max int) (*Array, error) {
	max = min(max, MaxArrayIndex+1)
	a := &Array{Tasks: new(bitset.Set)}
	_, throttle, hasThrottle := strings.Cut(text, "%")
	if hasThrottle {
		n, _ := ParseDigits(leadingDigits(throttle)) // what is no number sets none
		a.Limit = uint32(n)
	}
	list := strings.TrimPrefix(strings.TrimLeft(text, Blanks), "[")
	if strings.HasPrefix(list, "%") {
		list = "0" + list // what Slurm makes of a bare throttle
	}
	named := false
	for part := range strings.SplitSeq(list, ",") {
		if part == "" {
			continue
		}
		part, _, _ = strings.Cut(part, "%")
		if err := a.add(strings.TrimSuffix(part, "]"), max); err != nil {
			return nil, err
		}
		named = true
	}
	if !named {
		return nil, ErrArray
	}
	a.bounds(text)
	return a, nil
}

// leadingDigits is the number that a text begins with.
func leadingDigits(s string) string {
	i := 0
	for i < len(s) && s[i] >= '0' && s[i] <= '9' {
		i++
	}
	return s[:i]
}

// add reads one number or range.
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

// bounds works out what the SLURM_ARRAY_TASK_* variables say. The step is that of
// the first range written with one, whatever else the list has.
func (a *Array) bounds(text string) {
	a.Bounds = job.ArrayBounds{Count: uint32(a.Tasks.Len()), Min: uint32(a.Tasks.Next(0)), Max: uint32(a.Tasks.Max()), Step: 1}
	if _, step, ok := strings.Cut(text, ":"); ok {
		n, _ := ParseDigits(leadingDigits(step))
		a.Bounds.Step = uint32(n)
	}
}
