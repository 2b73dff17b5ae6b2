package accounting

import "testing"

type accruing map[UsageKey]uint64

// Use implements Uses.
func (a accruing) Use(h UsageKey) InUse { return InUse{Accruing: a[h]} }

// The limits of the QOS go before those of associations, and the nearest association
// that has any before those above it.
func TestWhichLimitHoldsForAge(t *testing.T) {
	held := accruing{{Kind: HeldByQOS, QOS: "q"}: 3, {Kind: HeldByQOSUser, QOS: "q", User: "u"}: 2,
		{Kind: HeldByAssoc, Account: "a", User: "u"}: 2, {Kind: HeldByAccount, Account: "a"}: 6}
	n := AtMost
	for _, c := range []struct {
		name       string
		qos        QOS
		user, acct Limits
		room       uint64
		limited    bool
	}{
		{name: "none"},
		{"QOS", QOS{Limits: Limits{GrpJobsAccrue: n(4)}}, Limits{MaxJobsAccrue: n(2)}, Limits{}, 1, true},
		{"the smaller of the QOS", QOS{Limits: Limits{GrpJobsAccrue: n(9)}, PerUser: Part{JobsAccrue: n(3)}}, Limits{}, Limits{}, 1, true},
		{"user", QOS{}, Limits{MaxJobsAccrue: n(7)}, Limits{GrpJobsAccrue: n(6)}, 5, true},
		{"handed down", QOS{}, Limits{}, Limits{MaxJobsAccrue: n(3)}, 1, true},
		{"account", QOS{}, Limits{}, Limits{GrpJobsAccrue: n(8)}, 2, true},
		{"full", QOS{}, Limits{}, Limits{GrpJobsAccrue: n(5)}, 0, true},
	} {
		c.qos.Name = "q"
		b, err := Initial().With([]Change{{QOS: &c.qos}, {Account: &Account{Name: "a"}}, {Assoc: &Association{Account: "a", Parent: RootAccount, Limits: c.acct}},
			{User: &User{Name: "u", Default: "a"}}, {Assoc: &Association{Account: "a", User: "u", Limits: c.user}}})
		if err != nil {
			t.Fatal(err)
		}
		k := &LimitRequest{Account: "a", User: "u", QOS: "q"}
		if room, limited := RulesOf(b, []string{"limits"}).Accrues(held, k); room != c.room || limited != c.limited {
			t.Errorf("%s: room %d, limited %v; want %d, %v", c.name, room, limited, c.room, c.limited)
		}
		if _, limited := RulesOf(b, []string{"associations"}).Accrues(held, k); limited {
			t.Errorf("%s: limited though limits are not enforced", c.name)
		}
	}
}
