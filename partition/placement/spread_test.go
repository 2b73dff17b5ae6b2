package placement

import (
	"math"
	"slices"
	"testing"
)

// Distributing these tasks one at a time would never finish.
func TestSpreadEvenly_HugeTaskCount(t *testing.T) {
	const perSocket = math.MaxInt / 4
	capacities := []int{math.MaxInt, 5, math.MaxInt}
	if got, want := spreadEvenly(2*perSocket+6, capacities), []int{perSocket + 1, 5, perSocket}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
