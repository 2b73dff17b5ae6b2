package limits

import (
	"testing"

	"pgregory.net/rapid"

	"muster/accounting"
	"muster/job"
	"muster/test/framework/accounts"
)

// drawAmounts generates limits on a random subset of TRES.
func drawAmounts(t *rapid.T, name string, limit uint64) accounting.TRESList {
	var out accounting.TRESList
	for _, r := range []string{"cpu", "gres/gpu", "node"} {
		if rapid.IntRange(0, 2).Draw(t, name+" "+r) == 0 {
			out = out.With(r, rapid.Uint64Range(0, limit).Draw(t, name+" of "+r))
		}
	}
	return out
}

func drawBound(t *rapid.T, name string, limit uint64) accounting.Bound {
	if rapid.IntRange(0, 2).Draw(t, name) > 0 {
		return 0
	}
	return accounting.AtMost(rapid.Uint64Range(0, limit).Draw(t, name+" at most"))
}

func drawLimits(t *rapid.T, name string, assoc bool) accounting.Limits {
	l := accounting.Limits{GrpJobs: drawBound(t, name+" GrpJobs", 12), GrpTRES: drawAmounts(t, name+" GrpTRES", 60),
		MaxTRES: drawAmounts(t, name+" MaxTRES", 14), MaxWall: drawBound(t, name+" MaxWall", 40)}
	if assoc {
		l.MaxJobs = drawBound(t, name+" MaxJobs", 8)
	}
	if rapid.IntRange(0, 15).Draw(t, name+" minutes") == 0 {
		l.MaxTRESMins = accounting.TRESList{{Name: "cpu", Count: 200}}
	}
	return l
}

// drawRegistry generates account x with subaccount y, users a and b, and random limits on all of
// them. User a in y has a separate association for partition p.
func drawRegistry(t *rapid.T) *accounting.Registry {
	q := accounting.QOS{Name: "q", Limits: drawLimits(t, "qos", false)}
	for _, own := range []*accounting.MemberLimits{&q.PerAccount, &q.PerUser} {
		own.Jobs = drawBound(t, "per jobs", 8)
		own.TRES = drawAmounts(t, "per TRES", 40)
	}
	list := []accounting.Change{{QOS: &q}}
	for _, x := range [][2]string{{"x", "root"}, {"y", "x"}} {
		list = append(list, accounting.Change{Account: &accounting.Account{Name: x[0]}},
			accounting.Change{Assoc: &accounting.Association{Account: x[0], Parent: x[1], Shares: 1, QOS: []string{"q"}, Limits: drawLimits(t, x[0], true)}})
	}
	for _, x := range [][3]string{{"a", "x"}, {"a", "y"}, {"b", "y"}, {"a", "y", "p"}} {
		list = append(list, accounting.Change{User: &accounting.User{Name: x[0], DefaultAccount: x[1]}},
			accounting.Change{Assoc: &accounting.Association{User: x[0], Account: x[1], Partition: x[2], Shares: 1, Limits: drawLimits(t, x[0]+x[1]+x[2], true)}})
	}
	b, err := accounting.NewRegistry().With(list)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// Over a sequence of requests and starts by several users, the counters agree with the full rules.
// A cached refusal must be one that the rules gave for the same or a smaller request.
func TestCounters_AgreeWithRules(t *testing.T) {
	kinds := map[string]int{}
	rapid.Check(t, func(rt *rapid.T) {
		l := (&Accounts{Uses: accounts.NoUsage{}, Rules: accounting.NewRules(drawRegistry(rt), []string{"limits", "qos"})}).Begin(0)
		said := map[string]bool{}
		for range rapid.IntRange(1, 60).Draw(rt, "asks") {
			who := rapid.SampledFrom([][2]string{{"a", "x"}, {"a", "y"}, {"b", "y"}}).Draw(rt, "who")
			k := accounting.LimitRequest{User: who[0], Account: who[1], QOS: "q", Partition: rapid.SampledFrom([]string{"p", "o"}).Draw(rt, "partition"),
				Wall: rapid.SampledFrom([]job.Minutes{0, 1, 20, 35, job.Unlimited}).Draw(rt, "limit")}
			k.Want = accounting.InUse{Jobs: 1, CPUs: rapid.Uint64Range(1, 12).Draw(rt, "want"), Nodes: rapid.Uint64Range(1, 2).Draw(rt, "nodes")}
			if n := rapid.Uint64Range(0, 3).Draw(rt, "gpu"); n > 0 {
				k.Want.Others = k.Want.Others.With("gres/gpu", n)
			}
			refusal := l.Rules.CheckLimitsUnplaced(l, &k)
			got := l.checkCached(l.cacheFor(l.limitsForRequest(&k), &k), &k)
			said[refusal.Detail] = true
			if l.cacheFor(l.limitsForRequest(&k), &k).counters.exact {
				kinds["exact"]++
				if refusal.Refused() != got.Refused() || !said[got.Detail] {
					rt.Fatalf("%+v: the counters returned %v %q, the rules %v %q", k, got.Reason, got.Detail, refusal.Reason, refusal.Detail)
				}
			}
			kinds[refusal.Reason.String()]++
			if !refusal.Refused() && rapid.Bool().Draw(rt, "start") {
				j := &job.Job{Owner: &job.Owner{User: k.User}, Account: k.Account, QOS: "q"}
				a := job.Allocation{Partition: k.Partition, CPUs: uint32(k.Want.CPUs), Nodes: make([]job.Share, k.Want.Nodes)}
				if n, ok := k.Want.Others.Get("gres/gpu"); ok {
					a.Nodes[0].GRES = []job.GRESShare{{Name: "gpu", Count: n}}
				}
				l.RecordStart(j, &a, k.Wall)
			}
		}
	})
	if len(kinds) < 8 {
		t.Errorf("too few distinct outcomes were generated: %v", kinds)
	}
}
