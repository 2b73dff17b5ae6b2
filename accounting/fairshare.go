package accounting

import (
	"cmp"
	"math/big"
	"math/bits"
	"slices"

	"muster/partition"
)

// Share holds the fair-share figures of one association, as shown by sshare(1). Ratios are exact
// rationals; callers round them for display.
type Share struct {
	Assoc *Association
	Depth int

	// NormShares is relative to the siblings' shares with Fair Tree, and to the whole tree with
	// the classic algorithm.
	NormShares *big.Rat
	Usage      Usage // for an account, the sum over its subtree
	// EffectiveUsage is sshare's EffectvUsage: with Fair Tree the fraction of the parent account's
	// usage, with the classic algorithm the fraction of all usage that is charged to the
	// association.
	EffectiveUsage *big.Rat
	// NormUsage is the fraction of the whole cluster's usage.
	NormUsage *big.Rat
	// LevelFS is NormShares divided by EffectiveUsage (Fair Tree only); nil means infinity.
	LevelFS *big.Rat
	// Factor is sshare's FairShare. It is set for users only.
	Factor Fraction
	// Rank is a user's Fair Tree rank. The best rank equals Users, the number of user
	// associations.
	Rank, Users uint32
	// Turn is one more than the number of users who have a better Rank and a job that is eligible to start. Only
	// ComputeTurns sets it, for users.
	Turn uint32

	load        TRESSeconds // by which it is ranked; see ComputeTurns
	parent      *Share      // nearest ancestor that has shares of its own
	children    []*Share    // shares whose parent is this one
	childShares int64       // sum of the children's shares
	position    int         // in tree order
}

// UsageSource provides the past usage of an association or a QOS.
type UsageSource interface {
	Usage(account, user, partition, qos string) *Usage
}

// UsageTotals is a UsageSource with precomputed totals for each account subtree, which saves
// summing them for every job. Callers must not modify the results.
type UsageTotals interface {
	UsageSource
	SubtreeUsage(account string) *Usage
}

// ComputeShares returns the fair shares of all associations in tree order: an account, its users,
// then its sub-accounts. It follows Slurm's fair_tree and classic_fair_share documents.
func ComputeShares(reg *Registry, used UsageSource, p *partition.Priority) []*Share {
	t := newShareTree(reg, used, nil)
	if len(t.all) == 0 {
		return nil
	}
	top := t.all[0]
	t.normalize(top)
	if p.Classic {
		t.computeClassic(top, max(1, p.DampeningFactor))
	} else {
		t.computeLevelFS(top)
		t.rankUsers()
	}
	return t.all
}

type shareTree struct {
	all   []*Share // in tree order
	users uint32

	implicit []*Association // further users of the root account
}

// newShareTree returns the shares of all associations with their usage, but without ratios or ranks.
func newShareTree(reg *Registry, used UsageSource, implicit []*Association) *shareTree {
	t := &shareTree{implicit: implicit, users: uint32(len(implicit))}
	for _, a := range reg.Assocs {
		if a.User != "" {
			t.users++
		}
	}
	if root := reg.Assoc(RootAccount, "", ""); root != nil {
		t.build(root, nil, 0, reg.Tree(), used)
	}
	return t
}

// build creates the shares of an association and its subtree, and sums their usage.
func (t *shareTree) build(a *Association, parent *Share, depth int, children map[string][]*Association, used UsageSource) *Share {
	s := &Share{Assoc: a, Depth: depth, Users: t.users, parent: parent, position: len(t.all)}
	t.all = append(t.all, s)
	if a.User != "" {
		s.Usage = *used.Usage(a.Account, a.User, a.Partition, "")
		s.load = s.Usage.Raw
		return s
	}
	s.Usage.Add(used.Usage(a.Account, "", "", "")) // of deleted associations
	next := s
	if a.Shares == SharesOfParent && parent != nil {
		next = parent
	}
	below := children[a.Account]
	if parent == nil {
		below = slices.Concat(below, t.implicit)
		slices.SortStableFunc(below, func(a, b *Association) int { return accountsLast(a) - accountsLast(b) })
	}
	for _, c := range below {
		child := t.build(c, next, depth+1, children, used)
		next.children = append(next.children, child)
		if c.Shares != SharesOfParent {
			next.childShares += int64(c.Shares)
		}
		s.Usage.Add(&child.Usage)
	}
	s.load = s.Usage.Raw
	return s
}

// normalize sets the normalized shares and usage fractions as Fair Tree defines them.
func (t *shareTree) normalize(top *Share) {
	top.NormShares = new(big.Rat)
	top.EffectiveUsage = big.NewRat(1, 1)
	top.NormUsage = new(big.Rat)
	all := top.Usage.Raw.rat()
	for _, s := range t.all[1:] {
		s.NormShares = new(big.Rat)
		switch {
		case s.Assoc.Shares == SharesOfParent:
			s.NormShares.Set(s.parent.NormShares)
		case s.parent.childShares > 0:
			s.NormShares.SetFrac64(int64(s.Assoc.Shares), s.parent.childShares)
		}
		s.NormUsage = divOrZero(s.Usage.Raw.rat(), all)
		s.EffectiveUsage = divOrZero(s.load.rat(), s.parent.load.rat())
	}
}

// rat returns s in fixed-point units.
func (s TRESSeconds) rat() *big.Rat {
	n := new(big.Int).SetUint64(s.Hi)
	n.Lsh(n, 64).Or(n, new(big.Int).SetUint64(s.Lo))
	return new(big.Rat).SetInt(n)
}

// divOrZero returns a/b, or 0 if b is 0.
func divOrZero(a, b *big.Rat) *big.Rat {
	if b.Sign() == 0 {
		return new(big.Rat)
	}
	return new(big.Rat).Quo(a, b)
}

