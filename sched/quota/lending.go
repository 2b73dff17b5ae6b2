package quota

import (
	"cmp"
	"math"
	"slices"

	"muster/accounting"
)

// WholeCluster is the Share of a job that needs all of some guaranteed TRES.
const WholeCluster = 1 << 24

// Loan is a pending job's request for resources beyond its guarantee.
type Loan struct {
	Account string
	Share   uint64 // see Ledger.Share
}

// Share returns the largest fraction of any guaranteed TRES that use amounts to, from 0 to
// WholeCluster.
func (l *Ledger) Share(use *accounting.InUse) uint64 {
	var share uint64
	for _, name := range l.tree.tres {
		share = max(share, l.shareOf(name, use.Get(name)))
	}
	return share
}

func (l *Ledger) shareOf(tres string, n uint64) uint64 {
	capacity, _ := l.capacity.Get(tres)
	if capacity == 0 {
		return 0
	}
	return proportion(WholeCluster, min(n, capacity), capacity)
}

// LendingOrder returns the indexes of loans in the order in which to grant them. At each level of
// the account tree, the next loan goes to the account that has borrowed least for its Fairshare,
// including the loans before. Ties, and the loans of one account, keep their order.
func (l *Ledger) LendingOrder(loans []Loan) []int {
	own := map[*account][]int{}
	for i, loan := range loans {
		a := l.tree.lookup(loan.Account)
		own[a] = append(own[a], i)
	}
	return l.orderWithin(l.tree.root, loans, own)
}

// orderWithin orders the loans of an account's subtree. Those of its own users count like the loans
// of a sub-account with one share that has borrowed nothing yet.
func (l *Ledger) orderWithin(a *account, loans []Loan, own map[*account][]int) []int {
	if len(a.children) == 0 {
		return own[a]
	}
	type rankedLoan struct {
		index int
		rank  uint64
		tie   int // never decreases within an account, which preserves the order of its sub-accounts
	}
	var ranked []rankedLoan
	add := func(indexes []int, borrowed uint64, shares uint32) {
		tie := 0
		for _, i := range indexes {
			tie = max(tie, i)
			ranked = append(ranked, rankedLoan{index: i, rank: lendingRank(borrowed, shares), tie: tie})
			borrowed += loans[i].Share
		}
	}
	add(own[a], 0, 1)
	for _, child := range a.children {
		add(l.orderWithin(child, loans, own), l.borrowedShare(child), child.shares)
	}
	slices.SortStableFunc(ranked, func(x, y rankedLoan) int { return cmp.Or(cmp.Compare(x.rank, y.rank), cmp.Compare(x.tie, y.tie)) })
	order := make([]int, len(ranked))
	for i := range ranked {
		order[i] = ranked[i].index
	}
	return order
}

// lendingRank returns the borrowed share per unit of Fairshare, in fixed point. No account can
// borrow more than the whole cluster, so the loans beyond that all come last.
func lendingRank(borrowed uint64, shares uint32) uint64 {
	if shares == 0 || borrowed >= WholeCluster {
		return math.MaxUint64
	}
	if shares == accounting.SharesOfParent {
		shares = 1
	}
	return borrowed << 32 / uint64(shares)
}

// borrowedShare returns the Share of an account's use beyond its guarantee.
func (l *Ledger) borrowedShare(a *account) uint64 {
	var share uint64
	for i, name := range l.tree.tres {
		guaranteed, _ := a.guarantee.Total.Get(name)
		share = max(share, l.shareOf(name, excess(a.used[i], guaranteed)))
	}
	return share
}
