package taskset

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"

	"muster/internal/bitset"
	"muster/internal/wire"
)

// randomPair returns the same random set as a Set and as a plain bitmap.
func randomPair(rng *rand.Rand) (*Set, *bitset.Set) {
	var parts []*Set
	want := bitset.Of()
	for range rng.IntN(4) {
		lo := rng.IntN(400)
		hi := lo + rng.IntN(600)
		step := []int{1, 1, 2, 3, 16, 64, 65, 200}[rng.IntN(8)]
		parts = append(parts, Stride(lo, hi, step))
		for i := lo; i < hi; i += step {
			want.Add(i)
		}
	}
	return Union(parts...), want
}

func checkSame(t *testing.T, op string, got *Set, want *bitset.Set) {
	t.Helper()
	if !slices.Equal(got.Slice(), want.Slice()) || got.Len() != want.Len() || got.Max() != want.Max() {
		t.Fatalf("%s = %v (%d members, max %d), want %v", op, got.Slice(), got.Len(), got.Max(), want.Slice())
	}
	for i := range 1100 {
		if got.Has(i) != want.Has(i) || got.Next(i) != want.Next(i) || got.NextGap(i) != want.NextGap(i) {
			t.Fatalf("%s: Has, Next or NextGap of %d is wrong in %v", op, i, want.Slice())
		}
	}
	encoded := wire.Encode(nil, got)
	if !bytes.Equal(encoded, wire.Encode(nil, Of(want.Slice()...))) {
		t.Fatalf("%s: the encoding of %v is not canonical", op, want.Slice())
	}
	var decoded Set
	if err := wire.Decode(encoded, &decoded); err != nil || !slices.Equal(decoded.Slice(), want.Slice()) {
		t.Fatalf("%s: decoded %v, %v; want %v", op, decoded.Slice(), err, want.Slice())
	}
}

func TestSet_MatchesBitmap(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for range 300 {
		a, bitsA := randomPair(rng)
		b, bitsB := randomPair(rng)
		checkSame(t, "Union", a, bitsA)
		if a.Overlaps(b) != bitsA.Overlaps(bitsB) {
			t.Fatalf("Overlaps is wrong for %v and %v", a.Slice(), b.Slice())
		}
		both := bitsA.Clone()
		both.Intersect(bitsB)
		checkSame(t, "Intersect", a.Intersect(b), both)
		bitsA.Subtract(bitsB)
		checkSame(t, "Without", a.Without(b), bitsA)
	}
}

func TestSet_Size(t *testing.T) {
	for name, s := range map[string]*Set{
		"two high indices": Of(999_999, 999_998),
		"range":            Range(1, 4_000_000),
		"two strides":      Union(Stride(0, 1_000_000, 2), Stride(1, 1_000_000, 4)),
	} {
		if encoded := len(wire.Encode(nil, s)); s.Bytes() > 48 || encoded > 48 {
			t.Errorf("%s: %d bytes in memory and %d encoded, want at most 48", name, s.Bytes(), encoded)
		}
	}
}
