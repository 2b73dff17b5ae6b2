package accounting

import (
	"fmt"
	"testing"

	"pgregory.net/rapid"

	"muster/partition"
)

// fakeBilling maps a counter to the billing of its running jobs.
type fakeBilling map[UsageKey]uint64

// InUse implements InUseSource.
func (b fakeBilling) InUse(key UsageKey) InUse { return InUse{Billing: b[key]} }

func (b fakeBilling) start(account, user, partition string, billing uint64) {
	for key := range UsageKeys(account, user, partition, "", "") {
		b[key] += billing
	}
}

// A job counts the same whether it is charged as it starts, found running, or has already run for
// the length of the lookahead.
func TestFairTree_LookaheadEqualsPastUsage(t *testing.T) {
	const lookahead = 100
	rapid.Check(t, func(t *rapid.T) {
		reg, used := randomTree(t)
		running := fakeBilling{}
		charged := NewFairTree(reg, used, running, lookahead)
		later := fakeUsage{}
		for _, a := range rapid.Permutation(reg.Assocs).Draw(t, "order") {
			if a.User == "" {
				continue
			}
			billing := rapid.Uint64Range(0, 4).Draw(t, "billing")
			charged.Charge(a, billing)
			charged.FairShare(a) // intermediate rankings must not affect the last
			running.start(a.Account, a.User, "main", billing)
			key := [2]string{a.Account, a.User}
			later[key] = Usage{Raw: used[key].Raw.Add(NewTRESSeconds(billing, lookahead))}
		}
		found := ComputeShares(reg, used, running, &partition.Priority{Lookahead: lookahead})
		for i, want := range ComputeShares(reg, later, nil, &partition.Priority{}) {
			if got := charged.FairShare(want.Assoc); got != want.Factor {
				t.Fatalf("%s: factor after Charge = %d, want %d", want.Assoc, got, want.Factor)
			}
			if found[i].Factor != want.Factor || found[i].NormUsage.Cmp(want.NormUsage) != 0 {
				t.Fatalf("%s: share with running jobs = %+v, want %+v", want.Assoc, found[i], want)
			}
		}
	})
}

func TestComputeShares_LookaheadOfPartitionAssociations(t *testing.T) {
	reg, err := NewRegistry().With([]Change{{Assoc: &Association{Account: RootAccount, User: "root", Partition: "gpu", Shares: 1}}})
	if err != nil {
		t.Fatal(err)
	}
	running := fakeBilling{}
	running.start(RootAccount, "root", "gpu", 3)
	running.start(RootAccount, "root", "cpu", 1)
	want := map[string]string{"": "1/4", "gpu": "3/4"}
	for _, s := range ComputeShares(reg, fakeUsage{}, running, &partition.Priority{Lookahead: 60})[1:] {
		if got := s.NormUsage.String(); got != want[s.Assoc.Partition] || !s.Usage.IsZero() {
			t.Errorf("%s: NormUsage = %s with usage %v, want %s without usage", s.Assoc, got, s.Usage.Raw, want[s.Assoc.Partition])
		}
	}
}

// BenchmarkFairTree measures the cost for each cycle and each start with 500 accounts of 10 users.
func BenchmarkFairTree(b *testing.B) {
	var changes []Change
	used := fakeUsage{}
	for i := range 5000 {
		account := fmt.Sprintf("a%03d", i/10)
		user := fmt.Sprintf("u%04d", i)
		changes = append(changes,
			Change{Account: &Account{Name: account}}, Change{Assoc: &Association{Account: account, Parent: RootAccount, Shares: 1}},
			Change{User: &User{Name: user}}, Change{Assoc: &Association{Account: account, User: user, Shares: 1}})
		used[[2]string{account, user}] = Usage{Raw: NewTRESSeconds(uint64(i*7919%1000), 1)}
	}
	reg, err := NewRegistry().With(changes)
	if err != nil {
		b.Fatal(err)
	}
	b.Run("New", func(b *testing.B) {
		for b.Loop() {
			NewFairTree(reg, used, fakeBilling{}, 60)
		}
	})
	b.Run("Charge", func(b *testing.B) {
		tree := NewFairTree(reg, used, fakeBilling{}, 60)
		for i := 0; b.Loop(); i++ {
			a := reg.Assocs[i*31%len(reg.Assocs)]
			tree.Charge(a, 1)
			tree.FairShare(a)
		}
	})
}
