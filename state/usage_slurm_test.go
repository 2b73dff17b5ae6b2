package state

import (
	"fmt"
	"math"
	"math/big"
	"os"
	"strings"
	"testing"

	"muster/accounting"
	"muster/job"
)

// testdata/decay.txt records a job history on slurmctld 22.05.8 and the resulting output of sshare
// -l, with a half-life of five minutes, a calculation period of one minute, and limits enforced.
// Replaying the history must yield the same usage and fair shares to within 1 part in 10,000.
func TestUsage_MatchesSlurm(t *testing.T) {
	text, err := os.ReadFile("testdata/decay.txt")
	if err != nil {
		t.Fatal(err)
	}
	h := newHarness(t)
	c := testCluster("n1", "n2", "n3", "n4")
	c.Policy.Priority.HalfLife = 300
	h.must(&Configure{Cluster: c})
	users := map[string]uint32{"physics": 5, "optics": 3, "chem": 3}
	for _, a := range []accounting.Association{{Account: "physics", Parent: "root", Shares: 40}, {Account: "optics", Parent: "physics", Shares: 3}, {Account: "chem", Parent: "root", Shares: 20}} {
		h.must(h.registryUpdate(accounting.Change{Account: &accounting.Account{Name: a.Account}}, accounting.Change{Assoc: &a},
			accounting.Change{User: &accounting.User{Name: "user", DefaultAccount: "physics"}},
			accounting.Change{Assoc: &accounting.Association{Account: a.Account, User: "user", Shares: users[a.Account]}}))
	}
	ids := map[string]job.ID{}
	compared := 0
	for line := range strings.Lines(string(text)) {
		f := strings.Fields(line)
		var at, billing int64
		if f[0] != "share" {
			fmt.Sscan(f[1], &at)
			h.now = job.Time(at * 1000)
		}
		switch f[0] {
		case "start":
			fmt.Sscan(f[4], &billing)
			id := h.submitAt(f[3])
			start := h.startCmd(id, job.NoTask, len(ids)%4, fmt.Sprint("n", 1+len(ids)/4))
			start.Alloc.Billing = uint64(billing)
			h.now = job.Time(at*1000 - 1000)
			h.must(start)
			ids[f[2]] = id
		case "end":
			id := ids[f[2]]
			node := h.job(id).Alloc.Nodes[0].Name
			h.must(&AttemptReport{Job: id, Attempt: h.job(id).Attempt.Number, Node: node, Ended: true, Released: true, At: job.Time(at * 1000)})
		case "pass":
			h.now -= 1000
			h.must(&DecayUsage{})
		case "share":
			compared++
			compareShare(t, h.m.Snapshot(), f[1:])
		}
	}
	if compared != 7 {
		t.Errorf("%d lines of sshare were compared, want 7", compared)
	}
}

// submitAt submits a job under an account, just before the current time.
func (h *harness) submitAt(account string) job.ID {
	now := h.now
	h.now -= 2000
	id := h.submit(func(n *NewJob) { n.Account = account })
	h.now = now
	return id
}

// compareShare checks the state against the fields of one line of sshare output: account, user,
// RawUsage, NormUsage, EffectvUsage, FairShare and LevelFS. "-" marks an absent value.
func compareShare(t *testing.T, r *Snapshot, f []string) {
	t.Helper()
	for _, s := range accounting.ComputeShares(r.Registry(), r, &r.Cluster().Policy.Priority) {
		user := s.Assoc.User
		if user == "" {
			user = "-"
		}
		if s.Assoc.Account != f[0] || user != f[1] {
			continue
		}
		value := func(x *big.Rat) float64 {
			if x == nil {
				return math.Inf(1)
			}
			v, _ := x.Float64()
			return v
		}
		got := []float64{float64(s.Usage.Raw.Seconds()), value(s.NormUsage), value(s.EffectiveUsage), 0, value(s.LevelFS)}
		if s.Users > 0 {
			got[3] = float64(s.Rank) / float64(s.Users)
		}
		for i, text := range f[2:] {
			var want float64
			if _, err := fmt.Sscan(text, &want); err != nil {
				continue // absent value
			}
			if math.Abs(got[i]-want) > 1e-4*want+1e-6 && got[i] != want {
				t.Errorf("%s %s, column %d: %g, Slurm has %g", f[0], f[1], i+3, got[i], want)
			}
		}
		return
	}
	t.Errorf("%s %s is not among the shares", f[0], f[1])
}
