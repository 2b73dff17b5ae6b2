// Package quota tracks the use of team guarantees (the GuaranteedTRES of accounts).
//
// Guarantees divide capacity into disjoint pools. An account has one pool for each TRES that its
// guarantee names, which holds the part that it has not passed on to sub-accounts. A job draws each
// TRES from the nearest pool on the path from its account to the root:
//
//	research   gres/gpu=32   pool of 16, for its own jobs and those of interns
//	  vision   gres/gpu=16   pool of 16
//	  interns  none
//
// A GRES with a type draws from the account's pool for that type, else from its pool for all types.
// Use beyond a pool is borrowed.
//
// A [Tree] holds the totals that sshare and muster quota show. A [Ledger] adds the decisions of the
// scheduler: which running jobs are borrowers, and which pending jobs may reclaim from them.
//
// The package is deterministic and does no I/O.
package quota

import (
	"iter"
	"slices"
	"strings"

	"muster/accounting"
)

// Tree is the account tree with its guarantees and current use. It is not safe for concurrent use.
type Tree struct {
	root     *account
	accounts map[string]*account
	tres     []string // sorted names of the TRES that some GuaranteedTRES names
}

// account is a node of a Tree.
type account struct {
	name      string
	parent    *account   // nil for the root
	children  []*account // sorted by name
	depth     int        // 0 for the root
	shares    uint32     // Fairshare
	guarantee accounting.Guarantee
	pools     map[string]*pool // by TRES name
	used      []uint64         // by the whole subtree, indexed like Tree.tres
}

// pool is the part of an account's guarantee of one TRES that no sub-account is guaranteed.
type pool struct {
	size uint64
	used uint64 // above size while its jobs borrow
}

// New returns the tree of a registry. inUse supplies the use of running jobs; if it is nil, the
// tree starts empty. New returns nil if no account has a guarantee.
func New(registry *accounting.Registry, inUse accounting.InUseSource) *Tree {
	if registry == nil || !registry.HasGuarantees() {
		return nil
	}
	t := &Tree{accounts: make(map[string]*account, len(registry.Accounts))}
	for _, assoc := range registry.Assocs {
		for _, g := range assoc.GuaranteedTRES {
			t.tres = append(t.tres, g.Name)
		}
	}
	slices.Sort(t.tres)
	t.tres = slices.Compact(t.tres)
	t.root = t.addAccount(registry, registry.Guarantees(), registry.Assoc(accounting.RootAccount, "", ""), 0)
	if inUse == nil {
		return t
	}
	addUse := func(name string) {
		use := inUse.InUse(accounting.UsageKey{Kind: accounting.HeldByAccount, Account: name})
		t.Add(name, &use)
	}
	addUse("") // jobs without an account
	for _, a := range registry.Accounts {
		addUse(a.Name)
	}
	return t
}

// addAccount adds the account of an association and its descendants to the tree.
func (t *Tree) addAccount(registry *accounting.Registry, guarantees map[string]accounting.Guarantee, assoc *accounting.Association, depth int) *account {
	a := &account{
		name:      assoc.Account,
		depth:     depth,
		shares:    assoc.Shares,
		guarantee: guarantees[assoc.Account],
		pools:     newPools(assoc.GuaranteedTRES, guarantees[assoc.Account]),
		used:      make([]uint64, len(t.tres)),
	}
	t.accounts[a.name] = a
	for _, below := range registry.Children(a.name) {
		if below.User == "" {
			child := t.addAccount(registry, guarantees, below, depth+1)
			child.parent = a
			a.children = append(a.children, child)
		}
	}
	return a
}

// newPools returns the pools of an account with the given GuaranteedTRES.
func newPools(own accounting.TRESList, sums accounting.Guarantee) map[string]*pool {
	if len(own) == 0 {
		return nil
	}
	unassigned := map[string]uint64{}
	for _, total := range sums.Total {
		below, _ := sums.Below.Get(total.Name)
		unassigned[total.Name] = excess(total.Count, below)
	}
	pools := map[string]*pool{}
	// Backwards, so that the types of a GRES take their part before gres/NAME gets the rest.
	for _, g := range slices.Backward(own) {
		size := unassigned[g.Name]
		if untyped, isTyped := accounting.UntypedTRES(g.Name); isTyped {
			size = min(size, unassigned[untyped])
			unassigned[untyped] -= size
		}
		pools[g.Name] = &pool{size: size}
	}
	return pools
}

// TRES returns the sorted names of the TRES that some account is guaranteed. The caller must not
// modify the result.
func (t *Tree) TRES() []string { return t.tres }

// Add records that jobs of an account hold use. An unknown account counts as the root account.
func (t *Tree) Add(accountName string, use *accounting.InUse) {
	t.update(accountName, use, func(total *uint64, n uint64) { *total += n })
}

// Remove undoes Add.
func (t *Tree) Remove(accountName string, use *accounting.InUse) {
	t.update(accountName, use, func(total *uint64, n uint64) { *total -= n })
}

