// Package quota holds the rules of team guarantees (the GuaranteedTRES of accounts).
//
// Guarantees divide each resource into disjoint pools. An account's pool is the part of its guarantee
// that it has not passed on to sub-accounts. A job draws from the nearest pool on the path from its
// account to the root:
//
//	research   gres/gpu=32   pool of 16, for its own jobs and those of interns
//	  vision   gres/gpu=16   pool of 16
//	  interns  none
//
// A [Ledger] books each job for an interval of time, with the devices that it holds and the
// accelerators that it makes unusable (charge.go). It answers three questions:
//
//   - May a job take resources back? See [Ledger.ClaimOf].
//   - From which running jobs? See [Ledger.Take]. No job is marked as covered in advance.
//   - May a job start that could not give anything back? See [Ledger.CheckStart].
//
// The package is deterministic and does no I/O.
package quota

import (
	"slices"
	"strings"

	"muster/accounting"
)

// unit is one device, CPU or MB in fixed point. A job can block a fraction of an accelerator.
const unit = 1 << 16

// toUnits converts a count. It caps counts far beyond any cluster, so that sums cannot overflow.
func toUnits(n uint64) int64 { return int64(min(n, 1<<36)) * unit }

// amount is a quantity of a resource, in units.
type amount struct {
	held    int64 // allocated
	charged int64 // allocated or made unusable
}

func (a amount) plus(b amount) amount  { return amount{a.held + b.held, a.charged + b.charged} }
func (a amount) minus(b amount) amount { return amount{a.held - b.held, a.charged - b.charged} }

// beyond returns the part of a above a limit.
func (a amount) beyond(limit int64) amount {
	return amount{max(0, a.held-limit), max(0, a.charged-limit)}
}

// exceeds reports whether a is above a limit. Blocked accelerators count only once they add up to a
// whole one, so that slightly more memory than a GPU's share does not cost a job its cover.
func (a amount) exceeds(limit int64) bool { return a.held > limit || a.charged >= limit+unit }

// count returns the smallest whole limit that a does not exceed.
func (a amount) count() uint64 { return uint64(max(0, (a.held+unit-1)/unit, a.charged/unit)) }

// vector is the use of one resource, indexed like resource.types. A nil vector is no use.
type vector []amount

func (v vector) at(i int) amount {
	if v == nil {
		return amount{}
	}
	return v[i]
}

func (v vector) total() (sum amount) {
	for _, a := range v {
		sum = sum.plus(a)
	}
	return sum
}

// resource is a TRES that some account is guaranteed, with all its types.
type resource struct {
	name string // such as cpu or gres/gpu
	gres string // the name without gres/; empty for other TRES
	// types lists the types that some guarantee names, after "", which stands for all others.
	types    []string
	index    int // in Ledger.resources
	offset   int // of its vector in Job.use
	capacity size

	// pools and outermost are two ways to divide the guaranteed part of the resource: into all pools,
	// and into the guarantees that are not part of another.
	pools, outermost []*scope
}

// of returns a job's use of the resource. j may be nil.
func (r *resource) of(j *Job) vector {
	if j == nil {
		return nil
	}
	return j.use[r.offset : r.offset+len(r.types)]
}

func (r *resource) typeIndex(name string) int { return max(0, slices.Index(r.types, name)) }

// tres returns the TRES name of the type with the given index, or of the whole resource for 0.
func (r *resource) tres(typeIndex int) string {
	if typeIndex == 0 {
		return r.name
	}
	return r.name + ":" + r.types[typeIndex]
}

// isImplicit reports whether every job has some of the resource: cpu, mem, node or billing.
func (r *resource) isImplicit() bool { return !strings.Contains(r.name, "/") }

// isNamedIn reports whether a list has an entry for the resource or one of its types.
func (r *resource) isNamedIn(list accounting.TRESList) bool {
	return slices.ContainsFunc(list, func(t accounting.TRESCount) bool {
		untyped, _ := accounting.UntypedTRES(t.Name)
		return untyped == r.name
	})
}

// size is a guarantee or capacity of one resource, in units.
type size struct {
	total   int64
	typed   []int64 // the parts that are of one type, indexed like resource.types
	untyped int64   // the rest of total, which any type may use
}

// sizeOf returns what list has of the resource beyond what less has.
func (r *resource) sizeOf(list, less accounting.TRESList) size {
	count := func(typeIndex int) int64 {
		n, _ := list.Get(r.tres(typeIndex))
		taken, _ := less.Get(r.tres(typeIndex))
		return toUnits(excess(n, taken))
	}
	s := size{total: count(0), typed: make([]int64, len(r.types)), untyped: count(0)}
	for i := 1; i < len(r.types); i++ {
		s.typed[i] = min(count(i), s.untyped)
		s.untyped -= s.typed[i]
	}
	return s
}

// untypedUse returns the part of used and added that the typed parts of s leave uncovered.
func (s *size) untypedUse(used, added vector) (sum amount) {
	for i, typed := range s.typed {
		sum = sum.plus(used.at(i).plus(added.at(i)).beyond(typed))
	}
	return sum
}

