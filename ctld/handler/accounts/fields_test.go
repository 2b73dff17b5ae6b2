package accounts

import (
	"testing"

	"muster/accounting"
	"muster/api"
	"muster/slurm"
)

// TRES limits are set, adjusted and removed individually.
func TestSetTRES_PerResource(t *testing.T) {
	q := accounting.QOS{Name: "q"}
	for _, x := range []struct{ value, want string }{ // an empty want means an error
		{"cpu=16,mem=32g", "cpu=16,mem=32G"},
		{"gres/gpu=2", "cpu=16,mem=32G,gres/gpu=2"},
		{"cpu=-1", "mem=32G,gres/gpu=2"},
		{"mem-=8g,gres/gpu+=2", "mem=24G,gres/gpu=4"},
		{"mem=-1,gres/gpu=-1,node-=3", "node=0"},
		{"node+=4611686018427387903", "node=4611686018427387903"},
		{"node+=1", ""},
		{"node++=1", ""},
		{"node+=-1", ""},
	} {
		err := setQOSField(&q, api.Pair{Name: "grptres", Value: x.value})
		if got := slurm.FormatTRESList(q.Limits.GrpTRES); (err != nil) != (x.want == "") || err == nil && got != x.want {
			t.Errorf("%s: %q, %v", x.value, got, err)
		}
	}
	if err := setQOSField(&q, api.Pair{Name: "grptres", Op: "+", Value: "cpu=1"}); err == nil {
		t.Error("GrpTRES+=cpu=1 was accepted, want an error")
	}
	if err := setQOSField(&q, api.Pair{Name: "minpriothreshold", Value: "5"}); err != nil {
		t.Error(err)
	}
}
