package quota

import (
	"math/bits"
	"slices"
)

// Balance is the state of one TRES for an account, including its sub-accounts.
type Balance struct {
	TRES string
	// Guaranteed is the account's guarantee or, if it has none for the TRES, the sum of those of
	// its sub-accounts.
	Guaranteed uint64
	Used       uint64
	// Borrowed is the use above the guarantee. An account without one borrows only while the pool
	// from which it draws is overdrawn.
	Borrowed uint64
	// Lent is the unused part of the guarantee that other accounts occupy. Only Balances sets it.
	Lent uint64
}

// Balance returns an account's balance of one of the TRES that t.TRES lists, without Lent.
func (t *Tree) Balance(accountName, tres string) Balance {
	i, ok := slices.BinarySearch(t.tres, tres)
	if !ok {
		return Balance{TRES: tres}
	}
	a := t.lookup(accountName)
	b := Balance{TRES: tres, Used: a.used[i]}
	b.Guaranteed, _ = a.guarantee.Total.Get(tres)
	b.Borrowed = excess(b.Used, b.Guaranteed)
	if p := a.poolFor(tres); p != nil && a.pools[tres] == nil {
		b.Borrowed = min(b.Borrowed, excess(p.used, p.size))
	}
	return b
}

// Balances returns every account's balance of a TRES, keyed by account name. capacity is the
// amount of the TRES in the cluster.
//
// Borrowers occupy the nearest idle capacity: the part of their parent's guarantee that no
// sub-account is guaranteed, then their siblings' unused guarantees, and then the same one level
// up. At the top, the cluster's capacity takes the place of the parent's guarantee. Siblings lend
// in proportion to their unused guarantees.
func (t *Tree) Balances(tres string, capacity uint64) map[string]Balance {
	all := make(map[string]Balance, len(t.accounts))
	root := t.Balance(t.root.name, tres)
	if t.root.pools[tres] == nil {
		root.Borrowed = 0 // the cluster has no one to borrow from
	}
	all[t.root.name] = root
	t.addChildBalances(all, t.root, max(capacity, root.Guaranteed))
	return all
}

// addChildBalances adds the balances of the descendants of parent to all, which has the parent's.
// size is the capacity that the parent divides among them.
func (t *Tree) addChildBalances(all map[string]Balance, parent *account, size uint64) {
	own := all[parent.name]
	occupied := min(own.Used, size) + own.Lent
	balances := make([]Balance, len(parent.children))
	var idle uint64
	for i, child := range parent.children {
		balances[i] = t.Balance(child.name, own.TRES)
		idle += excess(balances[i].Guaranteed, balances[i].Used)
	}
	// Whatever is still free counts toward the children's guarantees first.
	lent := excess(idle, size-occupied)
	for i, child := range parent.children {
		b := balances[i]
		if unused := excess(b.Guaranteed, b.Used); unused > 0 && lent > 0 {
			b.Lent = proportion(lent, unused, idle)
			lent -= b.Lent
			idle -= unused
		}
		all[child.name] = b
		t.addChildBalances(all, child, b.Guaranteed)
	}
}

// proportion returns n*part/whole, rounded down. n must not exceed whole.
func proportion(n, part, whole uint64) uint64 {
	hi, lo := bits.Mul64(n, part)
	quotient, _ := bits.Div64(hi, lo, whole)
	return quotient
}
