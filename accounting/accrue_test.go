package accounting

import "testing"

type fakeAccruing map[UsageKey]uint64

// InUse implements InUseSource.
func (a fakeAccruing) InUse(h UsageKey) InUse { return InUse{Accruing: a[h]} }

// QOS limits take precedence over association limits, and the nearest association with a limit
// over its ancestors.
func TestAccrueSlots_LimitPrecedence(t *testing.T) {
	held := fakeAccruing{{Kind: HeldByQOS, QOS: "q"}: 3, {Kind: HeldByQOSUser, QOS: "q", User: "u"}: 2,
		{Kind: HeldByAssoc, Account: "a", User: "u"}: 2, {Kind: HeldByAccount, Account: "a"}: 6}
	n := AtMost
	for _, c := range []struct {
		name       string
		qos        QOS
		user, acct Limits
		slots      uint64
		limited    bool
	}{
		{name: "none"},
		{"QOS", QOS{Limits: Limits{GrpJobsAccrue: n(4)}}, Limits{MaxJobsAccrue: n(2)}, Limits{}, 1, true},
		{"smallest QOS limit", QOS{Limits: Limits{GrpJobsAccrue: n(9)}, PerUser: MemberLimits{JobsAccrue: n(3)}}, Limits{}, Limits{}, 1, true},
		{"user", QOS{}, Limits{MaxJobsAccrue: n(7)}, Limits{GrpJobsAccrue: n(6)}, 5, true},
		{"inherited", QOS{}, Limits{}, Limits{MaxJobsAccrue: n(3)}, 1, true},
		{"account", QOS{}, Limits{}, Limits{GrpJobsAccrue: n(8)}, 2, true},
		{"full", QOS{}, Limits{}, Limits{GrpJobsAccrue: n(5)}, 0, true},
	} {
		c.qos.Name = "q"
		reg, err := NewRegistry().With([]Change{{QOS: &c.qos}, {Account: &Account{Name: "a"}}, {Assoc: &Association{Account: "a", Parent: RootAccount, Limits: c.acct}},
			{User: &User{Name: "u", DefaultAccount: "a"}}, {Assoc: &Association{Account: "a", User: "u", Limits: c.user}}})
		if err != nil {
			t.Fatal(err)
		}
		req := &LimitRequest{Account: "a", User: "u", QOS: "q"}
		if slots, limited := NewRules(reg, []string{"limits"}).AccrueSlots(held, req); slots != c.slots || limited != c.limited {
			t.Errorf("%s: got %d slots, limited %v; want %d, %v", c.name, slots, limited, c.slots, c.limited)
		}
		if _, limited := NewRules(reg, []string{"associations"}).AccrueSlots(held, req); limited {
			t.Errorf("%s: limited though limits are not enforced", c.name)
		}
	}
}
