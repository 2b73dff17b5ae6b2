package limits

import (
	"testing"

	"pgregory.net/rapid"

	"muster/accounting"
	"muster/job"
	"muster/test/framework/accounts"
)

// Over a long sequence of requests and starts, the cached checks give the same verdict as the full
// rules, and QuickCheck never passes a job that the rules refuse.
func TestCheckCache_AgreesWithRules(t *testing.T) {
	passed := 0
	subject := &Subject{Number: 1, Account: "root", User: "root", QOS: "q"}
	rapid.Check(t, func(rt *rapid.T) {
		q := accounting.QOS{Limits: accounting.Limits{
			GrpTRES: accounting.TRESList{{Name: "cpu", Count: rapid.Uint64Range(0, 40).Draw(rt, "cpus")}, {Name: "gres/gpu", Count: rapid.Uint64Range(0, 6).Draw(rt, "gpus")}},
			MaxWall: accounting.Bound(rapid.Uint64Range(0, 30).Draw(rt, "wall")),
			GrpJobs: accounting.Bound(rapid.Uint64Range(0, 8).Draw(rt, "jobs")),
		}}
		limits := &Accounts{Uses: accounts.NoUsage{}, Rules: accounting.NewRules(accounts.RegistryWithQOS(t, q), []string{"limits"})}
		l := limits.Begin(0)
		for range rapid.IntRange(1, 40).Draw(rt, "asks") {
			k := accounting.LimitRequest{Account: "root", User: "root", Partition: "p", QOS: "q", Wall: job.Minutes(rapid.Uint32Range(1, 40).Draw(rt, "limit"))}
			k.Want = accounting.InUse{Jobs: 1, CPUs: rapid.Uint64Range(1, 12).Draw(rt, "want"), Nodes: 1}
			if n := rapid.Uint64Range(0, 3).Draw(rt, "gpu"); n > 0 {
				k.Want.Others = k.Want.Others.With("gres/gpu", n)
			}
			want := l.Rules.CheckStartUnplaced(l, &k)
			got := l.checkCached(l.cacheFor(l.limitsForRequest(&k), &k), &k)
			if got.Refused() != want.Refused() {
				rt.Fatalf("%+v: the cache returned %v %q, the rules %v %q", k, got.Reason, got.Detail, want.Reason, want.Detail)
			}
			l.CheckMinimum(subject, &k.Want, k.Partition, k.Wall) // registers the subject for QuickCheck
			if compact := NewMinUsage(&k.Want); l.QuickCheck(l.ScopeOf(k.Partition), 1, &compact, k.Wall) {
				passed++
				if want.Refused() {
					rt.Fatalf("%+v passed QuickCheck, but the rules returned %v %q", k, want.Reason, want.Detail)
				}
			}
			if !want.Refused() && rapid.Bool().Draw(rt, "start") {
				j := &job.Job{Owner: &job.Owner{User: "root"}, Account: "root", QOS: "q"}
				a := job.Allocation{Partition: "p", CPUs: uint32(k.Want.CPUs), Nodes: make([]job.Share, 1)}
				if n, ok := k.Want.Others.Get("gres/gpu"); ok {
					a.Nodes[0].GRES = []job.GRESShare{{Name: "gpu", Count: n}}
				}
				l.RecordStart(j, &a, k.Wall)
			}
		}
	})
	if passed == 0 {
		t.Error("no job passed QuickCheck")
	}
}

// A job within the budget allowance also passes the limits on resource-minutes.
func TestBudgetAllowance_WithinLimits(t *testing.T) {
	passed, barred := 0, 0
	rapid.Check(t, func(rt *rapid.T) {
		var q accounting.QOS
		on := rapid.SampledFrom([]*accounting.TRESList{&q.Limits.GrpTRESMins, &q.Limits.GrpTRESRunMins, &q.Limits.MaxTRESMins, &q.PerUser.TRESRunMins, &q.PerAccount.TRESRunMins}).Draw(rt, "limit")
		*on = on.With(rapid.SampledFrom([]string{"cpu", "node", "gres/gpu"}).Draw(rt, "of"), 1<<rapid.IntRange(16, 32).Draw(rt, "minutes"))
		l := (&Accounts{Uses: accounts.NoUsage{}, Rules: accounting.NewRules(accounts.RegistryWithQOS(t, q), []string{"limits", "safe"})}).Begin(0)
		subject := &Subject{Number: 1, Account: "root", User: "root", QOS: "q"}
		l.CheckMinimum(subject, &accounting.InUse{Jobs: 1}, "p", 1)
		for range 30 {
			some := func() uint64 { return 1 << rapid.IntRange(0, 18).Draw(rt, "bits") }
			k := l.subjectRequest(subject, "p")
			k.Wall, k.Want = job.Minutes(some()), accounting.InUse{Jobs: 1, CPUs: some(), Nodes: some(), Others: accounting.TRESList{{Name: "gres/gpu", Count: some()}}}
			compact := NewMinUsage(&k.Want)
			refusal := l.Rules.CheckStartUnplaced(l, &k)
			switch passes := l.QuickCheck(l.ScopeOf("p"), 1, &compact, k.Wall); {
			case passes && refusal.Refused():
				rt.Fatalf("%+v passed QuickCheck, but the rules returned %q", k, refusal.Detail)
			case passes:
				passed++
			case refusal.Refused():
				barred++
			}
		}
	})
	if passed == 0 || barred == 0 {
		t.Errorf("%d passed QuickCheck and %d were refused; want some of each", passed, barred)
	}
}
