package check

import (
	"slices"
	"time"
)

func (s Span) length() time.Duration { return s.To.Sub(s.From) }

func (s Span) contains(t time.Time) bool { return !t.Before(s.From) && !t.After(s.To) }

func (s Span) overlaps(other Span) bool { return !s.From.After(other.To) && !other.From.After(s.To) }

func (s Span) widen(before, after time.Duration) Span {
	return Span{s.From.Add(-before), s.To.Add(after)}
}

// around returns a period around a point in time.
func around(t time.Time, before, after time.Duration) Span { return Span{t, t}.widen(before, after) }

// without returns the length of the parts of s that lie in none of the other spans.
func (s Span) without(others []Span) time.Duration {
	var rest time.Duration
	for _, other := range slices.SortedFunc(slices.Values(others), func(a, b Span) int { return a.From.Compare(b.From) }) {
		if s.overlaps(other) {
			rest += max(other.From.Sub(s.From), 0)
			s.From = other.To
		}
	}
	return rest + max(s.length(), 0)
}

// span returns the longest period for which the record can stand, given its rounding.
func (r *Record) span() Span { return Span{r.Start, r.End.Add(rounding)} }

// holdsAt reports whether the record holds its resources at the end of the second that begins at t.
func (r *Record) holdsAt(t time.Time) bool { return !t.Before(r.Start) && t.Before(r.End) }

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

func earlier(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}
