package accounting

import (
	"fmt"
	"math"
	"slices"
	"sort"
	"testing"

	"muster/partition"

	"pgregory.net/rapid"
)

// fakeUsage maps an account and user to their usage.
type fakeUsage map[[2]string]Usage

// Usage implements UsageSource.
func (s fakeUsage) Usage(account, user, _, _ string) *Usage {
	u := s[[2]string{account, user}]
	return &u
}

// randomTree generates accounts, users with every kind of shares, and their usage.
func randomTree(t *rapid.T) (*Registry, fakeUsage) {
	shares := rapid.SampledFrom([]uint32{0, 1, 1, 2, 5, 100, SharesOfParent})
	accounts := []string{RootAccount}
	changes := []Change{}
	used := fakeUsage{}
	for i := range rapid.IntRange(1, 6).Draw(t, "accounts") {
		name := fmt.Sprintf("a%d", i)
		parent := rapid.SampledFrom(accounts).Draw(t, "parent")
		accounts = append(accounts, name)
		changes = append(changes, Change{Account: &Account{Name: name}}, Change{Assoc: &Association{Account: name, Parent: parent, Shares: shares.Draw(t, "shares")}})
	}
	for i := range rapid.IntRange(1, 8).Draw(t, "users") {
		name := fmt.Sprintf("u%d", i)
		changes = append(changes, Change{User: &User{Name: name}})
		for _, account := range rapid.SliceOfNDistinct(rapid.SampledFrom(accounts), 1, 2, rapid.ID[string]).Draw(t, "in") {
			changes = append(changes, Change{Assoc: &Association{Account: account, User: name, Shares: shares.Draw(t, "share")}})
			// A few round numbers, so that there are ties.
			n := rapid.SampledFrom([]uint64{0, 0, 100, 200, 400, 12345}).Draw(t, "used")
			used[[2]string{account, name}] = Usage{Raw: NewTRESSeconds(n, 1)}
		}
	}
	reg, err := NewRegistry().With(changes)
	if err != nil {
		t.Fatal(err)
	}
	return reg, used
}

// oracle is an independent floating-point implementation of Slurm's documented fair-share
// algorithms, using maps and recursion.
type oracle struct {
	registry *Registry
	used     fakeUsage
	users    int
}

func (o *oracle) hasOwnShares(a *Association) bool { return a.Shares != SharesOfParent }

func (o *oracle) raw(a *Association) float64 {
	if a.User != "" {
		return float64(o.used.Usage(a.Account, a.User, "", "").Raw.Seconds())
	}
	sum := 0.0
	for _, c := range o.registry.Children(a.Account) {
		sum += o.raw(c)
	}
	return sum
}

// shareParent returns the nearest ancestor of a that has shares of its own.
func (o *oracle) shareParent(a *Association) *Association {
	parent := o.registry.ParentAssoc(a)
	for parent != nil && !o.hasOwnShares(parent) {
		parent = o.registry.ParentAssoc(parent)
	}
	return parent
}

// shareChildren returns the associations whose shareParent is a, in tree order.
func (o *oracle) shareChildren(a *Association) []*Association {
	if a.Account != RootAccount && !o.hasOwnShares(a) {
		return nil
	}
	return o.flattenChildren(a)
}

func (o *oracle) flattenChildren(a *Association) []*Association {
	var out []*Association
	for _, c := range o.registry.Children(a.Account) {
		out = append(out, c)
		if c.User == "" && !o.hasOwnShares(c) {
			out = append(out, o.flattenChildren(c)...)
		}
	}
	return out
}

func (o *oracle) norm(a *Association) float64 {
	if !o.hasOwnShares(a) {
		return o.norm(o.shareParent(a))
	}
	parent := o.shareParent(a)
	if parent == nil {
		return 0
	}
	sum := 0.0
	for _, c := range o.shareChildren(parent) {
		if o.hasOwnShares(c) {
			sum += float64(c.Shares)
		}
	}
	if sum == 0 {
		return 0
	}
	return float64(a.Shares) / sum
}

func ratio(a, b float64) float64 {
	if b == 0 {
		return 0
	}
	return a / b
}

func (o *oracle) levelFS(a *Association) float64 {
	switch {
	case !o.hasOwnShares(a) && a.User != "":
		return math.Inf(1)
	case !o.hasOwnShares(a):
		return 1e300
	case o.norm(a) == 0:
		return 0
	}
	return o.norm(a) / ratio(o.raw(a), o.raw(o.shareParent(a)))
}

// rank returns each user's rank, applying the rules for ties.
func (o *oracle) rank() map[*Association]int {
	ranks := map[*Association]int{}
	last, seen := 0, 0
	var visit func(a *Association, tied bool)
	visit = func(a *Association, tied bool) {
		list := o.shareChildren(a)
		sort.SliceStable(list, func(i, k int) bool {
			x := o.levelFS(list[i])
			y := o.levelFS(list[k])
			if !approxEqual(x, y) {
				return x > y
			}
			return list[i].User != "" && list[k].User == ""
		})
		for i, c := range list {
			if i > 0 {
				tied = approxEqual(o.levelFS(list[i-1]), o.levelFS(c))
			}
			if c.User == "" {
				visit(c, tied)
				continue
			}
			if !tied {
				last = o.users - seen
			}
			ranks[c] = last
			seen++
		}
	}
	visit(o.registry.Assoc(RootAccount, "", ""), false)
	return ranks
}

