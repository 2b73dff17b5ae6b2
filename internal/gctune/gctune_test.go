package gctune

import (
	"runtime/metrics"
	"testing"
)

func currentPercent() uint64 {
	sample := []metrics.Sample{{Name: "/gc/gogc:percent"}}
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}

func TestSetPercent_EnvironmentWins(t *testing.T) {
	initial := currentPercent()
	for _, tt := range []struct {
		gogc string
		want uint64
	}{{"", 321}, {"50", initial}} {
		t.Setenv("GOGC", tt.gogc)
		restore := SetPercent(321)
		if got := currentPercent(); got != tt.want {
			t.Errorf("with GOGC=%q, percent = %d, want %d", tt.gogc, got, tt.want)
		}
		restore()
		if got := currentPercent(); got != initial {
			t.Errorf("with GOGC=%q, restored percent = %d, want %d", tt.gogc, got, initial)
		}
	}
}
