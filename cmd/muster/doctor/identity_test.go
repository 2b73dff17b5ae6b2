package doctor

import (
	"strings"
	"testing"
	"time"

	"muster/api"
	"muster/job"
	"muster/partition"
)

func TestClones_NameBothAddresses(t *testing.T) {
	var r Report
	judgeClones(&r, &api.NodeList{Nodes: []api.NodeRecord{{Name: "n1", Clones: []partition.Clone{{Address: "10.0.0.2", OriginalAddress: "10.0.0.1"}}}, {Name: "n2"}}})
	if len(r.Findings) != 1 || !strings.Contains(r.Findings[0].Problem, "10.0.0.1 is the node, and the clone 10.0.0.2") {
		t.Errorf("got %+v", r.Findings)
	}
}

func TestRollback_FadesWithTime(t *testing.T) {
	const at = job.Time(1_800_000_000_000)
	severities := func(age time.Duration) (list []string) {
		var r Report
		judgeRollback(&r, &api.NodeList{Now: at.Add(age), Nodes: []api.NodeRecord{{Name: "n1"}, {Name: "n2", RollbackAt: at}, {Name: "n3", RollbackAt: at}}}, "c1")
		for _, f := range r.Findings {
			list = append(list, f.Severity)
		}
		return list
	}
	fresh, old, forgotten := severities(time.Minute), severities(24*time.Hour), severities(30*24*time.Hour)
	if len(fresh) != 1 || fresh[0] != Error || len(old) != 1 || old[0] != Warning || len(forgotten) != 0 {
		t.Errorf("after a minute: %v; a day: %v; a month: %v", fresh, old, forgotten)
	}
}
