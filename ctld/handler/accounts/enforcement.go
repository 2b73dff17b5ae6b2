package accounts

import (
	"bytes"
	"slices"
	"strings"

	"muster/accounting"
	"muster/api"
	"muster/conf/dormant"
	"muster/ctld/service"
	"muster/internal/english"
	"muster/internal/wire"
	"muster/state"
)

// warnUnenforcedLimits warns if the changes set a limit that the cluster does not enforce. Slurm
// accepts such a limit silently.
func (tx *transaction) warnUnenforcedLimits(snap *state.Snapshot) {
	if rules := snap.Rules(); !rules.Limits && !rules.Defined && slices.ContainsFunc(tx.changes, tx.setsLimit) {
		tx.warnings = append(tx.warnings, `limits are not enforced; set enforce_defined = true, or add "limits" to enforce, in the [policy] table of cluster.toml`)
	}
}

// maxListedDormant bounds the settings that one reply lists.
const maxListedDormant = 20

// checkDormant handles the settings that the changes leave without effect. A cluster with enforce_defined refuses them,
// except in an import or a forced load. Other clusters warn.
func (tx *transaction) checkDormant(snap *state.Snapshot, next *accounting.Registry) error {
	was, will := service.Prerequisites(snap, tx.registry), service.Prerequisites(snap, next)
	var before, after []dormant.Setting
	for _, c := range tx.changes {
		switch a := c.Assoc; {
		case c.QOS != nil && c.Delete:
			before, after = append(before, was.InFile()...), append(after, will.InFile()...)
		case c.Delete:
		case c.QOS != nil:
			before, after = append(before, was.InQOS(tx.registry.LookupQOS(c.QOS.Name))...), append(after, will.InQOS(c.QOS)...)
		case a != nil:
			before, after = append(before, was.InAssociation(tx.registry.Assoc(a.Account, a.User, a.Partition))...), append(after, will.InAssociation(a)...)
		}
	}
	isStrict := snap.Cluster().Policy.EnforceDefined && (tx.load == nil || !tx.load.replace && !tx.load.force)
	var refused, warnings []string
	for _, s := range dormant.Added(before, after) {
		switch {
		case s.Cause == dormant.NeedsEnforcement && tx.load == nil: // see warnUnenforcedLimits
		case isStrict && s.Cause != dormant.NeedsNodes:
			refused = append(refused, s.String())
		default:
			warnings = append(warnings, s.String())
		}
	}
	if len(refused) > 0 {
		return &api.Error{Kind: api.ErrInvalid, Text: " Error with request: " + strings.Join(refused[:min(len(refused), maxListedDormant)], "\n "), Hint: dormant.Remedy}
	}
	if more := len(warnings) - maxListedDormant; more > 0 {
		warnings = append(warnings[:maxListedDormant], "muster doctor lists "+english.Count(more, "more setting")+" without effect")
	}
	tx.warnings = append(tx.warnings, warnings...)
	return nil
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
