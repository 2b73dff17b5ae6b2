package fit

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"muster/job"
	"muster/sched/profile"
)

func TestBounds_KeepOnlyStrongest(t *testing.T) {
	withCores := func(cores int64) size {
		return size{perNode: profile.Amount{Cores: cores}, nodes: 1, duration: 10}
	}
	small := bound{size: withCores(2), notBefore: 5}
	large := bound{size: withCores(4), notBefore: 5}

	var list bounds
	for _, b := range []bound{large, small, large} {
		list.add(b)
	}
	if want := (bounds{small}); !slices.Equal(list, want) {
		t.Errorf("bounds = %+v, want %+v", list, want)
	}
	if got := list.notBefore(&large.size); got != 5 {
		t.Errorf("bound of a larger job = %d, want 5", got)
	}
	if got := list.notBefore(new(withCores(1))); got != 0 {
		t.Errorf("bound of a smaller job = %d, want none", got)
	}
}

func TestBounds_LimitLength(t *testing.T) {
	var list bounds
	for i := range int64(2 * maxBounds) { // no size is within another
		list.add(bound{size: size{perNode: profile.Amount{Cores: 1000 - i, MemoryMB: i}}, notBefore: job.Time(1 + i)})
	}
	if len(list) != maxBounds {
		t.Errorf("kept %d bounds, want %d", len(list), maxBounds)
	}
}

// The bounds are sound only if a job fits wherever a job of a larger size does.
func TestSize_SmallerJobFitsWhereLargerFits(t *testing.T) {
	compared := 0
	rapid.Check(t, func(t *rapid.T) {
		f := drawFinder(t, true)
		queries := drawQueries(t, f)
		for _, large := range queries {
			largeSize, ok := large.size()
			if !ok || !fitsAt(f, large, f.now) {
				continue
			}
			for _, small := range queries {
				smallSize, ok := small.size()
				if !ok || small == large || small.set != large.set || !smallSize.within(&largeSize) {
					continue
				}
				compared++
				if !fitsAt(f, small, f.now) {
					t.Fatalf("%+v fits, but the smaller %+v does not", large.request(), small.request())
				}
			}
		}
	})
	if !testing.Short() && compared == 0 {
		t.Error("no sizes were comparable")
	}
}