// overdraft returns the part of used and added that s leaves uncovered.
func (s *size) overdraft(used, added vector) amount {
	return s.untypedUse(used, added).beyond(s.untyped)
}

// admits reports whether s has room for added on top of used.
func (s *size) admits(used, added vector) bool {
	after := s.overdraft(used, added)
	return !after.exceeds(0) || after == s.overdraft(used, nil)
}

// account is a node of the account tree. Its slices are indexed like Ledger.resources.
type account struct {
	name     string
	parent   *account   // nil for the root
	children []*account // sorted by name
	depth    int        // 0 for the root
	shares   uint32     // Fairshare

	own     []*scope // the jobs of the account itself
	subtree []*scope // the jobs of the account and its descendants
	// covers lists the guarantees that can cover the account's jobs: their pool, and then the subtrees
	// of the accounts that have divided a guarantee, from the bottom up. It may be empty.
	covers [][]*scope
}

// addResources lists the TRES that some account is guaranteed.
func (l *Ledger) addResources(registry *accounting.Registry, capacity accounting.TRESList) {
	for _, assoc := range registry.Assocs {
		for _, g := range assoc.GuaranteedTRES {
			l.tres = append(l.tres, g.Name)
		}
	}
	slices.Sort(l.tres)
	l.tres = slices.Compact(l.tres)
	for _, name := range l.tres {
		untyped, isTyped := accounting.UntypedTRES(name)
		r := l.resourceNamed(untyped)
		if r == nil {
			r = &resource{name: untyped, types: []string{""}, index: len(l.resources)}
			if gres, isGRES := strings.CutPrefix(untyped, "gres/"); isGRES {
				r.gres = gres
			}
			l.resources = append(l.resources, r)
		}
		if isTyped {
			r.types = append(r.types, strings.TrimPrefix(name, untyped+":"))
		}
	}
	for _, r := range l.resources {
		r.capacity = r.sizeOf(capacity, nil)
		r.offset = l.width
		l.width += len(r.types)
	}
}

// resourceNamed returns the resource with an untyped TRES name, or nil.
func (l *Ledger) resourceNamed(name string) *resource {
	for _, r := range l.resources {
		if r.name == name {
			return r
		}
	}
	return nil
}

// addAccount adds the account of an association, and its descendants, below parent.
func (l *Ledger) addAccount(registry *accounting.Registry, guarantees map[string]accounting.Guarantee, assoc *accounting.Association, parent *account) *account {
	a := &account{name: assoc.Account, parent: parent, shares: assoc.Shares}
	if parent != nil {
		a.depth = parent.depth + 1
	}
	for _, r := range l.resources {
		a.addScopes(r, r.isNamedIn(assoc.GuaranteedTRES), guarantees[a.name])
	}
	l.accounts[a.name] = a
	for _, below := range registry.Children(a.name) {
		if below.User == "" {
			a.children = append(a.children, l.addAccount(registry, guarantees, below, a))
		}
	}
	return a
}

// addScopes appends the account's scopes of a resource.
func (a *account) addScopes(r *resource, hasGuarantee bool, g accounting.Guarantee) {
	subtree := &scope{resource: r, owner: a, size: r.sizeOf(g.Total, nil), strength: SurplusClaim + Strength(a.depth)}
	a.own = append(a.own, &scope{resource: r, owner: a})
	a.subtree = append(a.subtree, subtree)
	var inherited []*scope
	if a.parent != nil {
		inherited = a.parent.covers[r.index]
	}
	if !hasGuarantee {
		a.covers = append(a.covers, inherited)
		return
	}

	pool := &scope{resource: r, owner: a, size: r.sizeOf(g.Total, g.Below), strength: FullClaim}
	r.pools = append(r.pools, pool)
	covers := []*scope{pool}
	if a.parent != nil && r.isNamedIn(g.Below) { // the root has no outsiders to hold it against
		covers = append(covers, subtree)
	}
	if len(inherited) > 1 {
		covers = append(covers, inherited[1:]...)
	} else {
		r.outermost = append(r.outermost, covers[len(covers)-1])
	}
	a.covers = append(a.covers, covers)
}

// isCoveredBy reports whether a guarantee can cover the account's jobs.
func (a *account) isCoveredBy(s *scope) bool { return slices.Contains(a.covers[s.resource.index], s) }

// sharesGuarantee reports whether any guarantee can cover the jobs of both accounts.
func (a *account) sharesGuarantee(other *account) bool { return a.hasCover(other.isCoveredBy) }

func (a *account) hasCover(matches func(*scope) bool) bool {
	return slices.ContainsFunc(a.covers, func(covers []*scope) bool { return slices.ContainsFunc(covers, matches) })
}

// excess returns by how much n exceeds limit, or 0.
func excess(n, limit uint64) uint64 { return n - min(n, limit) }
