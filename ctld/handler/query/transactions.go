package query

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"muster/accounting"
	"muster/accounting/rollup"
	"muster/api"
	"muster/api/slurm"
	"muster/ctld/service"
	"muster/job"
)

// maxHistoryRows is the maximum number of rows in a listing of transactions, events or deleted
// records.
const maxHistoryRows = 100_000

// history implements sacctmgr show transactions, events and reservations. Times are Unix seconds,
// which the client formats in its own time zone.
func (t *tableBuilder) history(ctx context.Context, core service.Core, r *service.Request, q *api.TableQuery) error {
	if !r.IsOperator(t.snap) && r.IsPrivate(t.snap, "events") {
		return &api.Error{Kind: api.ErrDenied, Text: slurm.TextDenied}
	}
	if q.Entity != "transaction" {
		return t.events(ctx, core, r, q)
	}
	if !r.IsOperator(t.snap) {
		return &api.Error{Kind: api.ErrDenied, Text: slurm.TextDenied, Hint: "only operators and administrators may read the audit log"}
	}
	t.setColumns("time action actor where info accounts users")
	return core.Ledger().Audits(ctx, q.From, q.To, func(a *accounting.Audit) bool {
		for i := range a.Parts {
			t.addTransactionRow(a, &a.Parts[i])
		}
		return len(t.out.Rows) < maxHistoryRows
	})
}

// addTransactionRow adds a row for an audited change to accounts, users, associations, QOS or job
// records. The info column lists the values that were set.
func (t *tableBuilder) addTransactionRow(a *accounting.Audit, p *accounting.AuditPart) {
	entity := map[accounting.AuditKind]string{
		accounting.AuditAccount: "Accounts", accounting.AuditUser: "Users", accounting.AuditAssociation: "Associations", accounting.AuditQOS: "QOS",
		accounting.AuditRecord: "Job",
	}[p.Kind]
	if entity == "" || len(p.Changes) == 0 {
		return
	}
	verb := "Modify"
	var info []string
	value := map[string]string{}
	for _, c := range p.Changes {
		switch c.Field {
		case "Name", "Account":
			if c.Before == "" {
				verb = "Add"
			} else if c.After == "" {
				verb = "Remove"
			}
		}
		value[c.Field] = c.Before + c.After
		info = append(info, fmt.Sprintf("%s='%s'", c.Field, c.After))
	}
	if verb == "Remove" {
		info = nil
	}
	accounts := value["Account"]
	users := value["User"]
	switch p.Kind {
	case accounting.AuditAccount:
		accounts = p.Objects
	case accounting.AuditUser:
		users = p.Objects
	}
	t.addRow(strconv.FormatInt(a.At.Unix(), 10), verb+" "+entity, a.User, p.Objects, strings.Join(info, ", "), accounts, users)
}

// events lists the periods in which nodes were down or drained, or the periods of reservations, by
// start time. An ongoing node event has no end time.
func (t *tableBuilder) events(ctx context.Context, core service.Core, r *service.Request, q *api.TableQuery) error {
	from, to := q.From, q.To
	if from == 0 {
		from = 1000
	}
	now := core.Now()
	if to == 0 || to > now {
		to = now + 1000
	}
	use, err := core.Ledger().UsageRollup(ctx, from, to)
	if err != nil {
		return err
	}
	slices.SortStableFunc(use.Events, func(a, b accounting.Event) int { return int(a.From/1000 - b.From/1000) })
	if q.Entity == "reservation" {
		if r.IsPrivate(t.snap, "reservations") {
			use.Events = slices.DeleteFunc(use.Events, func(e accounting.Event) bool { return !service.CanUseReservation(t.snap, r, e.Name) })
		}
		t.reservations(use, from, to)
		return nil
	}
	t.setColumns("cluster nodename timestart timeend duration event state reason user tres")
	for i := range use.Events {
		e := &use.Events[i]
		isOutage := e.Kind == accounting.NodeDown || e.Kind == accounting.NodeDrained || e.Kind == accounting.NodePoweredDown
		if !isOutage || e.To < from || e.From >= to {
			continue
		}
		duration := string(slurm.AppendDuration(nil, e.To.Unix()-e.From.Unix()))
		t.addRow(t.cluster, e.Name, strconv.FormatInt(e.From.Unix(), 10), t.eventEnd(e), duration,
			"Node", e.Kind.String(), e.Reason, e.User, formatAmounts(e.TRES))
		if len(t.out.Rows) == maxHistoryRows {
			break
		}
	}
	return nil
}

// reservations lists reservation periods. UnusedWall is a reservation's idle CPU time over all its
// periods, divided by its CPU count.
func (t *tableBuilder) reservations(use *rollup.Report, from, to job.Time) {
	t.setColumns("cluster name tres timestart timeend unusedwall")
	reserved := map[string]uint64{}
	used := map[string]uint64{}
	for i := range use.Events {
		if e := &use.Events[i]; e.Kind == accounting.Reserved {
			cpus, _ := e.TRES.Get("cpu")
			reserved[e.Name] += cpus * uint64(max(0, min(e.To, to).Unix()-max(e.From, from).Unix()))
		}
	}
	for k, s := range use.Totals {
		cpus, _ := s.Allocated.Get("cpu")
		used[k.Reservation] += cpus
	}
	for i := range use.Events {
		e := &use.Events[i]
		inPeriod := e.To >= from && e.From < to
		if e.Kind != accounting.Reserved || !inPeriod || len(t.out.Rows) == maxHistoryRows {
			continue
		}
		cpus, _ := e.TRES.Get("cpu")
		idle := (reserved[e.Name] - min(reserved[e.Name], used[e.Name])) / max(1, cpus)
		end := plannedEnd(t.snap, e.Name, e.From, e.To)
		t.addRow(t.cluster, e.Name, formatAmounts(reservableTRES(e.TRES)),
			strconv.FormatInt(e.From.Unix(), 10), strconv.FormatInt(end.Unix(), 10), strconv.FormatUint(idle, 10))
	}
}

// eventEnd formats the end time of an event, or "" if the node is still in that state.
func (t *tableBuilder) eventEnd(e *accounting.Event) string {
	if n := t.snap.NodeByName(e.Name); n != nil && n.Since == e.From {
		return ""
	}
	return strconv.FormatInt(max(e.To, job.Time(1)).Unix(), 10)
}

func formatAmounts(l accounting.TRESList) string {
	var out []string
	for _, a := range l {
		out = append(out, fmt.Sprintf("%s=%d", a.Name, a.Count))
	}
	return strings.Join(out, ",")
}

// wckeys lists the WCKeys, sorted by key and user.
func (t *tableBuilder) wckeys() {
	t.setColumns("wckey cluster user")
	for _, u := range t.registry.Users {
		for _, k := range u.WCKeys {
			t.addRow(k, t.cluster, u.Name)
		}
	}
	slices.SortStableFunc(t.out.Rows, func(a, b api.TableRow) int { return strings.Compare(a.Values[0], b.Values[0]) })
}
