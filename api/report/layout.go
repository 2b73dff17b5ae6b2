package report

import (
	"slices"
	"strings"

	"muster/api"
)

// The values of Layout.By.
const (
	ByTree       = "tree"        // users below the subtotals of their accounts
	ByUser       = "user"        // each user in each account
	ByAccount    = "account"     // each account, without its sub-accounts
	ByTopAccount = "top-account" // each account below the root, with its sub-accounts
)

// Groupings returns the values of Layout.By. Except with the first, a report has no subtotals, so that its rows add up to its total.
func Groupings() []string { return []string{ByTree, ByUser, ByAccount, ByTopAccount} }

// NoAccount names the jobs without an account wherever they have a row of their own.
const NoAccount = "(no account)"

// Layout selects the rows of a report and their order. The zero value is the report's default.
type Layout struct {
	By   string // one of Groupings
	Sort string // a numeric column, after "-" for descending order
}

// hasAccounts reports whether the named report has a row for each account.
func hasAccounts(name string) bool { return hasGPUReadings(name) || name == "chargeback" }

func (l Layout) isFlat() bool { return l.By != "" && l.By != ByTree }

func (l Layout) validate(name string) error {
	switch {
	case !l.isFlat():
	case !slices.Contains(Groupings(), l.By):
		return api.Errorf(api.ErrInvalid, "cannot group by %.64q; use one of %s", l.By, strings.Join(Groupings(), ", "))
	case !hasAccounts(name):
		return api.Errorf(api.ErrInvalid, "the %s report has no rows for accounts, so it cannot be grouped by %s", name, l.By)
	}
	return nil
}

// sort orders the rows by a column, as Layout.Sort names it. Rows stay below their subtotal, the total stays last,
// and values that were not measured count as the lowest.
func (r *Report) sort(key string) error {
	if key == "" || len(r.Rows) == 0 {
		return nil
	}
	name, isDescending := strings.CutPrefix(key, "-")
	column := max(slices.Index(r.Columns, name), slices.Index(r.documentColumns, name))
	if column < r.Labels {
		return api.Errorf(api.ErrInvalid, "cannot sort by %.64q; use one of %s", name, strings.Join(r.Columns[r.Labels:], ", "))
	}
	compare := func(a, b int) int {
		if isDescending {
			a, b = b, a
		}
		return compareNumbers(r.Rows[a][column], r.Rows[b][column])
	}
	var order []int
	if r.Outline == nil {
		order = r.sortSiblings(0, len(r.Rows), compare)
	} else {
		total := len(r.Rows) - 1
		order = append(r.sortSiblings(0, total, compare), total)
	}
	r.Rows, r.Outline, r.documentRows = reorder(r.Rows, order), reorder(r.Outline, order), reorder(r.documentRows, order)
	return nil
}

// sortSiblings returns the numbers of the rows from first to before end in their new order.
func (r *Report) sortSiblings(first, end int, compare func(a, b int) int) []int {
	var subtrees [][]int
	for head := first; head < end; {
		next := head + 1
		for next < end && r.outlineOf(next).Depth > r.outlineOf(head).Depth {
			next++
		}
		subtrees = append(subtrees, append([]int{head}, r.sortSiblings(head+1, next, compare)...))
		head = next
	}
	slices.SortStableFunc(subtrees, func(a, b []int) int { return compare(a[0], b[0]) })
	return slices.Concat(subtrees...)
}

func reorder[T any](list []T, order []int) []T {
	if list == nil {
		return nil
	}
	sorted := make([]T, len(order))
	for to, from := range order {
		sorted[to] = list[from]
	}
	return sorted
}
