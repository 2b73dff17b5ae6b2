package accounting

import (
	"cmp"
	"container/heap"
	"iter"
	"slices"
	"strings"
	"time"

	"muster/partition"
)

// With priority.take_turns, Fair Tree ranks users by their load: their past usage, plus the usage that they
// would converge to if they kept what they hold now. Divided by the mean life of usage, that is the billing
// of their running jobs plus their average billing. Users need no association.

// TurnSource provides the past and present usage by which users take turns.
type TurnSource interface {
	UsageTotals
	// Usages yields all records of past usage.
	Usages() iter.Seq[*Usage]
	// UsersInUse yields all counts of the kind HeldByPartition.
	UsersInUse() iter.Seq2[UsageKey, *InUse]
}

// Holder identifies an association, which need not be in the registry.
type Holder struct{ Account, User, Partition string }

// Holder returns the identity of the association.
func (a *Association) Holder() Holder { return Holder{a.Account, a.User, a.Partition} }

// HolderFor returns whose share a job uses while users take turns. That is the job's association or else that
// of its user's default account. Any other user has an implicit association with one share in the root account.
func (r *Registry) HolderFor(account, user, partition string) Holder {
	a := r.AssocForJob(account, user, partition)
	if u := r.User(user); a == nil && u != nil {
		a = r.AssocForJob(u.DefaultAccount, user, partition)
	}
	if a == nil {
		return Holder{Account: RootAccount, User: user}
	}
	return a.Holder()
}

// IsImplicit reports whether h is the association of a user who has none in the registry.
func (r *Registry) IsImplicit(h Holder) bool {
	return h.Account == RootAccount && h.User != "" && h.Partition == "" && r.Assoc(h.Account, h.User, "") == nil
}

func implicitAssoc(user string) *Association {
	return &Association{Account: RootAccount, User: user, Shares: 1}
}

// holdings is what users hold and wait for now.
type holdings struct {
	halfLife uint32            // of usage, in seconds
	meanLife uint64            // of usage, in seconds
	billing  map[Holder]uint64 // of the running jobs; an account's includes its subtree
	waiting  map[Holder]bool   // of each user with jobs: whether one is eligible to start
}

// weekSeconds stands in for the half-life where usage does not decay.
const weekSeconds = 7 * 24 * 60 * 60

func newHoldings(reg *Registry, src TurnSource, p *partition.Priority) *holdings {
	const ln2 = 693 // thousandths
	halfLife := cmp.Or(p.HalfLife, weekSeconds)
	h := &holdings{halfLife: halfLife, meanLife: uint64(halfLife) * 1000 / ln2, billing: map[Holder]uint64{}, waiting: map[Holder]bool{}}
	for key, use := range src.UsersInUse() {
		user := reg.HolderFor(key.Account, key.User, key.Partition)
		h.waiting[user] = h.waiting[user] || use.Accruing > 0
		h.billing[user] += use.Billing
		for a := reg.Assoc(user.Account, "", ""); a != nil && use.Billing > 0; a = reg.ParentAssoc(a) {
			h.billing[a.Holder()] += use.Billing
		}
	}
	return h
}

// load returns the load of an association with the given past usage.
func (h *holdings) load(a *Association, past *Usage) TRESSeconds {
	return past.Raw.Add(NewTRESSeconds(h.billing[a.Holder()], h.meanLife))
}

// ComputeTurns is like ComputeShares for a cluster in which users take turns. The result includes the implicit
// associations that have usage or jobs. All ratios but NormUsage are those of the load.
func ComputeTurns(reg *Registry, src TurnSource, p *partition.Priority) []*Share {
	held := newHoldings(reg, src, p)
	t := newShareTree(reg, src, implicitAssocs(reg, src, held))
	if len(t.all) == 0 {
		return nil
	}
	for _, s := range t.all {
		s.load = held.load(s.Assoc, &s.Usage)
	}
	t.normalize(t.all[0])
	t.computeLevelFS(t.all[0])
	t.rankUsers()

	var waiting []uint32 // ranks
	for _, s := range t.all {
		if held.waiting[s.Assoc.Holder()] {
			waiting = append(waiting, s.Rank)
		}
	}
	slices.Sort(waiting)
	for _, s := range t.all {
		if s.Assoc.User != "" {
			notAhead, _ := slices.BinarySearch(waiting, s.Rank+1)
			s.Turn = uint32(1 + len(waiting) - notAhead)
		}
	}
	return t.all
}

// implicitAssocs returns the implicit associations that have usage or jobs, by name.
func implicitAssocs(reg *Registry, src TurnSource, held *holdings) []*Association {
	var list []*Association
	for h := range held.waiting { // order does not matter: the list is sorted below
		if reg.IsImplicit(h) {
			list = append(list, implicitAssoc(h.User))
		}
	}
	for u := range src.Usages() {
		if reg.IsImplicit(Holder{u.Account, u.User, u.Partition}) {
			list = append(list, implicitAssoc(u.User))
		}
	}
	slices.SortFunc(list, func(a, b *Association) int { return strings.Compare(a.User, b.User) })
	return slices.CompactFunc(list, func(a, b *Association) bool { return a.User == b.User })
}

