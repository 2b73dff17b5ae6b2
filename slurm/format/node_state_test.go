package format

import (
	"strings"
	"testing"

	"muster/api"
)

// The expected values were recorded from Slurm 26.05.
func TestNodeState_PowerFlags(t *testing.T) {
	const booting = api.NodeCloud | api.NodeNoResponse | api.NodePoweringUp
	for _, tc := range []struct {
		base                  api.NodeBase
		flags                 api.NodeFlag
		short, complete, json string
	}{
		{api.NodeIdle, api.NodeCloud | api.NodePoweredDown, "idle~", "IDLE+CLOUD+POWERED_DOWN", "IDLE+CLOUD+POWERED_DOWN"},
		{api.NodeIdle, api.NodeCloud | api.NodePoweringDown, "idle%", "IDLE+CLOUD+POWERING_DOWN", "IDLE+CLOUD+POWERING_DOWN"},
		{api.NodeIdle, api.NodeCloud | api.NodeDrain | api.NodePoweredDown, "drain~", "IDLE+CLOUD+DRAIN+POWERED_DOWN", "IDLE+CLOUD+DRAIN+POWERED_DOWN"},
		{api.NodeMixed, booting, "mix#", "MIXED+CLOUD+NOT_RESPONDING+POWERING_UP", "MIXED+CLOUD+NOT_RESPONDING+POWERING_UP"},
		{
			api.NodeAllocated, booting | api.NodePowerDown, "alloc#",
			"ALLOCATED+CLOUD+POWER_DOWN+NOT_RESPONDING+POWERING_UP", "ALLOCATED+CLOUD+NOT_RESPONDING+POWERING_UP+POWER_DOWN",
		},
	} {
		if got := NodeState(tc.base, tc.flags, true); got != tc.short {
			t.Errorf("sinfo shows %s as %s, want %s", tc.complete, got, tc.short)
		}
		if got := strings.Join(NodeStateNameList(tc.base, tc.flags), "+"); got != tc.complete {
			t.Errorf("scontrol shows %s, want %s", got, tc.complete)
		}
		if got := strings.Join(NodeStateJSON(tc.base, tc.flags), "+"); got != tc.json {
			t.Errorf("JSON has %s, want %s", got, tc.json)
		}
	}
}
