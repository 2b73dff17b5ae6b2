package preempt

import (
	"cmp"
	"slices"

	"muster/internal/bitset"
	"muster/job"
	"muster/sched/cycle"
	"muster/sched/fit"
	"muster/sched/quota"
)

// With guarantees, victims that may each be preempted cannot always go together: their accounts must
// keep what they are guaranteed. This file finds sets that the ledger allows.

// maxRepairs bounds how often victims that the ledger refuses are replaced by others.
const maxRepairs = 16

// victimRule decides which victims of a set may go together. The zero value allows all.
type victimRule struct {
	key     *Rank
	mayMove func(*victim) bool // whether a victim may go although the ledger refuses it; may be nil
}

// claimAgainst returns the claim with which a key's jobs must take a victim from the ledger. It returns
// false if guarantees have no say, as within one account.
func (key *Rank) claimAgainst(v *victim) (quota.Claim, bool) {
	if key == nil || v.charge == nil || v.suspended || v.tenure == job.Grown || slices.Contains(v.lenders, key.lender) {
		return quota.Claim{}, false
	}
	isOwn := v.job.Account == key.account
	if !v.byGuarantee {
		return quota.Claim{}, !isOwn
	}
	displaces := isOwn && v.qosPriority < key.urgency && key.claim.Strength > quota.SurplusClaim
	return key.claim, !displaces
}

// takeInOrder takes victims from the ledger at a time, and returns those that it refuses.
func (pr *Preemptor) takeInOrder(rule *victimRule, at job.Time, victims []*victim) (refused []*victim, undo func()) {
	var log cycle.UndoLog
	for _, v := range victims {
		cl, applies := rule.key.claimAgainst(v)
		if rule.key != nil && pr.wouldPreemptBack(v, rule.key) {
			refused = append(refused, v)
			continue
		}
		if !applies {
			continue
		}
		if restore, ok := pr.ledger.Take(cl, at, v.charge); ok {
			log.Add(restore)
		} else {
			refused = append(refused, v)
		}
	}
	// Without a full claim, a job would lose its nodes again to a victim that the others' end leaves covered.
	for _, v := range victims[:max(0, len(victims)-1)] {
		cl, applies := rule.key.claimAgainst(v)
		if applies && cl.Strength < quota.FullClaim && !v.charge.IsBooked() && !pr.ledger.MayTake(cl, at, v.charge) {
			refused = append(refused, v)
		}
	}
	return refused, log.Undo
}

// take is takeInOrder in the order that is most likely to succeed. Only an account's last victim can take
// it below its guarantee, and that is usually the largest or the smallest.
func (pr *Preemptor) take(rule *victimRule, at job.Time, victims []*victim) (refused []*victim, undo func()) {
	refused, undo = pr.takeInOrder(rule, at, victims)
	if refused == nil || len(victims) == 1 {
		return refused, undo
	}
	var fixed, movable []*victim
	for _, v := range slices.SortedStableFunc(slices.Values(victims), func(a, b *victim) int { return cmp.Compare(a.size, b.size) }) {
		if rule.isFixed(v) {
			fixed = append(fixed, v)
		} else {
			movable = append(movable, v)
		}
	}
	for range 2 {
		undo()
		refused, undo = pr.takeInOrder(rule, at, slices.Concat(fixed, movable))
		if !slices.ContainsFunc(refused, rule.isFixed) {
			break
		}
		slices.Reverse(fixed)
	}
	return refused, undo
}

func (rule *victimRule) isFixed(v *victim) bool { return rule.mayMove == nil || !rule.mayMove(v) }

// forbidden returns those of some victims of a set that cannot go along with the others.
func (pr *Preemptor) forbidden(set *victimSet, victims []*victim) []*victim {
	if pr.ledger == nil {
		return nil
	}
	refused, undo := pr.take(&set.rule, max(pr.now, set.from), victims)
	undo()
	return slices.DeleteFunc(refused, func(v *victim) bool { return !set.rule.isFixed(v) })
}

// optionOn finds the cheapest allowed victims on a node without which a job has room there.
func (pr *Preemptor) optionOn(q *fit.Query, node int, set *victimSet) (nodeOption, bool) {
	here := slices.DeleteFunc(slices.Clone(set.byNode[node]), func(x nodeVictim) bool { return x.victim.gone })
	o, ok := pr.optionAmong(q, node, set.from, here)
	if !ok || len(pr.forbidden(set, o.victims)) == 0 {
		return o, ok
	}
	order := make([]*victim, len(here))
	for i, x := range here {
		order[i] = x.victim
	}
	// What the accounts can spare goes to the cheapest victims, or else to the dearest, which free more.
	for range 2 {
		refused, undo := pr.takeInOrder(&set.rule, max(pr.now, set.from), order)
		undo()
		allowed := slices.DeleteFunc(slices.Clone(here), func(x nodeVictim) bool { return slices.Contains(refused, x.victim) && set.rule.isFixed(x.victim) })
		if o, ok := pr.optionAmong(q, node, set.from, allowed); ok {
			return o, true
		}
		slices.Reverse(order)
	}
	return nodeOption{}, false
}

// gatherAllowed clears one node after the other, each with the victims that the earlier ones leave allowed.
// It begins with the given options, and adds any further nodes to nodes.
func (pr *Preemptor) gatherAllowed(q *fit.Query, set *victimSet, options []nodeOption, nodes *bitset.Set) (victims []*victim) {
	var order []int
	for _, o := range options {
		order = append(order, o.node)
	}
	for _, node := range set.nodes {
		if q.Nodes.Mask.Has(node) && !nodes.Has(node) {
			order = append(order, node)
		}
	}
	seen := map[*victim]bool{}
	cleared, tasks := 0, 0
	for _, node := range order {
		if q.AcceptsAnyNodes() && cleared >= q.MinNodes && tasks >= q.Need.Tasks {
			break
		}
		o, ok := pr.optionOn(q, node, set)
		if !ok {
			continue
		}
		_, undo := pr.take(&set.rule, max(pr.now, set.from), o.victims)
		defer undo()
		for _, v := range o.victims {
			if !seen[v] {
				seen[v] = true
				victims = append(victims, v)
			}
		}
		nodes.Add(node)
		cleared++
		tasks += o.tasks
	}
	return victims
}

// repair turns a sufficient subset of all into an allowed one, by searching again without the forbidden
// victims. That moves a job which needs neighboring nodes on to the next rack. It returns nil if it fails.
func (pr *Preemptor) repair(set *victimSet, all, victims []*victim, fits fitFunc) []*victim {
	for range maxRepairs {
		forbidden := pr.forbidden(set, victims)
		if len(forbidden) == 0 {
			return victims
		}
		all = slices.DeleteFunc(slices.Clone(all), func(v *victim) bool { return slices.Contains(forbidden, v) })
		victims = sufficientSet(all, 0, fits)
	}
	return nil
}
