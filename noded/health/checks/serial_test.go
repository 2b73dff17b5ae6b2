package checks

import (
	"testing"

	"muster/gres/gpumon"
	"muster/health"
	"muster/noded/telemetry"
)

func TestFinding_NamesTheSerialNumberOrElseTheUUID(t *testing.T) {
	for want, sample := range map[string]gpumon.Sample{
		"1652923000001": {Serial: "1652923000001", UUID: "GPU-9f3a"},
		"GPU-9f3a":      {UUID: "GPU-9f3a"},
	} {
		if got := onGPU(&telemetry.GPU{Name: "gpu3", Sample: sample}, health.Finding{}).Serial; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