func approxEqual(a, b float64) bool {
	return a == b || !math.IsInf(a, 0) && !math.IsInf(b, 0) && math.Abs(a-b) <= 1e-12*math.Max(math.Abs(a), math.Abs(b))
}

func TestFairTree_MatchesOracle(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		reg, used := randomTree(t)
		o := &oracle{registry: reg, used: used}
		for _, a := range reg.Assocs {
			if a.User != "" {
				o.users++
			}
		}
		ranks := o.rank()
		all := o.raw(reg.Assoc(RootAccount, "", ""))
		list := ComputeShares(reg, used, &partition.Priority{})
		if len(list) != len(reg.Assocs) {
			t.Fatalf("%d shares of %d associations", len(list), len(reg.Assocs))
		}
		for _, s := range list[1:] {
			a := s.Assoc
			assertNear(t, a, "norm", s.NormShares, o.norm(a))
			assertNear(t, a, "effective", s.EffectiveUsage, ratio(o.raw(a), o.raw(o.shareParent(a))))
			assertNear(t, a, "normal", s.NormUsage, ratio(o.raw(a), all))
			if want := o.levelFS(a); o.hasOwnShares(a) && (s.LevelFS == nil) != math.IsInf(want, 1) {
				t.Fatalf("%s: LevelFS %v, want %g", a, s.LevelFS, want)
			} else if s.LevelFS != nil {
				assertNear(t, a, "level", s.LevelFS, want)
			}
			if a.User != "" && int(s.Rank) != ranks[a] {
				t.Fatalf("%s: rank %d, want %d of %d", a, s.Rank, ranks[a], o.users)
			}
		}
	})
}

type float64er interface{ Float64() (float64, bool) }

func assertNear(t *rapid.T, a *Association, name string, got float64er, want float64) {
	if x, _ := got.Float64(); !approxEqual(x, want) {
		t.Fatalf("%s: %s is %g, want %g", a, name, x, want)
	}
}

func TestClassicFairShare_MatchesOracle(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		reg, used := randomTree(t)
		o := &oracle{registry: reg, used: used}
		root := reg.Assoc(RootAccount, "", "")
		all := o.raw(root)
		var norm, effective func(a *Association) float64
		norm = func(a *Association) float64 {
			parent := o.shareParent(a)
			switch {
			case a == root:
				return 0
			case !o.hasOwnShares(a):
				return norm(parent)
			case parent == root:
				return o.norm(a)
			}
			return o.norm(a) * norm(parent)
		}
		effective = func(a *Association) float64 {
			parent := o.shareParent(a)
			u := ratio(o.raw(a), all)
			switch {
			case a == root:
				return 1
			case parent == root:
				return u
			case !o.hasOwnShares(a) || !slices.ContainsFunc(o.shareChildren(parent), func(c *Association) bool { return o.hasOwnShares(c) && c.Shares > 0 }):
				return effective(parent)
			}
			return u + (effective(parent)-u)*o.norm(a)
		}
		for _, s := range ComputeShares(reg, used, &partition.Priority{Classic: true, DampeningFactor: 2})[1:] {
			a := s.Assoc
			assertNear(t, a, "norm", s.NormShares, norm(a))
			assertNear(t, a, "effective", s.EffectiveUsage, effective(a))
			of := a
			if !o.hasOwnShares(a) {
				of = o.shareParent(a)
			}
			want := 0.0
			if n := norm(of); n > 0 && a.User != "" {
				want = math.Pow(2, -effective(of)/n/2)
			}
			if got := float64(s.Factor) / float64(One); math.Abs(got-want) > 1e-9 {
				t.Fatalf("%s: fair share %g, want %g", a, got, want)
			}
		}
	})
}

// The example from Slurm's Fair Tree document: tied siblings share a rank.
func TestFairTree_TiesShareRank(t *testing.T) {
	reg := newTestRegistry(t, Change{User: &User{Name: "bob"}}, Change{Assoc: &Association{Account: "lab", User: "bob", Shares: 1}},
		Change{User: &User{Name: "eve"}}, Change{Assoc: &Association{Account: "lab", User: "eve", Shares: 1}})
	used := fakeUsage{{"lab", "ann"}: {Raw: NewTRESSeconds(10, 1)}, {"lab", "bob"}: {Raw: NewTRESSeconds(10, 1)}, {"lab", "eve"}: {Raw: NewTRESSeconds(30, 1)}}
	got := map[string]uint32{}
	for _, s := range ComputeShares(reg, used, &partition.Priority{}) {
		if s.Assoc.User != "" {
			got[s.Assoc.User] = s.Rank
		}
	}
	if got["root"] != 4 || got["ann"] != 3 || got["bob"] != 3 || got["eve"] != 1 {
		t.Errorf("got %v", got)
	}
}
