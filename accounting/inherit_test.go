package accounting

import "testing"

// Limits of jobs and users come from the nearest association that has them; Grp
// limits do not come down.
func TestEffectiveLimits(t *testing.T) {
	b, err := Initial().With([]Change{
		{Account: &Account{Name: "a"}}, {Account: &Account{Name: "b"}}, {User: &User{Name: "u"}},
		{Assoc: &Association{Account: "a", Parent: RootAccount, Limits: Limits{
			MaxJobs: AtMost(5), MaxWall: AtMost(60), GrpJobs: AtMost(9), MaxTRES: Amounts{}.With("cpu", 3).With("mem", 7)}}},
		{Assoc: &Association{Account: "b", Parent: "a", Limits: Limits{MaxJobs: AtMost(2), MaxTRES: Amounts{}.With("cpu", 1)}}},
		{Assoc: &Association{Account: "b", User: "u", Limits: Limits{MaxSubmit: AtMost(8)}}},
	})
	if err != nil {
		t.Fatal(err)
	}
	l := b.Effective(b.Assoc("b", "u", ""))
	cpu, _ := l.MaxTRES.Get("cpu")
	mem, _ := l.MaxTRES.Get("mem")
	if l.MaxJobs != AtMost(2) || l.MaxWall != AtMost(60) || l.MaxSubmit != AtMost(8) || l.GrpJobs != 0 || cpu != 1 || mem != 7 {
		t.Errorf("got %+v", l)
	}
	with := func(l Limits) *Association { return &Association{Parent: RootAccount, Limits: l} }
	before := b.Assoc("a", "", "")
	after := with(Limits{MaxJobs: AtMost(4), MaxWall: AtMost(60), GrpJobs: AtMost(1), MaxTRES: Amounts{}.With("cpu", 4).With("mem", 7)})
	reaches := Inherited(before, after)
	if reaches(b.Assoc("b", "", "")) {
		t.Error("a change of what b has itself reaches b")
	}
	if !reaches(with(Limits{MaxJobs: AtMost(1)})) || !reaches(with(Limits{MaxTRES: Amounts{}.With("cpu", 1)})) {
		t.Error("a change of what others lack does not reach them")
	}
	if only := Inherited(before, with(Limits{MaxJobs: AtMost(5), MaxWall: AtMost(60), MaxTRES: before.Limits.MaxTRES})); only(nil) {
		t.Error("a Grp limit is handed down")
	}
}

// QOS, the default QOS and the priority come down, too, to those that have none.
func TestWhatElseIsInherited(t *testing.T) {
	old := &Association{}
	for name, x := range map[string]struct{ next, reached, kept Association }{
		"QOS":         {Association{QOS: []string{"high"}}, Association{QOS: []string{"+low"}}, Association{QOS: []string{"low"}}},
		"default QOS": {Association{Default: "high"}, Association{}, Association{Default: "low"}},
		"priority":    {Association{Priority: AtMost(3)}, Association{}, Association{Priority: AtMost(0)}},
	} {
		if reaches := Inherited(old, &x.next); !reaches(nil) || !reaches(&x.reached) || reaches(&x.kept) {
			t.Errorf("%s: not handed down to those that lack it alone", name)
		}
	}
}
