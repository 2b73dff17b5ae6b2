package accounts

import (
	"fmt"

	"muster/accounting"
	"muster/api"
	"muster/internal/setof"
	"muster/state"
)

// checkGuarantees authorizes the changes to guarantees that lead to next, and warns about
// guarantees that they make unattainable. Registry.With has already validated the sums.
func (tx *transaction) checkGuarantees(snap *state.Snapshot, caller string, next *accounting.Registry) error {
	if !next.HasGuarantees() {
		return nil
	}
	if !tx.isOperator {
		if err := tx.checkCoordinatorGuarantees(caller, next); err != nil {
			return err
		}
	}
	capacity := snap.InstalledCapacity()
	known := setof.List(unattainableGuarantees(tx.registry, capacity))
	for _, warning := range unattainableGuarantees(next, capacity) {
		if !known[warning] {
			tx.warnings = append(tx.warnings, warning)
		}
	}
	return nil
}

// checkCoordinatorGuarantees lets a coordinator divide a team's guarantee among its sub-accounts,
// but not enlarge it. A team without a guarantee of its own has the sum of its sub-accounts'.
func (tx *transaction) checkCoordinatorGuarantees(coordinator string, next *accounting.Registry) error {
	before := tx.registry.Guarantees()
	after := next.Guarantees()
	for _, team := range tx.registry.CoordinatedAccounts(coordinator) {
		if tx.registry.IsCoordinator(coordinator, tx.registry.Assoc(team.Name, "", "").Parent) {
			continue // it is a sub-account of another of the coordinator's teams
		}
		for _, total := range after[team.Name].Total {
			if old, _ := before[team.Name].Total.Get(total.Name); total.Count > old {
				return api.Denied(fmt.Sprintf("sacctmgr: error: this would raise the guarantee of account %s from %s to %s; ask an operator to raise it\n Error with request: %s",
					team.Name, accounting.TRESCount{Name: total.Name, Count: old}, total, api.CodeDenied.Text()))
			}
		}
	}
	return nil
}

// unattainableGuarantees describes the guarantees that exceed their account's GrpTRES or, in total,
// the capacity of the cluster. Neither is an error: nodes come and go, and lowering GrpTRES is the
// way to restrain a team for a while.
func unattainableGuarantees(registry *accounting.Registry, capacity accounting.TRESList) []string {
	var warnings []string
	guarantees := registry.Guarantees()
	for _, account := range registry.Accounts {
		for _, ceiling := range registry.Assoc(account.Name, "", "").Limits.GrpTRES {
			if n, _ := guarantees[account.Name].Total.Get(ceiling.Name); n > ceiling.Count {
				warnings = append(warnings, fmt.Sprintf("account %s is guaranteed %s, but its GrpTRES limits it to %s",
					account.Name, accounting.TRESCount{Name: ceiling.Name, Count: n}, ceiling))
			}
		}
	}
	for _, total := range guarantees[accounting.RootAccount].Total {
		// The billing of the whole cluster is undefined, because each partition has its own weights.
		if n, _ := capacity.Get(total.Name); total.Count > n && total.Name != "billing" {
			warnings = append(warnings, fmt.Sprintf("the guarantees add up to %s, but the cluster has %s",
				total, accounting.TRESCount{Name: total.Name, Count: n}))
		}
	}
	return warnings
}
