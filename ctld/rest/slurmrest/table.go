package slurmrest

import (
	"slices"
	"strings"

	"muster/api"
)

// table is an accounting table that can be filtered. Its columns are set in ctld/handler/query.
type table struct{ *api.Table }

// row returns the value of a column.
type row func(column string) string

func (c *call) fetchTable(entity string, withDeleted bool) (table, error) {
	t := table{&api.Table{}}
	return t, invoke(c, api.MethodAccountingList, &api.TableQuery{Entity: entity, Deleted: withDeleted}, t.Table)
}

// keep removes the rows for which isWanted returns false. It visits the rows in order.
func (t table) keep(isWanted func(row) bool) {
	var kept []api.TableRow
	for _, r := range t.Rows {
		if isWanted(func(column string) string { return r.Values[slices.Index(t.Fields, column)] }) {
			kept = append(kept, r)
		}
	}
	t.Rows = kept
}

// keepMatches keeps the rows for which any of the row's values is wanted, ignoring case. If no value is
// wanted, it keeps all rows.
func (t table) keepMatches(wanted []string, values func(row) []string) {
	if len(wanted) == 0 {
		return
	}
	isWanted := map[string]bool{}
	for _, value := range wanted {
		isWanted[strings.ToLower(value)] = true
	}
	t.keep(func(r row) bool {
		return slices.ContainsFunc(values(r), func(value string) bool { return isWanted[strings.ToLower(value)] })
	})
}

// keepValues is keepMatches for the value of a column.
func (t table) keepValues(column string, wanted []string) {
	t.keepMatches(wanted, func(r row) []string { return []string{r(column)} })
}

// clearColumn empties a column.
func (t table) clearColumn(column string) {
	at := slices.Index(t.Fields, column)
	for _, r := range t.Rows {
		r.Values[at] = ""
	}
}
