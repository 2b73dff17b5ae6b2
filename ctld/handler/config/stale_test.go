package config

import (
	"strings"
	"testing"

	"muster/api"
	"muster/conf"
	"muster/state"
	"muster/test/framework/handlertest"
)

func TestConfigure_RejectStale(t *testing.T) {
	const (
		hour    = 3_600_000
		extra   = "[[partition]]\nname = \"extra\"\n"
		another = "[[partition]]\nname = \"another\"\n"
	)
	for name, tt := range map[string]struct {
		source     string
		ageMS      int64
		appliedOn  string // host that applied configuration 2; the caller's is "login"
		wantReason string // empty if the file is accepted
	}{
		"unchanged and old":          {source: activeConfig + extra, ageMS: 2 * hour},
		"edited":                     {source: activeConfig + extra + another},
		"earlier text, fresh copy":   {source: activeConfig, wantReason: "text of the earlier configuration 1"},
		"older file":                 {source: activeConfig + "# old\n", ageMS: 2 * hour, wantReason: "before configuration 2"},
		"edited stale copy":          {source: activeConfig + another, appliedOn: "c1", wantReason: "edit of the earlier configuration 1"},
		"edited fresh copy":          {source: activeConfig + extra + another, appliedOn: "c1"},
		"reverted on the same host":  {source: activeConfig + another, appliedOn: "login"},
		"edited just after applying": {source: activeConfig + extra + another, ageMS: hour - 1000},
	} {
		t.Run(name, func(t *testing.T) {
			c := handlertest.NewFromConfig(t, activeConfig, Methods())
			second, err := conf.Parse("second", []byte(activeConfig+extra))
			if err != nil {
				t.Fatal(err)
			}
			apply := state.NewEnvelope(&state.Configure{Cluster: second.Cluster}, state.Actor{Host: tt.appliedOn}, state.RequestID{})
			if _, _, err := c.Propose(t.Context(), apply); err != nil {
				t.Fatal(err)
			}
			c.Time += hour
			request := &api.ConfigureRequest{Name: "cluster.toml", Source: tt.source, Commit: true, RejectStale: true, FileAgeMS: tt.ageMS}
			err = c.Call(t, 0, api.MethodConfigure, request, &api.ConfigureReply{})
			current := c.Snapshot().Configuration()
			if tt.wantReason == "" {
				if err != nil || current.Source != tt.source {
					t.Fatalf("got %v and configuration %d, want the file in force", err, current.Serial)
				}
				return
			}
			if err == nil || !strings.Contains(err.Error(), tt.wantReason) || !strings.Contains(err.Error(), "- partition extra") {
				t.Errorf("got %v, want %q and the difference", err, tt.wantReason)
			}
			if current.Serial != 2 {
				t.Errorf("configuration %d is in force, want 2", current.Serial)
			}
		})
	}
}
