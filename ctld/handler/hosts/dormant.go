package hosts

import (
	"slices"

	"muster/api"
	"muster/conf"
	"muster/conf/dormant"
	"muster/ctld/service"
	"muster/internal/english"
	"muster/state"
)

// checkSettings is the name of the check that finds settings without effect.
const checkSettings = "settings"

// maxDormant bounds its findings.
const maxDormant = 1000

// dormantProblems returns a warning for each setting of the cluster that has no effect.
func dormantProblems(snap *state.Snapshot) ([]api.HostProblem, error) {
	file, err := conf.ParseAccepted("the active configuration", []byte(snap.Cluster().Source), snap.Cluster().Defaults)
	if err != nil {
		return nil, err
	}
	var found []dormant.Setting
	for _, k := range file.Dormant {
		found = append(found, k.Setting)
	}
	cluster := service.Prerequisites(snap, snap.Registry())
	found = dormant.Added(nil, slices.Concat(found, cluster.InFile(), cluster.InRegistry()))
	var problems []api.HostProblem
	for _, s := range found[:min(len(found), maxDormant)] {
		fix := "Add what is missing, or remove the setting."
		if s.Cause == dormant.NeedsEnforcement {
			fix = "Enforce it, or remove it. Review all limits first: one that is used up, such as GrpTRESMins, then ends running jobs."
		}
		problems = append(problems, api.HostProblem{Check: checkSettings, Text: s.String(), Fix: fix})
	}
	if more := len(found) - maxDormant; more > 0 {
		problems = append(problems, api.HostProblem{Check: checkSettings, Text: "the list omits " + english.Count(more, "further setting") + " without effect",
			Fix: "Correct the others, and run muster doctor again."})
	}
	return problems, nil
}
