package accounts

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"muster/accounting"
	"muster/api"
)

// setBudget updates a budget from a value such as gres/gpu=5000, in hours.
func setBudget(budget *accounting.TRESList, p api.Pair) error {
	if first, _, _ := strings.Cut(p.Value, ","); p.Value != "" && p.Value != "-1" && !strings.Contains(first, "=") {
		return badValueError(p, errors.New("name the resource whose hours it counts, as in BudgetHours=gres/gpu=5000"))
	}
	return editTRES(budget, p, false, func(name, text string) (uint64, error) {
		if name == "mem" {
			return 0, errors.New("a budget cannot count memory by itself; use billing, which includes it")
		}
		hundredths, err := parseDecimal(text, 2, 50)
		if err != nil {
			return 0, fmt.Errorf("%s: want a number of hours that is not negative, with at most two decimals, or -1 to remove the budget", name)
		}
		return hundredths * accounting.BudgetStep, nil
	})
}

func setBudgetPeriod(period *accounting.BudgetPeriod, p api.Pair) error {
	if p.Value == "-1" || p.Value == "" {
		*period = 0
		return nil
	}
	periods := accounting.BudgetPeriods()
	at := slices.IndexFunc(periods, func(period accounting.BudgetPeriod) bool {
		return isField(strings.ToLower(p.Value), period.String(), 1)
	})
	if at < 0 || p.Op != "" {
		return badValueError(p, errors.New("want monthly, quarterly or yearly"))
	}
	*period = periods[at]
	return nil
}

// checkBudgetsKept rejects a coordinator's change that would loosen a budget, unless an account above has one too.
// A coordinator divides that one freely.
func (tx *transaction) checkBudgetsKept(a *accounting.Association) error {
	old := cmp.Or(tx.registry.Assoc(a.Account, a.User, a.Partition), &accounting.Association{}).Limits
	for _, amount := range old.Budget {
		next, isKept := a.Limits.Budget.Get(amount.Name)
		isLoosened := !isKept || next > amount.Count || a.Limits.Period() < old.Period()
		if isLoosened && !tx.hasBudgetAbove(a, amount.Name) {
			return tx.errorWithOutput(api.ErrDenied, fmt.Sprintf(
				"sacctmgr: error: no account above %s has a budget of %s, so only an operator may raise or remove its budget\n Error with request: %s", a, amount.Name, api.CodeDenied.Text()))
		}
	}
	return nil
}

func (tx *transaction) hasBudgetAbove(a *accounting.Association, tres string) bool {
	for above := tx.registry.ParentAssoc(a); above != nil; above = tx.registry.ParentAssoc(above) {
		if _, ok := above.Limits.Budget.Get(tres); ok {
			return true
		}
	}
	return false
}
