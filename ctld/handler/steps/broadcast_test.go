package steps

import (
	"testing"

	"muster/api"
	"muster/job"
)

func TestDescribeMissingData_NamesOnlySourcesOfTheSameHost(t *testing.T) {
	j := &job.Job{Alloc: &job.Allocation{Generation: 1, Broadcasts: []job.Broadcast{{Host: "n1", Source: "/key"}, {Host: "login", Source: "/data"}}}}
	var g api.Grant
	describeMissingData(&g, j, &stepLayout{}, "login")
	if len(g.Broadcasts) != 2 || g.Broadcasts[0].Source != "" || g.Broadcasts[1].Source != "/data" || j.Alloc.Broadcasts[0].Source == "" {
		t.Errorf("the grant has %+v, and the job %+v", g.Broadcasts, j.Alloc.Broadcasts)
	}
}
