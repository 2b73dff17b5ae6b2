package fit

import (
	"slices"
	"testing"

	"muster/internal/bitset"
)

func TestPickCores(t *testing.T) {
	tests := []struct {
		name            string
		open, preferred *bitset.Set
		count           int
		want            []int
	}{
		{"no preference", bitset.Range(0, 8), &bitset.Set{}, 2, []int{0, 1}},
		{"preferred cores", bitset.Range(0, 8), bitset.Range(4, 8), 2, []int{4, 5}},
		{"too few preferred cores", bitset.Range(0, 8), bitset.Of(6, 7), 3, []int{0, 6, 7}},
		{"preferred core is busy", bitset.Of(1, 5), bitset.Of(4, 5), 2, []int{1, 5}},
		{"too few open cores", bitset.Of(1), bitset.Of(1), 2, nil},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			if got := pickCores(tt.open, tt.preferred, tt.count).Slice(); !slices.Equal(got, tt.want) {
				t.Errorf("pickCores = %v, want %v", got, tt.want)
			}
		})
	}
}
