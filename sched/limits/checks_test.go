package limits

import (
	"testing"

	"pgregory.net/rapid"

	"muster/accounting"
	"muster/job"
	"muster/test/accounts"
)

// What the checks remember is what the limits would say: yes or no is the same for
// each job of a long row of asks and starts. Whom a glance lets pass, the limits do, too.
func TestChecksAgreeWithLimits(t *testing.T) {
	let := 0
	payer := &Payer{Number: 1, Account: "root", User: "root", QOS: "q"}
	rapid.Check(t, func(rt *rapid.T) {
		q := accounting.QOS{Limits: accounting.Limits{
			GrpTRES: accounting.Amounts{{Name: "cpu", Count: rapid.Uint64Range(0, 40).Draw(rt, "cpus")}, {Name: "gres/gpu", Count: rapid.Uint64Range(0, 6).Draw(rt, "gpus")}},
			MaxWall: accounting.Bound(rapid.Uint64Range(0, 30).Draw(rt, "wall")),
			GrpJobs: accounting.Bound(rapid.Uint64Range(0, 8).Draw(rt, "jobs")),
		}}
		limits := &Accounts{Uses: accounts.Idle{}, Rules: accounting.RulesOf(accounts.Book(t, q), []string{"limits"})}
		l := limits.Begin(0)
		for range rapid.IntRange(1, 40).Draw(rt, "asks") {
			k := accounting.Ask{Account: "root", User: "root", Partition: "p", QOS: "q", Wall: job.Minutes(rapid.Uint32Range(1, 40).Draw(rt, "limit"))}
			k.Want = accounting.Use{Jobs: 1, CPUs: rapid.Uint64Range(1, 12).Draw(rt, "want"), Nodes: 1}
			if n := rapid.Uint64Range(0, 3).Draw(rt, "gpu"); n > 0 {
				k.Want.Others = k.Want.Others.With("gres/gpu", n)
			}
			want := l.Rules.StartAtLeast(l, &k)
			got := l.bars(l.checksOf(l.compiledFor(&k), &k), &k)
			if got.Is() != want.Is() {
				rt.Fatalf("%+v: the checks say %v %q, the limits say %v %q", k, got.Reason, got.Detail, want.Reason, want.Detail)
			}
			l.Bars(payer, &k.Want, k.Partition, k.Wall) // numbers the checks
			if glance := GlanceOf(&k.Want); l.Lets(l.ScopeOf(k.Partition), 1, &glance, k.Wall) {
				if let++; want.Is() {
					rt.Fatalf("%+v passes at a glance, the limits say %v %q", k, want.Reason, want.Detail)
				}
			}
			if !want.Is() && rapid.Bool().Draw(rt, "start") {
				j := &job.Job{Owner: &job.Owner{User: "root"}, Account: "root", QOS: "q"}
				a := job.Allocation{Partition: "p", CPUs: uint32(k.Want.CPUs), Nodes: make([]job.Share, 1)}
				if n, ok := k.Want.Others.Get("gres/gpu"); ok {
					a.Nodes[0].Devices = []job.DeviceShare{{Name: "gpu", Count: n}}
				}
				l.Started(j, &a, k.Wall)
			}
		}
	})
	if let == 0 {
		t.Error("nobody passed at a glance")
	}
}
