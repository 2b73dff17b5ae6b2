package sched

import (
	"testing"

	"muster/accounting"
	"muster/job"
	"muster/sched/limits"
	"muster/test/accounts"
)

// A range of nodes is cut to the limit for one job, and to what others leave of that for all.
func TestNodeLimitsCutARange(t *testing.T) {
	nodes := func(n uint64) accounting.TRESList { return accounting.TRESList{{Name: "node", Count: n}} }
	for _, plan := range []func(*world) *Plan{(*world).plan, (*world).quick} {
		w := newWorld(6, 4)
		book := accounts.RegistryWithQOS(t, accounting.QOS{Limits: accounting.Limits{MaxTRES: nodes(3), GrpTRES: nodes(5)}})
		w.Limits = &limits.Accounts{Uses: accounts.NoUsage{}, Rules: accounting.NewRules(book, []string{"limits"})}
		ranged := func(j *job.Job) { ofRoot(j); j.Request.Size = job.Size{MinNodes: 1, MaxNodes: 6} }
		a, b := w.submit(ranged), w.submit(ranged)
		w.submit(ranged)
		p := plan(w)
		wantStarts(t, p, a, b)
		if x, y := len(p.Starts[0].Alloc.Nodes), len(p.Starts[1].Alloc.Nodes); x != 3 || y != 2 {
			t.Errorf("the jobs have %d and %d nodes, want 3 and 2", x, y)
		}
	}
}
