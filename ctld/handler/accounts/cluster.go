package accounts

import (
	"fmt"
	"slices"

	"muster/accounting"
	"muster/api"
)

// modifyCluster is sacctmgr modify cluster: it sets what holds for all associations that say nothing else,
// which is what the association of the account root says.
func (b *bookChange) modifyCluster() error {
	where, set := b.req.Where, b.req.Set
	also, _ := take(&where, "name", 1)
	if len(where) > 0 {
		return api.Invalid(fmt.Sprintf(" Unknown condition: %s=%s\n Use keyword 'set' to modify value", where[0].Name, where[0].Value))
	}
	if len(set) == 0 {
		return api.Invalid(textNothingToSet)
	}
	at := slices.IndexFunc(b.registry.Assocs, func(a *accounting.Association) bool { return a.Account == accounting.RootAccount && a.User == "" })
	if names := b.names(also...); at < 0 || len(names) > 0 && !slices.Contains(names, b.cluster) {
		b.printf("  Nothing modified\n")
		return nil
	}
	old := b.registry.Assocs[at]
	next := *old
	given := accounting.Association{Shares: 1}
	for _, p := range set {
		if isOfCluster(p) {
			return api.Invalid(fmt.Sprintf(" %s: there are no federations and no classes of clusters here", p.Name))
		}
		for _, a := range []*accounting.Association{&next, &given} {
			if err := b.setAssoc(a, p); err != nil {
				return err
			}
		}
	}
	b.printf(" Setting\n  Default Limits:\n%s Modified cluster defaults for associations...\n", settings(&given, ""))
	b.put(accounting.Change{Assoc: &next})
	b.modified(old, &next)
	return nil
}

// isOfCluster tells whether a value is one that Slurm keeps of the cluster itself.
func isOfCluster(p api.Pair) bool {
	return isField(p.Name, "classification", 3) || isField(p.Name, "features", 3) || isField(p.Name, "federation", 3) || isField(p.Name, "fedstate", 4)
}
