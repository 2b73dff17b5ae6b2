package cli

import (
	"slices"
	"strings"

	"muster/api"
	"muster/job"
)

// FetchTable asks for a table, of what happened in a period if one is given; ok is false, with the exit code, if it can't be had.
func (in *Invocation) FetchTable(entity string, period ...job.Time) (t *api.Table, ok bool, code int) {
	q := &api.TableQuery{Entity: entity}
	if len(period) == 2 {
		q.From = period[0]
		q.To = period[1]
	}
	return in.TableOf(q)
}

// TableOf asks for a table.
func (in *Invocation) TableOf(q *api.TableQuery) (t *api.Table, ok bool, code int) {
	c, err := in.Connect()
	if err != nil {
		return nil, false, in.LoadFailed(in.Name, err)
	}
	defer c.Close()
	t = &api.Table{}
	if err := Read(c, api.MethodBookList, q, t); err != nil {
		return nil, false, in.LoadFailed(in.Name, err)
	}
	return t, true, 0
}

// Column is the place of a column in a table, -1 if it has none.
func Column(t *api.Table, field string) int { return slices.Index(t.Fields, field) }

// KeepRows drops the rows whose value of a field is none of some; no values keep all.
func KeepRows(t *api.Table, field string, values []string) {
	at := Column(t, field)
	if len(values) == 0 || at < 0 {
		return
	}
	t.Rows = slices.DeleteFunc(t.Rows, func(r api.TableRow) bool {
		return !slices.ContainsFunc(values, func(v string) bool { return strings.EqualFold(v, r.Values[at]) })
	})
}
