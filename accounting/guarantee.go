package accounting

import (
	"fmt"
	"math"
	"slices"
	"strings"
)

// Guarantee sums up the GuaranteedTRES of an account and its descendants. In both lists, gres/NAME
// is at least the sum of the gres/NAME:TYPE entries: a guarantee of 8 H100s is one of 8 GPUs.
type Guarantee struct {
	// Total is the guarantee of the whole subtree: the account's own GuaranteedTRES or, for a TRES
	// that it does not name, the entry of Below.
	Total TRESList
	// Below is the sum of Total over the direct sub-accounts.
	Below TRESList
}

// HasGuarantees reports whether any account has a GuaranteedTRES.
func (r *Registry) HasGuarantees() bool {
	return slices.ContainsFunc(r.Assocs, func(a *Association) bool { return len(a.GuaranteedTRES) > 0 })
}

// Guarantees returns the Guarantee of every account, keyed by account name.
func (r *Registry) Guarantees() map[string]Guarantee {
	all := make(map[string]Guarantee, len(r.Accounts))
	if root := r.Assoc(RootAccount, "", ""); root != nil {
		r.sumGuarantees(root, all)
	}
	return all
}

// sumGuarantees stores the Guarantee of an account and of its descendants in all.
func (r *Registry) sumGuarantees(account *Association, all map[string]Guarantee) {
	var below TRESList
	for _, child := range r.Children(account.Account) {
		if child.User != "" {
			continue
		}
		r.sumGuarantees(child, all)
		for _, t := range all[child.Account].Total {
			below = below.plusSaturating(t.Name, t.Count)
		}
	}
	total := account.GuaranteedTRES.withDefaults(below)
	for _, typed := range total.sumTypes() {
		if untyped, ok := total.Get(typed.Name); !ok || untyped < typed.Count {
			total = total.With(typed.Name, typed.Count)
		}
	}
	all[account.Account] = Guarantee{Total: total, Below: below}
}

// validateGuarantees returns an error if an account hands out more than it is guaranteed itself,
// whether to its sub-accounts or to the types of a GRES.
func (r *Registry) validateGuarantees() error {
	if !r.HasGuarantees() {
		return nil
	}
	all := r.Guarantees()
	for _, a := range r.Assocs {
		if a.User != "" && len(a.GuaranteedTRES) > 0 {
			return fmt.Errorf("%s: only accounts have GuaranteedTRES; set it on account %s or on a new sub-account", a, a.Account)
		}
		sums := all[a.Account]
		for _, own := range a.GuaranteedTRES {
			if below, _ := sums.Below.Get(own.Name); below > own.Count {
				return fmt.Errorf("%s: its sub-accounts would be guaranteed %s in total, more than its own guarantee of %s; raise its GuaranteedTRES or lower theirs",
					a, TRESCount{own.Name, below}, own)
			}
			if typed, _ := sums.Total.Get(own.Name); typed > own.Count {
				return fmt.Errorf("%s: its guarantees by type would add up to %s, more than its guarantee of %s for all types; raise that or lower the others",
					a, TRESCount{own.Name, typed}, own)
			}
		}
	}
	return nil
}

// String returns the count in sacctmgr's syntax, such as gres/gpu=16 or mem=4096M.
func (t TRESCount) String() string {
	if t.Name == "mem" {
		return fmt.Sprintf("mem=%dM", t.Count)
	}
	return fmt.Sprintf("%s=%d", t.Name, t.Count)
}

// UntypedTRES returns gres/NAME for a TRES named gres/NAME:TYPE. For any other TRES it returns
// name and false.
func UntypedTRES(name string) (untyped string, isTyped bool) {
	if !strings.HasPrefix(name, "gres/") {
		return name, false
	}
	untyped, _, isTyped = strings.Cut(name, ":")
	return untyped, isTyped
}

// sumTypes returns the sum of the gres/NAME:TYPE entries for each gres/NAME.
func (l TRESList) sumTypes() TRESList {
	var sums TRESList
	for _, t := range l {
		if untyped, isTyped := UntypedTRES(t.Name); isTyped {
			sums = sums.plusSaturating(untyped, t.Count)
		}
	}
	return sums
}

// plusSaturating is like Plus, but stops at the largest count, so that huge guarantees cannot wrap
// around and pass validation.
func (l TRESList) plusSaturating(name string, n uint64) TRESList {
	have, _ := l.Get(name)
	return l.With(name, have+min(n, math.MaxUint64-have))
}
