package main

import (
	"strings"
	"testing"

	"muster/api"
)

func TestUpgradeStatus_PrintsNoControlCharactersOfAHost(t *testing.T) {
	liar := api.DaemonBuild{Kind: api.DaemonAgent, Name: "login", Build: api.Build{Release: "\x1b[2J\ncontroller 0.2.0"}}
	var out strings.Builder
	err := newUpgradeStatus(&api.VersionsReply{Cluster: 1, Daemons: []api.DaemonBuild{liar}}).print(&out)
	if got := out.String(); err != nil || strings.Contains(got, "\x1b") || strings.Contains(got, "\ncontroller") {
		t.Errorf("got %q, %v", got, err)
	}
}