func (t *Tree) update(accountName string, use *accounting.InUse, apply func(total *uint64, n uint64)) {
	a := t.lookup(accountName)
	for i, name := range t.tres {
		n := use.Get(name)
		for above := a; above != nil; above = above.parent {
			apply(&above.used[i], n)
		}
	}
	for name, n := range distinctTRES(use) {
		if p := a.poolFor(name); p != nil {
			apply(&p.used, n)
		}
	}
}

// draw is a job's use of one TRES that some account is guaranteed.
type draw struct {
	tres  string
	count uint64
	pool  *pool // nil if the TRES is guaranteed only to others
	// offset is the amount that the job already draws from this pool for other types of the GRES.
	offset uint64
}

// draws returns what a job of an account takes of the guaranteed TRES. If the job has any pool,
// the CPUs, memory, nodes and billing for which it has none come with it, so that a guarantee of
// GPUs alone is enough to run on.
func (t *Tree) draws(a *account, use *accounting.InUse) []draw {
	var draws []draw
	hasPool := false
	for name, n := range distinctTRES(use) {
		if !t.isGuaranteed(name) {
			continue
		}
		d := draw{tres: name, count: n, pool: a.poolFor(name)}
		for _, earlier := range draws {
			if earlier.pool == d.pool {
				d.offset += earlier.count
			}
		}
		hasPool = hasPool || d.pool != nil
		draws = append(draws, d)
	}
	return slices.DeleteFunc(draws, func(d draw) bool {
		isGRESOrLicense := strings.Contains(d.tres, "/")
		return hasPool && d.pool == nil && !isGRESOrLicense
	})
}

// overdraft returns the part of the draw for which its pool has no room left.
func (d draw) overdraft() uint64 {
	if d.pool == nil {
		return d.count
	}
	return excess(d.count, excess(d.pool.size, d.pool.used+d.offset))
}

// countsAs reports whether the draw is of the named TRES or of one of its types.
func (d draw) countsAs(name string) bool {
	untyped, _ := accounting.UntypedTRES(d.tres)
	return name == d.tres || name == untyped
}

// sumAs returns the total of the draws that count as the named TRES.
func sumAs(draws []draw, name string) uint64 {
	var sum uint64
	for _, d := range draws {
		if d.countsAs(name) {
			sum += d.count
		}
	}
	return sum
}

// admits reports whether an account's own GuaranteedTRES names each of the draws, and has room for
// them on top of used, which is indexed like t.tres.
func (t *Tree) admits(a *account, used []uint64, draws []draw) bool {
	for _, d := range draws {
		if a.ownPool(d.tres) == nil {
			return false
		}
	}
	for i, name := range t.tres {
		guaranteed, _ := a.guarantee.Total.Get(name)
		if n := sumAs(draws, name); n > 0 && a.pools[name] != nil && used[i]+n > guaranteed {
			return false
		}
	}
	return true
}

// lookup returns the named account, or the root if there is none.
func (t *Tree) lookup(name string) *account {
	if a := t.accounts[name]; a != nil {
		return a
	}
	return t.root
}

// isGuaranteed reports whether some account has a pool that serves a TRES.
func (t *Tree) isGuaranteed(name string) bool {
	untyped, _ := accounting.UntypedTRES(name)
	return slices.Contains(t.tres, name) || slices.Contains(t.tres, untyped)
}

// poolFor returns the pool from which the account's jobs draw a TRES, or nil.
func (a *account) poolFor(name string) *pool {
	for above := a; above != nil; above = above.parent {
		if p := above.ownPool(name); p != nil {
			return p
		}
	}
	return nil
}

// ownPool returns the account's pool for a TRES, else that for all types of it, or nil.
func (a *account) ownPool(name string) *pool {
	if p := a.pools[name]; p != nil {
		return p
	}
	untyped, _ := accounting.UntypedTRES(name)
	return a.pools[untyped]
}

// ancestorAt returns the account at a depth on the path from the root to a, or nil if a is above
// that depth.
func (a *account) ancestorAt(depth int) *account {
	if a.depth < depth {
		return nil
	}
	for a.depth > depth {
		a = a.parent
	}
	return a
}

// isWithin reports whether a is other or one of its descendants.
func (a *account) isWithin(other *account) bool { return a.ancestorAt(other.depth) == other }

// distinctTRES yields the non-zero counts of use, with each device counted once: gres/NAME stands
// only for the devices that have no type.
func distinctTRES(use *accounting.InUse) iter.Seq2[string, uint64] {
	return func(yield func(string, uint64) bool) {
		for _, name := range [...]string{"cpu", "mem", "node", "billing"} {
			if n := use.Get(name); n > 0 && !yield(name, n) {
				return
			}
		}
		for _, t := range use.Others {
			n := t.Count
			for _, other := range use.Others {
				if untyped, isTyped := accounting.UntypedTRES(other.Name); isTyped && untyped == t.Name {
					n = excess(n, other.Count)
				}
			}
			if n > 0 && !yield(t.Name, n) {
				return
			}
		}
	}
}

// excess returns by how much n exceeds limit, or 0.
func excess(n, limit uint64) uint64 { return n - min(n, limit) }
