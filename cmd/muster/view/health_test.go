package view

import (
	"strings"
	"testing"

	"muster/api"
	"muster/health"
)

func formatHealth(t *testing.T, nodes ...api.NodeHealth) string {
	t.Helper()
	var out strings.Builder
	if err := WriteHealth(&out, &api.HealthList{Nodes: nodes}, false); err != nil {
		t.Fatal(err)
	}
	return strings.Join(strings.Fields(out.String()), " ")
}

func TestWriteHealth_SilentNodeIsNotHealthy(t *testing.T) {
	text := formatHealth(t,
		api.NodeHealth{Name: "alive", Base: api.NodeIdle},
		api.NodeHealth{Name: "asleep", Base: api.NodeIdle, Flags: api.NodePoweredDown | api.NodeNoResponse},
		api.NodeHealth{Name: "dead", Base: api.NodeMixed, Flags: api.NodeNoResponse},
		api.NodeHealth{Name: "new", Base: api.NodeUnknown},
	)
	for _, want := range []string{"Nodes: 2 healthy, 2 blocked", "dead mixed* blocked", "dead it does not respond", "new it does not respond"} {
		if !strings.Contains(text, want) {
			t.Errorf("%q lacks %q", text, want)
		}
	}
}

func TestWriteHealth_ExhaustedRepairSaysWhatToDo(t *testing.T) {
	repairing := func(name string, r health.Repair) api.NodeHealth {
		return api.NodeHealth{Name: name, Base: api.NodeIdle, Status: health.Status{Repairs: []health.Repair{r}}}
	}
	text := formatHealth(t,
		repairing("n1", health.Repair{Phase: health.PhaseExhausted}),
		repairing("n2", health.Repair{Phase: health.PhaseExhausted, Device: "gpu0"}), // the node's steps follow
	)
	if !strings.Contains(text, "Reboot n1 or") || !strings.HasSuffix(text, "muster health clear n1") {
		t.Errorf("got %q, want advice for n1 only", text)
	}
}
