package cli

import (
	"slices"
	"strings"

	"muster/api"
	"muster/job"
)

// FetchTable fetches the accounting table for entity. The optional period is a start and an end
// time. On failure it prints the error and returns ok == false and the exit code.
func (in *Invocation) FetchTable(entity string, period ...job.Time) (t *api.Table, ok bool, code int) {
	q := &api.TableQuery{Entity: entity}
	if len(period) == 2 {
		q.From = period[0]
		q.To = period[1]
	}
	return in.QueryTable(q)
}

// QueryTable fetches the accounting table that q describes. On failure it prints the error and
// returns ok == false and the exit code.
func (in *Invocation) QueryTable(q *api.TableQuery) (t *api.Table, ok bool, code int) {
	c, err := in.Connect()
	if err != nil {
		return nil, false, in.ReportRPCError(in.Name, err)
	}
	defer c.Close()
	t = &api.Table{}
	if err := api.MethodAccountingList.Invoke(c, q, t); err != nil {
		return nil, false, in.ReportRPCError(in.Name, err)
	}
	return t, true, 0
}

// ColumnIndex returns the index of field in t, or -1 if t has no such column.
func ColumnIndex(t *api.Table, field string) int { return slices.Index(t.Fields, field) }

// FilterRows keeps the rows of t whose field equals one of values, ignoring case. It keeps all
// rows if values is empty or t has no such column.
func FilterRows(t *api.Table, field string, values []string) {
	col := ColumnIndex(t, field)
	if len(values) == 0 || col < 0 {
		return
	}
	t.Rows = slices.DeleteFunc(t.Rows, func(r api.TableRow) bool {
		return !slices.ContainsFunc(values, func(v string) bool { return strings.EqualFold(v, r.Values[col]) })
	})
}
