package accounts

import (
	"bytes"
	"slices"

	"muster/accounting"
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
