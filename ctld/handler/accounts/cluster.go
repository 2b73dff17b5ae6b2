package accounts

import (
	"fmt"
	"slices"
	"strings"

	"muster/accounting"
	"muster/api"
)

// addCluster implements sacctmgr add cluster, the usual first command of scripts that set up
// accounting. The cluster exists from the start, so the command only applies the given limits.
func (tx *transaction) addCluster() error {
	set := tx.req.Set
	names, _ := extractOption(&set, "name", 1)
	clusters, _ := extractOption(&set, "cluster", 3)
	names = slices.Concat(tx.names(), names, clusters)
	if len(names) == 0 {
		return api.Invalid(" Need name of cluster to add.")
	}
	for _, name := range names {
		if !strings.EqualFold(name, tx.cluster) {
			return api.Invalid(fmt.Sprintf(" Cannot add cluster %s: the accounting of %s covers no other cluster; "+
				"to rename this one, change its name in cluster.toml", name, tx.cluster))
		}
	}
	tx.noopOK = true
	tx.printf(" Adding Cluster(s)\n  Name           = %s\n", tx.cluster)
	_, _, err := tx.setClusterDefaults(set)
	return err
}

// modifyCluster implements sacctmgr modify cluster.
func (tx *transaction) modifyCluster() error {
	where := tx.req.Where
	extra, _ := extractOption(&where, "name", 1)
	if len(where) > 0 {
		return api.Invalid(fmt.Sprintf(" Unknown condition: %s=%s\n Use keyword 'set' to modify value", where[0].Name, where[0].Value))
	}
	if len(tx.req.Set) == 0 {
		return api.Invalid(textNothingToSet)
	}
	if names := tx.names(extra...); len(names) > 0 && !slices.Contains(names, strings.ToLower(tx.cluster)) {
		tx.printf("  Nothing modified\n")
		return nil
	}
	tx.noopOK = true
	old, next, err := tx.setClusterDefaults(tx.req.Set)
	if next != nil {
		tx.printf(" Modified cluster defaults for associations...\n")
		tx.printModified(old, next)
	}
	return err
}

// setClusterDefaults changes the root association, whose limits all other associations inherit.
// next is nil if set has no field of an association.
func (tx *transaction) setClusterDefaults(set []api.Pair) (old, next *accounting.Association, err error) {
	set, err = tx.dropClusterFields(set)
	if err != nil || len(set) == 0 {
		return nil, nil, err
	}
	old = tx.registry.Assoc(accounting.RootAccount, "", "")
	if old == nil {
		return nil, nil, api.Errorf(api.ErrUnavailable, "the cluster has no root account yet; retry")
	}
	changed := *old
	given := accounting.Association{Shares: 1}
	for _, p := range set {
		for _, a := range []*accounting.Association{&changed, &given} {
			if err := tx.setAssoc(a, p); err != nil {
				return nil, nil, err
			}
		}
	}
	tx.printf(" Setting\n  Default Limits:\n%s", formatSettings(&given, ""))
	tx.addChange(accounting.Change{Assoc: &changed})
	return old, &changed, nil
}

// dropClusterFields returns set without the fields that Slurm stores on the cluster record itself.
// The classification is only a label and is ignored with a warning; the others are rejected.
func (tx *transaction) dropClusterFields(set []api.Pair) ([]api.Pair, error) {
	var rest []api.Pair
	for _, p := range set {
		switch {
		case isField(p.Name, "classification", 3):
			tx.warnings = append(tx.warnings, "Classification has no effect and is not stored")
		case isField(p.Name, "features", 2), isField(p.Name, "federation", 3), isField(p.Name, "fedstate", 2):
			return nil, api.Invalid(fmt.Sprintf(" %s is not supported: Muster has no federations", p.Name))
		default:
			rest = append(rest, p)
		}
	}
	return rest, nil
}
