package steps

import (
	"slices"
	"strings"
	"testing"

	"muster/api"
)

// Spawn requests from the nodes must not be able to overload srun's host.
func TestSpawn_LimitsSpawnedPrograms(t *testing.T) {
	app := newApplication(&stepRunner{grant: &api.Grant{Nodes: make([]api.GrantNode, 1)}})
	for range maxSpawned {
		app.spawnSlots <- struct{}{}
	}
	app.handleFence(0, &api.Fence{Name: spawnPrefix + "1", Pairs: []string{spawnCount, "1", spawnArg, "true"}})
	if got := app.results[0].pending; len(got) != 1 || !strings.Contains(got[0].Pairs[1], "too many") {
		t.Errorf("answers = %v, want a refusal", got)
	}
}

func TestSpawnRequest_ConfinesOnlyRoot(t *testing.T) {
	for _, tt := range []struct {
		uid         uint32
		asked, want []string
		isRefused   bool
	}{
		{uid: 1000},
		{uid: 1000, asked: []string{"n1"}, want: []string{"n1"}},
		{want: []string{"n2"}},
		{asked: []string{"n2", "n1"}, isRefused: true},
	} {
		r := &spawnRequest{nodes: tt.asked}
		if err := r.confine(tt.uid, "n2"); (err != nil) != tt.isRefused || err == nil && !slices.Equal(r.nodes, tt.want) {
			t.Errorf("%+v: got %q, %v", tt, r.nodes, err)
		}
	}
}
