package views

import (
	"testing"

	"muster/api"
	"muster/api/pages"
	"muster/ctld/service"
	"muster/test/framework/handlertest"
)

func TestPlanPrivateData(t *testing.T) {
	tests := []struct {
		privateData    string
		partition      string
		wantDenied     bool
		wantPartitions int
	}{
		{"", "p", false, 1},
		{"'nodes'", "", true, 0},
		{"'partitions'", "", false, 0},
		{"'partitions'", "p", true, 0},
	}
	for _, tt := range tests {
		config := "[[node]]\nnames = 'n1'\ncpus = 1\nmemory = 100\n[[partition]]\nname = 'p'\nnodes = 'n1'\n[policy]\nprivate_data = [" + tt.privateData + "]"
		alice := &service.Request{Caller: api.Caller{Authority: api.AuthorityLogin, UID: 1000, User: "alice"}}
		plan, err := new(planView).plan(t.Context(), handlertest.NewFromConfig(t, config), alice, &pages.PlanQuery{Partition: tt.partition})
		if (err != nil) != tt.wantDenied || err == nil && len(plan.Partitions) != tt.wantPartitions {
			t.Errorf("%+v: got %+v, %v", tt, plan, err)
		}
	}
}
