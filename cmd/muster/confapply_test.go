package main

import (
	"strings"
	"testing"

	"muster/api"
	"muster/job"
)

func TestWritePreview(t *testing.T) {
	for _, c := range []struct {
		name string
		r    api.ConfigureReply
		want string
	}{
		{"identical", api.ConfigureReply{Serial: 3, Unchanged: true}, "No changes from the current configuration (3).\n"},
		{"formatting only", api.ConfigureReply{Serial: 3}, "Only comments or formatting differ from the current configuration (3).\n"},
		{"all", api.ConfigureReply{Changes: []string{"- node n3"}, Effects: []string{"something"}, Displaced: []string{"job 1 on n3: gone"}, Warnings: []string{"f:1: warning: hm"}},
			"f:1: warning: hm\n- node n3\nEffects:\n  something\nRequires --force:\n  job 1 on n3: gone\n"},
	} {
		var got strings.Builder
		if err := writePreview(&got, &c.r); err != nil || got.String() != c.want {
			t.Errorf("%s: %v\n%s\nwant\n%s", c.name, err, got.String(), c.want)
		}
	}
}

func TestWriteHistory(t *testing.T) {
	at := job.Time(1_700_000_000_000)
	r := api.ConfigHistoryReply{StaleNodes: "n[2-3]", Configs: []api.ConfigRecord{
		{Serial: 1, At: at, By: "c1", Host: "c1"},
		{Serial: 2, At: at, By: "alice", Host: "login", Forced: true},
		{Serial: 3, At: at, By: "root", Host: "c1", RollbackTo: 1},
	}}
	want := `NUMBER  SINCE                BY           SOURCE
1       2023-11-14T22:13:20  c1           file
2       2023-11-14T22:13:20  alice@login  file, forced
3       2023-11-14T22:13:20  root@c1      rollback to 1, current
Nodes with a stale configuration (no new jobs until updated): n[2-3]
`
	var got strings.Builder
	if err := writeHistory(&got, &r); err != nil || got.String() != want {
		t.Errorf("%v\n%s\nwant\n%s", err, got.String(), want)
	}
}
