package config

import (
	"slices"
	"testing"

	"muster/api"
	"muster/conf"
	"muster/conf/settings"
	"muster/test/framework/handlertest"
)

func TestConfigure_ReadsEachTextUnderItsOwnDefaults(t *testing.T) {
	first, err := conf.ParseUnder("first", []byte(activeConfig), settings.SlurmDefaults)
	if err != nil {
		t.Fatal(err)
	}
	c := handlertest.NewUnconfigured(Methods())
	c.Configure(t, first.Cluster)
	apply := func(req *api.ConfigureRequest, want settings.Defaults) (reply api.ConfigureReply) {
		t.Helper()
		req.Commit = true
		if err := c.Call(t, 0, api.MethodConfigure, req, &reply); err != nil {
			t.Fatal(err)
		}
		snap := c.Snapshot()
		takesTurns := snap.Cluster().Policy.Priority.TakeTurns
		if snap.Cluster().Defaults != want || snap.Configuration().Defaults != want || takesTurns != (want == settings.RecommendedDefaults) {
			t.Fatalf("the cluster has the defaults %s, its history %s, and take_turns = %t; want %s", snap.Cluster().Defaults, snap.Configuration().Defaults, takesTurns, want)
		}
		return reply
	}

	if reply := apply(edited(), settings.SlurmDefaults); !reply.Unchanged {
		t.Errorf("the same file changes %q", reply.Changes)
	}
	reply := apply(edited(`name = "test"`, "name = \"test\"\ndefaults = \"recommended\""), settings.RecommendedDefaults)
	if !slices.Contains(reply.Changes, "~ defaults: slurm -> recommended") || !slices.Contains(reply.Changes, "~ priority: take_turns: false -> true") {
		t.Errorf("the choice changes %q", reply.Changes)
	}
	if reply := apply(edited(), settings.RecommendedDefaults); len(reply.Changes) > 0 {
		t.Errorf("removing the key changes %q", reply.Changes)
	}
	// Configurations 1 and 3 have the same text.
	if reply := apply(&api.ConfigureRequest{RollbackTo: 1}, settings.SlurmDefaults); !slices.Contains(reply.Changes, "~ priority: take_turns: true -> false") {
		t.Errorf("the undo changes %q", reply.Changes)
	}
	apply(&api.ConfigureRequest{RollbackPrevious: true}, settings.RecommendedDefaults)
}
