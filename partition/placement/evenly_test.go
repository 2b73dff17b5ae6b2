package placement

import (
	"math"
	"slices"
	"testing"
)

// One by one this would never end.
func TestManyTasksAreDealtAtOnce(t *testing.T) {
	const each = math.MaxInt / 4
	pl := &Placer{picks: []int{0, 1, 2}, room: []int{math.MaxInt, 5, math.MaxInt}}
	if got, want := pl.evenly(2*each+6), []int{each + 1, 5, each}; !slices.Equal(got, want) {
		t.Errorf("dealt %v, want %v", got, want)
	}
}
