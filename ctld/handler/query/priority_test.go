package query

import (
	"testing"

	"muster/partition"
	"muster/sched/priority"
)

// sprio shows TRES factors rounded when weighted and as fractions when normalized.
func TestFormatTRESPriority(t *testing.T) {
	parts := []priority.TRESTerm{{Name: "cpu", Requested: 2, Total: 3, Weight: 1_000_000}, {Name: "gres/gpu", Requested: 1, Total: 8, Weight: 2_500}}
	if got, want := formatWeightedTRES(parts), "cpu=667,gres/gpu=0"; got != want {
		t.Errorf("weighted: %s, want %s", got, want)
	}
	if got, want := formatNormalizedTRES(parts), "cpu=0.67,gres/gpu=0.13"; got != want {
		t.Errorf("shares: %s, want %s", got, want)
	}
	if got, want := formatTRESWeights([]partition.TRESWeight{{TRES: "cpu", Weight: 1_000_000}, {TRES: "gres/gpu", Weight: 2_500}}), "cpu=1000,gres/gpu=2.5"; got != want {
		t.Errorf("weights: %s, want %s", got, want)
	}
}