// computeLevelFS sets LevelFS from the normalized shares and usage.
func (t *shareTree) computeLevelFS(top *Share) {
	for _, s := range t.all[1:] {
		if s.Assoc.Shares != SharesOfParent && s.NormShares.Sign() == 0 {
			s.LevelFS = new(big.Rat)
		} else if s.Assoc.Shares != SharesOfParent && s.EffectiveUsage.Sign() > 0 {
			s.LevelFS = new(big.Rat).Quo(s.NormShares, s.EffectiveUsage)
		}
	}
	top.LevelFS = new(big.Rat)
}

// rankUsers ranks the users by Fair Tree: siblings by LevelFS, and the whole subtree of one account
// before that of the next.
func (t *shareTree) rankUsers() {
	r := &ranking{rank: t.users, next: t.users}
	r.rankSiblings(t.all[0].children, false)
}

// ranking assigns descending ranks. Tied users share a rank, and the next user gets the rank that
// would apply without the tie.
type ranking struct{ rank, next uint32 }

// rankSiblings ranks the children of one account. tied means that the account ties with its
// predecessor, and so does its first user.
//
// Slurm's documentation says that the children of tied accounts are merged and ranked together.
// Slurm 26.05 actually ranks one account after the other, and so does this code, to produce the
// same numbers.
func (r *ranking) rankSiblings(list []*Share, tied bool) {
	slices.SortFunc(list, func(a, b *Share) int {
		return cmp.Or(compareLevelFS(b, a), accountsLast(a.Assoc)-accountsLast(b.Assoc), a.position-b.position)
	})
	for i, s := range list {
		if i > 0 {
			tied = compareLevelFS(list[i-1], s) == 0
		}
		if s.Assoc.User == "" {
			r.rankSiblings(s.children, tied)
			continue
		}
		if !tied {
			r.rank = r.next
		}
		s.Rank = r.rank
		s.Factor = newFraction(uint64(s.Rank), uint64(s.Users))
		r.next--
	}
}

// accountsLast is a sort key that puts users before accounts.
func accountsLast(a *Association) int {
	if a.User == "" {
		return 1
	}
	return 0
}

// newFraction returns a/b, capped at One.
func newFraction(a, b uint64) Fraction {
	if a >= b {
		return One
	}
	hi, lo := bits.Mul64(a, uint64(One))
	q, _ := bits.Div64(hi, lo, b)
	return Fraction(q)
}

// compareLevelFS orders siblings by LevelFS, treating users with Fairshare=parent as having no
// usage. The position of an account with Fairshare=parent is irrelevant, because its children are
// ranked with those of its parent.
func compareLevelFS(a, b *Share) int {
	x := a.levelClass()
	y := b.levelClass()
	if x != y || x != levelFinite {
		return int(x - y)
	}
	// Siblings are normalized by the same totals, so shares/usage decides.
	return b.load.Mul(uint64(a.Assoc.Shares)).Compare(a.load.Mul(uint64(b.Assoc.Shares)))
}

// levelClass is the range of a LevelFS.
type levelClass int

const (
	levelZero levelClass = iota
	levelFinite
	levelOfParent // an account with Fairshare=parent
	levelInfinite
)

func (s *Share) levelClass() levelClass {
	switch {
	case s.Assoc.Shares == 0:
		return levelZero
	case s.Assoc.Shares == SharesOfParent && s.Assoc.User == "":
		return levelOfParent
	case s.Assoc.Shares == SharesOfParent || s.load.IsZero():
		return levelInfinite
	}
	return levelFinite
}

// computeClassic applies the classic formula: factor = 2^(-EffectiveUsage / NormShares / damp).
func (t *shareTree) computeClassic(top *Share, damp uint32) {
	for _, s := range t.all[1:] {
		parent := s.parent
		holder := s
		switch {
		case s.Assoc.Shares == SharesOfParent:
			s.NormShares = parent.NormShares
			holder = parent
		case parent != top:
			s.NormShares = new(big.Rat).Mul(s.NormShares, parent.NormShares)
		}
		switch {
		case parent == top:
			s.EffectiveUsage = s.NormUsage
		case holder == parent || parent.childShares == 0:
			s.EffectiveUsage = parent.EffectiveUsage
		default:
			rest := new(big.Rat).Sub(parent.EffectiveUsage, s.NormUsage)
			rest.Mul(rest, big.NewRat(int64(s.Assoc.Shares), parent.childShares))
			s.EffectiveUsage = rest.Add(rest, s.NormUsage)
		}
		if s.Assoc.User != "" && holder.NormShares.Sign() > 0 {
			x := new(big.Rat).Quo(holder.EffectiveUsage, holder.NormShares)
			s.Factor = powHalf(x.Quo(x, big.NewRat(int64(damp), 1)))
		}
	}
}

// powHalf returns 2^-x for x >= 0.
func powHalf(x *big.Rat) Fraction {
	const digits = 40 // fractional bits
	n := new(big.Int).Lsh(x.Num(), digits)
	n.Quo(n, x.Denom())
	whole := new(big.Int).Rsh(n, digits)
	if whole.Cmp(big.NewInt(63)) >= 0 {
		return 0
	}
	out := One
	root := new(big.Int).SetUint64(uint64(One) >> 1) // 1/2, then its square root, and so on
	for bit := digits - 1; bit >= 0; bit-- {
		root.Lsh(root, 63)
		root.Sqrt(root)
		if n.Bit(bit) != 0 {
			out = out.Mul(Fraction(root.Uint64()))
		}
	}
	return out >> whole.Uint64()
}
