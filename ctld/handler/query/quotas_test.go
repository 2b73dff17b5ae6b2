package query

import (
	"fmt"
	"testing"

	"muster/accounting"
	"muster/api"
	"muster/sched/feed"
	"muster/sched/probe"
	"muster/sched/quota"
	"muster/state"
)

func (c *fakeCore) Guarantees() *quota.Report {
	return probe.ReportGuarantees(feed.New().Update(c.Snapshot()), c.Now())
}

func TestQuotas_PrivateData(t *testing.T) {
	const all = "root|3 bio|1 phys|2"
	for _, tc := range []struct {
		private, want string
	}{
		{"jobs", all},
		{"usage", "phys|2"},
		{"accounts", "phys|2"},
	} {
		t.Run(tc.private, func(t *testing.T) {
			c := newSharesCore(t)
			guarantee := func(account string, cpus uint64) accounting.Change {
				return accounting.Change{Assoc: &accounting.Association{Account: account, Parent: "root", GuaranteedTRES: accounting.TRESList{{Name: "cpu", Count: cpus}}}}
			}
			c.mustApply(t, &state.UpdateRegistry{BaseSerial: c.m.Snapshot().Registry().Serial, Changes: []accounting.Change{guarantee("bio", 1), guarantee("phys", 2)}})
			cluster := *c.m.Snapshot().Cluster()
			cluster.Policy.Permissions.PrivateData = []string{tc.private}
			c.mustApply(t, &state.Configure{Cluster: cluster})
			quotas := c.list(t, "alice", api.AccountingListQuery{Kinds: api.ListQuotas}).Quotas
			if got := describe(quotas, func(q *api.QuotaRecord) string { return fmt.Sprint(q.Account, "|", q.Guaranteed) }); got != tc.want {
				t.Errorf("alice sees %q, want %q", got, tc.want)
			}
		})
	}
}
