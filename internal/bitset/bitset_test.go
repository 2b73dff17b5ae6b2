package bitset

import (
	"slices"
	"testing"

	"pgregory.net/rapid"
)

func TestNextAndNextGap(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := &Set{}
		for range rapid.IntRange(0, 4).Draw(t, "ranges") {
			lo := rapid.IntRange(0, 300).Draw(t, "lo")
			s.AddRange(lo, lo+rapid.IntRange(0, 150).Draw(t, "length"))
		}
		i := rapid.IntRange(0, 500).Draw(t, "from")
		gap := i
		for s.Has(gap) {
			gap++
		}
		if got := s.NextGap(i); got != gap {
			t.Fatalf("%v: gap after %d at %d, want %d", s.Slice(), i, got, gap)
		}
		next := -1
		for k := i; k <= s.Max(); k++ {
			if s.Has(k) {
				next = k
				break
			}
		}
		if got := s.Next(i); got != next {
			t.Fatalf("%v: member after %d is %d, want %d", s.Slice(), i, got, next)
		}
	})
}

func TestLowest(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := Of(rapid.SliceOf(rapid.IntRange(0, 300)).Draw(t, "members")...)
		n := rapid.IntRange(0, 40).Draw(t, "n")
		got := s.Lowest(n)
		if want := s.Slice(); n > len(want) {
			if got != nil {
				t.Fatalf("%v has %d lowest members: %v", want, n, got.Slice())
			}
		} else if !slices.Equal(got.Slice(), want[:n]) || len(got.Words()) > 0 && got.Words()[len(got.Words())-1] == 0 {
			t.Fatalf("the %d lowest of %v are %v", n, want, got.Slice())
		}
	})
}

func TestLenRange(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := Of(rapid.SliceOf(rapid.IntRange(0, 300)).Draw(t, "members")...)
		lo := rapid.IntRange(0, 350).Draw(t, "lo")
		hi := rapid.IntRange(lo, 400).Draw(t, "hi")
		want := Range(lo, hi)
		want.Intersect(s)
		if s.LenRange(lo, hi) != want.Len() {
			t.Fatalf("%v has %d members from %d to %d", s.Slice(), s.LenRange(lo, hi), lo, hi)
		}
	})
}
