package limits

import (
	"reflect"
	"testing"

	"muster/accounting"
	"muster/job"
	"muster/test/framework/accounts"
)

// The cached total of an account's subtree equals the recomputed sum after starts in any
// subaccount.
func TestBelow_TracksStarts(t *testing.T) {
	b := accounts.RegistryWithQOS(t, accounting.QOS{})
	for _, x := range [][2]string{{"a", "root"}, {"b", "a"}, {"c", "a"}, {"d", "root"}} {
		next, err := b.With([]accounting.Change{{Account: &accounting.Account{Name: x[0]}},
			{Assoc: &accounting.Association{Account: x[0], Parent: x[1], Shares: 1}}})
		if err != nil {
			t.Fatal(err)
		}
		b = next
	}
	l := (&Accounts{Uses: accounts.NoUsage{}, Rules: accounting.NewRules(b, []string{"limits"})}).Begin(0)
	for i, account := range []string{"b", "d", "a", "b", "c", "root"} {
		l.SubtreeInUse([]string{"root", "a", "b", "c", "d", "a"}[i])
		j := &job.Job{Owner: &job.Owner{User: "root"}, Account: account, QOS: "q"}
		l.RecordStart(j, &job.Allocation{Partition: "p", CPUs: 1 << i, Nodes: make([]job.Share, 1)}, 1)
		for _, name := range []string{"root", "a", "b", "c", "d"} {
			if got, want := l.SubtreeInUse(name), b.SubtreeInUse(l, name); !reflect.DeepEqual(got, want) {
				t.Errorf("after a start in %s: %s and below hold %+v, want %+v", account, name, got, want)
			}
		}
	}
	if got := l.SubtreeInUse("a").CPUs; got != 1|4|8|16 {
		t.Errorf("a holds %d CPUs", got)
	}
}
