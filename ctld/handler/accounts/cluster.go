package accounts

import (
	"fmt"
	"slices"

	"muster/accounting"
	"muster/api"
)

// modifyCluster implements sacctmgr modify cluster. It changes the root association, whose limits
// all other associations inherit.
func (tx *transaction) modifyCluster() error {
	where, set := tx.req.Where, tx.req.Set
	extra, _ := extractOption(&where, "name", 1)
	if len(where) > 0 {
		return api.Invalid(fmt.Sprintf(" Unknown condition: %s=%s\n Use keyword 'set' to modify value", where[0].Name, where[0].Value))
	}
	if len(set) == 0 {
		return api.Invalid(textNothingToSet)
	}
	at := slices.IndexFunc(tx.registry.Assocs, func(a *accounting.Association) bool { return a.Account == accounting.RootAccount && a.User == "" })
	if names := tx.names(extra...); at < 0 || len(names) > 0 && !slices.Contains(names, tx.cluster) {
		tx.printf("  Nothing modified\n")
		return nil
	}
	old := tx.registry.Assocs[at]
	next := *old
	given := accounting.Association{Shares: 1}
	for _, p := range set {
		if isClusterField(p) {
			return api.Invalid(fmt.Sprintf(" %s is not supported: Muster has no federations or cluster classifications", p.Name))
		}
		for _, a := range []*accounting.Association{&next, &given} {
			if err := tx.setAssoc(a, p); err != nil {
				return err
			}
		}
	}
	tx.printf(" Setting\n  Default Limits:\n%s Modified cluster defaults for associations...\n", formatSettings(&given, ""))
	tx.addChange(accounting.Change{Assoc: &next})
	tx.printModified(old, &next)
	return nil
}

// isClusterField reports whether p names a field that Slurm stores on the cluster record itself.
func isClusterField(p api.Pair) bool {
	return isField(p.Name, "classification", 3) ||
		isField(p.Name, "features", 3) ||
		isField(p.Name, "federation", 3) ||
		isField(p.Name, "fedstate", 4)
}