// Turns deals out turns to waiting users. It ranks them as ComputeTurns does, and anew after each turn. A turn
// takes logarithmic time at each level of the account tree.
type Turns struct {
	registry *Registry
	source   TurnSource
	held     *holdings
	root     Contender
	known    map[Holder]*Contender
}

// Contender is a user or an account in Turns.
type Contender struct {
	// Number counts the contenders from 0, in the order in which they were first looked up.
	Number int

	share   Share // has only Assoc, load and position
	past    TRESSeconds
	parent  *Contender
	waiting contenderHeap // children
}

// NewTurns returns Turns in which nobody waits yet.
func NewTurns(reg *Registry, src TurnSource, p *partition.Priority) *Turns {
	return &Turns{registry: reg, source: src, held: newHoldings(reg, src, p), known: map[Holder]*Contender{}}
}

// User returns the contender whose turns a job uses.
func (t *Turns) User(account, user, partition string) *Contender {
	h := t.registry.HolderFor(account, user, partition)
	if c := t.known[h]; c != nil {
		return c
	}
	a := t.registry.Assoc(h.Account, h.User, h.Partition)
	if a == nil || user == "" {
		a = implicitAssoc(user)
	}
	return t.add(a, t.source.Usage(h.Account, h.User, h.Partition, ""))
}

func (t *Turns) add(a *Association, past *Usage) *Contender {
	parent := t.above(a)
	c := &Contender{Number: len(t.known), share: Share{Assoc: a, load: t.held.load(a, past)}, past: past.Raw, parent: parent}
	t.known[a.Holder()] = c
	return c
}

// above returns the nearest ancestor of an association that has shares of its own.
func (t *Turns) above(a *Association) *Contender {
	parent := t.registry.ParentAssoc(a)
	switch {
	case parent == nil || parent.Account == RootAccount:
		return &t.root
	case parent.Shares == SharesOfParent:
		return t.above(parent)
	case t.known[parent.Holder()] != nil:
		return t.known[parent.Holder()]
	}
	return t.add(parent, t.source.SubtreeUsage(parent.Account))
}

// AverageBilling returns the billing that a contender must have held throughout the last period to have its past usage.
// That is too high if it has used anything before.
func (t *Turns) AverageBilling(c *Contender, period time.Duration) uint64 {
	remembered := NewTRESSeconds(1, t.held.meanLife).Scale(One - DecayFactor(t.held.halfLife, uint64(period/time.Second)))
	return c.past.Seconds() / max(1, remembered.Seconds())
}

// Join adds a user who is not waiting to those who are. Of equal contenders, the one with the lower position goes first.
func (t *Turns) Join(user *Contender, position int) {
	for c := user; c.parent != nil && len(c.waiting) <= 1; c = c.parent {
		c.share.position = position
		heap.Push(&c.parent.waiting, c)
	}
}

// Next returns the user whose turn it is, or nil if nobody waits.
func (t *Turns) Next() *Contender {
	if len(t.root.waiting) == 0 {
		return nil
	}
	c := &t.root
	for len(c.waiting) > 0 {
		c = c.waiting[0]
	}
	return c
}

// NoPosition is the position of a user who waits no longer.
const NoPosition = -1

// Take ends the turn of the Next user, who now holds further billing and waits at a new position.
func (t *Turns) Take(billing uint64, position int) {
	added := NewTRESSeconds(billing, t.held.meanLife)
	for c := t.Next(); c.parent != nil; c = c.parent {
		c.share.load = c.share.load.Add(added)
		c.share.position = position
		siblings := &c.parent.waiting
		if position == NoPosition {
			heap.Pop(siblings)
		} else {
			heap.Fix(siblings, 0)
		}
		if len(*siblings) > 0 {
			position = (*siblings)[0].share.position
		}
	}
}

// contenderHeap has the sibling whose turn it is at the top.
type contenderHeap []*Contender

// Len implements heap.Interface.
func (h *contenderHeap) Len() int { return len(*h) }

// Less implements heap.Interface.
func (h *contenderHeap) Less(i, k int) bool {
	a, b := &(*h)[i].share, &(*h)[k].share
	return cmp.Or(compareLevelFS(b, a), a.position-b.position) < 0
}

// Swap implements heap.Interface.
func (h *contenderHeap) Swap(i, k int) { (*h)[i], (*h)[k] = (*h)[k], (*h)[i] }

// Push implements heap.Interface.
func (h *contenderHeap) Push(c any) { *h = append(*h, c.(*Contender)) }

// Pop implements heap.Interface.
func (h *contenderHeap) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}
