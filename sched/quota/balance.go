package quota

import "math/bits"

// Balance is the state of one TRES for an account, including its sub-accounts.
type Balance struct {
	TRES string
	// Guaranteed is the account's guarantee or, if it has none for the TRES, the sum of those of
	// its sub-accounts.
	Guaranteed uint64
	// Used is what running jobs hold or make unusable, and Blocked the part that they do not hold.
	Used, Blocked uint64
	// IsUsed is set even if the use is a fraction that Used rounds to 0.
	IsUsed bool
	// Borrowed is the use above the guarantee. An account without one borrows only while the pool
	// from which it draws is overdrawn.
	Borrowed uint64
	// Lent is the unused part of the guarantee that other accounts occupy. Only Balances sets it.
	Lent uint64
}

// Balance returns an account's current balance of a TRES, without Lent.
func (l *Ledger) Balance(accountName, tres string) Balance {
	r, typeIndex := l.parse(tres)
	if r == nil {
		return Balance{TRES: tres}
	}
	a := l.lookup(accountName)
	sel := selection{at: l.now, upTo: Suspended}
	s := a.subtree[r.index]
	used := ofType(s.used(sel), nil, typeIndex)
	b := Balance{TRES: tres, Guaranteed: uint64(s.size.ofType(typeIndex) / unit), Used: used.count(), IsUsed: used != amount{}}
	b.Blocked = b.Used - amount{held: used.held}.count()
	b.Borrowed = s.size.overdraft(s.used(sel), nil).count()
	if typeIndex > 0 {
		b.Borrowed = min(b.Borrowed, excess(b.Used, b.Guaranteed))
	}
	if covers := a.covers[r.index]; len(covers) > 0 && covers[0].owner != a {
		b.Borrowed = min(b.Borrowed, covers[0].size.overdraft(covers[0].used(sel), nil).count())
	} else if len(covers) == 0 && a == l.root {
		b.Borrowed = 0 // the cluster has no one to borrow from
	}
	return b
}

// parse is the inverse of resource.tres. It returns nil if guarantees do not count the TRES.
func (l *Ledger) parse(tres string) (r *resource, typeIndex int) {
	for _, r := range l.resources {
		for i := range r.types {
			if r.tres(i) == tres {
				return r, i
			}
		}
	}
	return nil, 0
}

// Balances returns every account's balance of a TRES, keyed by account name. capacity is the
// amount of the TRES in the cluster.
//
// Borrowers occupy the nearest idle capacity: the part of their parent's guarantee that no
// sub-account is guaranteed, then their siblings' unused guarantees, and then the same one level
// up. At the top, the cluster's capacity takes the place of the parent's guarantee. Siblings lend
// in proportion to their unused guarantees.
func (l *Ledger) Balances(tres string, capacity uint64) map[string]Balance {
	all := make(map[string]Balance, len(l.accounts))
	root := l.Balance(l.root.name, tres)
	all[l.root.name] = root
	l.addChildBalances(all, l.root, max(capacity, root.Guaranteed))
	return all
}

// addChildBalances adds the balances of the descendants of parent to all, which has the parent's.
// size is the capacity that the parent divides among them.
func (l *Ledger) addChildBalances(all map[string]Balance, parent *account, size uint64) {
	own := all[parent.name]
	occupied := min(own.Used, size) + own.Lent
	balances := make([]Balance, len(parent.children))
	var idle uint64
	for i, child := range parent.children {
		balances[i] = l.Balance(child.name, own.TRES)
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
		l.addChildBalances(all, child, b.Guaranteed)
	}
}

// proportion returns n*part/whole, rounded down. n must not exceed whole.
func proportion(n, part, whole uint64) uint64 {
	hi, lo := bits.Mul64(n, part)
	quotient, _ := bits.Div64(hi, lo, whole)
	return quotient
}
