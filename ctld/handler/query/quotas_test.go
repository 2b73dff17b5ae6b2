package query

import (
	"testing"

	"muster/accounting"
	"muster/state"
)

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
			cluster.Policy.PrivateData = []string{tc.private}
			c.mustApply(t, &state.Configure{Cluster: cluster})
			if got := c.table(t, "alice", "quota", "account", "guaranteed"); got != tc.want {
				t.Errorf("alice sees %q, want %q", got, tc.want)
			}
		})
	}
}
