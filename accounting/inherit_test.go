package accounting

import "testing"

// Per-job and per-user limits come from the nearest association that sets them. Grp limits are not
// inherited.
func TestEffectiveLimits(t *testing.T) {
	b, err := NewRegistry().With([]Change{
		{Account: &Account{Name: "a"}}, {Account: &Account{Name: "b"}}, {User: &User{Name: "u"}},
		{Assoc: &Association{Account: "a", Parent: RootAccount, Limits: Limits{
			MaxJobs: AtMost(5), MaxWall: AtMost(60), GrpJobs: AtMost(9), MaxTRES: TRESList{}.With("cpu", 3).With("mem", 7)}}},
		{Assoc: &Association{Account: "b", Parent: "a", Limits: Limits{MaxJobs: AtMost(2), MaxTRES: TRESList{}.With("cpu", 1)}}},
		{Assoc: &Association{Account: "b", User: "u", Limits: Limits{MaxSubmit: AtMost(8)}}},
	})
	if err != nil {
		t.Fatal(err)
	}
	l := b.EffectiveLimits(b.Assoc("b", "u", ""))
	cpu, _ := l.MaxTRES.Get("cpu")
	mem, _ := l.MaxTRES.Get("mem")
	if l.MaxJobs != AtMost(2) || l.MaxWall != AtMost(60) || l.MaxSubmit != AtMost(8) || l.GrpJobs != 0 || cpu != 1 || mem != 7 {
		t.Errorf("got %+v", l)
	}
	with := func(l Limits) *Association { return &Association{Parent: RootAccount, Limits: l} }
	before := b.Assoc("a", "", "")
	after := with(Limits{MaxJobs: AtMost(4), MaxWall: AtMost(60), GrpJobs: AtMost(1), MaxTRES: TRESList{}.With("cpu", 4).With("mem", 7)})
	reaches := InheritsChange(before, after)
	if reaches(b.Assoc("b", "", "")) {
		t.Error("b inherits a change to a limit that it sets itself")
	}
	if !reaches(with(Limits{MaxJobs: AtMost(1)})) || !reaches(with(Limits{MaxTRES: TRESList{}.With("cpu", 1)})) {
		t.Error("a change is not inherited by associations that lack the limit")
	}
	if only := InheritsChange(before, with(Limits{MaxJobs: AtMost(5), MaxWall: AtMost(60), MaxTRES: before.Limits.MaxTRES})); only(nil) {
		t.Error("a Grp limit is inherited")
	}
}

// The QOS list, default QOS and priority are inherited by associations that do not set them.
func TestInheritsChange_QOSAndPriority(t *testing.T) {
	old := &Association{}
	for name, x := range map[string]struct{ next, reached, kept Association }{
		"QOS":         {Association{QOS: []string{"high"}}, Association{QOS: []string{"+low"}}, Association{QOS: []string{"low"}}},
		"default QOS": {Association{DefaultQOS: "high"}, Association{}, Association{DefaultQOS: "low"}},
		"priority":    {Association{Priority: AtMost(3)}, Association{}, Association{Priority: AtMost(0)}},
	} {
		if reaches := InheritsChange(old, &x.next); !reaches(nil) || !reaches(&x.reached) || reaches(&x.kept) {
			t.Errorf("%s: must be inherited by exactly the associations that do not set it", name)
		}
	}
}
