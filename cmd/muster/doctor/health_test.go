package doctor

import (
	"strings"
	"testing"

	"muster/api"
	"muster/health"
)

func TestHealth_ShowsWholeMonitorError(t *testing.T) {
	const cause = "libnvidia-ml.so.1: cannot open shared object file"
	node := api.NodeHealth{Name: "n1"}
	node.Status.Conditions = []health.Condition{{
		Action:  health.ActionDrain,
		Finding: health.Finding{Check: health.CheckGPUMonitor, Summary: "GPU monitor failed: libnvidia...", Evidence: cause},
	}}
	var r Report
	judgeHealth(&r, &api.HealthList{Nodes: []api.NodeHealth{node}})
	if len(r.Findings) != 1 || !strings.Contains(r.Findings[0].Problem, cause) {
		t.Errorf("got %+v, want one finding with %q", r.Findings, cause)
	}
}
