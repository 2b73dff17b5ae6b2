package accounts

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"

	"muster/accounting"
	"muster/gres"
	"muster/internal/wire"
	"muster/state"
)

// warnUnenforcedLimits warns if the changes set a limit that the cluster does not enforce. Slurm
// accepts such a limit silently.
func (tx *transaction) warnUnenforcedLimits(snap *state.Snapshot) {
	if !snap.Rules().Limits && slices.ContainsFunc(tx.changes, tx.setsLimit) {
		tx.warnings = append(tx.warnings, `limits are not enforced; add "limits" to enforce in the [policy] table of cluster.toml`)
	}
}

// warnOfUnknownGRES warns of new limits on a GRES that no node has, because a misspelled one limits nothing.
func (tx *transaction) warnOfUnknownGRES(snap *state.Snapshot) {
	var lists []accounting.TRESList
	for _, c := range tx.changes {
		var l *accounting.Limits
		switch {
		case !tx.setsLimit(c):
			continue
		case c.Assoc != nil:
			l = &c.Assoc.Limits
		default:
			l = &c.QOS.Limits
			lists = append(lists, c.QOS.PerUser.TRES, c.QOS.PerUser.TRESRunMins, c.QOS.PerAccount.TRES, c.QOS.PerAccount.TRESRunMins)
		}
		lists = append(lists, l.GrpTRES, l.MaxTRES, l.GrpTRESMins, l.MaxTRESMins, l.GrpTRESRunMins, l.MaxTRESPerNode)
	}
	unknown := map[string]bool{}
	for _, limit := range slices.Concat(lists...) {
		name, isGRES := strings.CutPrefix(limit.Name, "gres/")
		if name, _, _ = strings.Cut(name, ":"); isGRES && !gres.IsAccelerator(name) {
			unknown[name] = true
		}
	}
	for n := range snap.Nodes() {
		if len(unknown) == 0 {
			return
		}
		for _, it := range n.GRES.Totals() {
			delete(unknown, it.Name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(unknown)) {
		tx.warnings = append(tx.warnings, fmt.Sprintf("no node has gres/%s, so a limit on it has no effect; check its spelling", name))
	}
}

// setsLimit reports whether c changes the limits of an association or QOS and leaves any in place.
func (tx *transaction) setsLimit(c accounting.Change) bool {
	switch {
	case c.Delete:
		return false
	case c.Assoc != nil:
		old := tx.registry.Assoc(c.Assoc.Account, c.Assoc.User, c.Assoc.Partition)
		if old == nil {
			old = &accounting.Association{}
		}
		return isNewLimit(&old.Limits, &c.Assoc.Limits)
	case c.QOS != nil:
		old := tx.registry.LookupQOS(c.QOS.Name)
		if old == nil {
			old = &accounting.QOS{}
		}
		return isNewLimit(&old.Limits, &c.QOS.Limits) ||
			isNewLimit(&old.PerUser, &c.QOS.PerUser) ||
			isNewLimit(&old.PerAccount, &c.QOS.PerAccount) ||
			len(c.QOS.MinTRES) > 0 && !slices.Equal(old.MinTRES, c.QOS.MinTRES)
	}
	return false
}

// isNewLimit reports whether next is set and differs from old. It compares encodings, in which
// empty and nil lists are equal and unset fields are omitted.
func isNewLimit(old, next wire.Message) bool {
	encoded := wire.Encode(nil, next)
	return len(encoded) > 0 && !bytes.Equal(encoded, wire.Encode(nil, old))
}
