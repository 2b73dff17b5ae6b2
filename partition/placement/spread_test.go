package placement

import (
	"math"
	"slices"
	"testing"
)

// Distributing these tasks one at a time would never finish.
func TestSpreadEvenly_HugeTaskCount(t *testing.T) {
	const perSocket = math.MaxInt / 4
	pl := &Placer{picks: []int{0, 1, 2}, pickedCapacity: []int{math.MaxInt, 5, math.MaxInt}}
	if got, want := pl.spreadEvenly(2*perSocket+6), []int{perSocket + 1, 5, perSocket}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
