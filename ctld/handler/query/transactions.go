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

// mostRows bounds a listing of what happened.
const mostRows = 100_000

// happened answers sacctmgr show transactions and show events. Times are in seconds
// since the epoch: the client writes them in its zone.
func (t *tables) happened(ctx context.Context, core service.Core, r *service.Request, q *api.TableQuery) error {
	if !r.Operates(t.snap) && keptFrom(t.snap, r, "events") {
		return &api.Error{Kind: api.ErrDenied, Text: slurm.TextDenied}
	}
	if q.Entity != "transaction" {
		return t.events(ctx, core, r, q)
	}
	if !r.Operates(t.snap) {
		return &api.Error{Kind: api.ErrDenied, Text: slurm.TextDenied, Hint: "operators and administrators may read who changed what"}
	}
	t.fields("time action actor where info accounts users")
	return core.Ledger().Audits(ctx, q.From, q.To, func(a *accounting.Audit) bool {
		for i := range a.Parts {
			t.transaction(a, &a.Parts[i])
		}
		return len(t.out.Rows) < mostRows
	})
}

// transaction adds a row for a change of accounts, users, associations or QOS. Info are
// the values that were set.
func (t *tables) transaction(a *accounting.Audit, p *accounting.AuditPart) {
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
	t.row(strconv.FormatInt(a.At.Unix(), 10), verb+" "+entity, a.User, p.Objects, strings.Join(info, ", "), accounts, users)
}

// events are the stretches in which nodes were out of service, or those of reservations,
// by their begin. One that lasts has no end.
func (t *tables) events(ctx context.Context, core service.Core, r *service.Request, q *api.TableQuery) error {
	from, to := q.From, q.To
	if from == 0 {
		from = 1000
	}
	now := core.Now()
	if to == 0 || to > now {
		to = now + 1000
	}
	use, err := core.Ledger().Use(ctx, from, to)
	if err != nil {
		return err
	}
	slices.SortStableFunc(use.Events, func(a, b accounting.Event) int { return int(a.From/1000 - b.From/1000) })
	if q.Entity == "reservation" {
		if keptFrom(t.snap, r, "reservations") {
			use.Events = slices.DeleteFunc(use.Events, func(e accounting.Event) bool { return !service.MayUseReservation(t.snap, r, e.Name) })
		}
		t.reserved(use, from, to)
		return nil
	}
	t.fields("cluster nodename timestart timeend duration event state reason user tres")
	for i := range use.Events {
		e := &use.Events[i]
		if e.Kind != accounting.NodeDown && e.Kind != accounting.NodeDrained || e.To < from || e.From >= to {
			continue
		}
		t.row(t.cluster, e.Name, strconv.FormatInt(e.From.Unix(), 10), t.endOf(e), string(slurm.AppendSpan(nil, e.To.Unix()-e.From.Unix())), "Node", e.Kind.String(), e.Reason, e.By, amountsOf(e.Has))
		if len(t.out.Rows) == mostRows {
			break
		}
	}
	return nil
}

// reserved lists reservations. UnusedWall is the time for which nobody used them, as if
// all of their CPUs were idle at once, over all stretches of a reservation.
func (t *tables) reserved(use *rollup.Use, from, to job.Time) {
	t.fields("cluster name tres timestart timeend unusedwall")
	had := map[string]uint64{}
	used := map[string]uint64{}
	for i := range use.Events {
		if e := &use.Events[i]; e.Kind == accounting.Reserved {
			cpus, _ := e.Has.Get("cpu")
			had[e.Name] += cpus * uint64(max(0, min(e.To, to).Unix()-max(e.From, from).Unix()))
		}
	}
	for k, s := range use.Sums {
		cpus, _ := s.Held.Get("cpu")
		used[k.Reservation] += cpus
	}
	for i := range use.Events {
		e := &use.Events[i]
		if e.Kind != accounting.Reserved || e.To < from || e.From >= to || len(t.out.Rows) == mostRows {
			continue
		}
		cpus, _ := e.Has.Get("cpu")
		idle := (had[e.Name] - min(had[e.Name], used[e.Name])) / max(1, cpus)
		end := plannedEnd(t.snap, e.Name, e.From, e.To)
		t.row(t.cluster, e.Name, amountsOf(reservable(e.Has)), strconv.FormatInt(e.From.Unix(), 10), strconv.FormatInt(end.Unix(), 10), strconv.FormatUint(idle, 10))
	}
}

// endOf is the end of an event; "" of one that lasts: its node is as it was.
func (t *tables) endOf(e *accounting.Event) string {
	if n := t.snap.NodeNamed(e.Name); n != nil && n.Since == e.From {
		return ""
	}
	return strconv.FormatInt(max(e.To, job.Time(1)).Unix(), 10)
}

func amountsOf(l accounting.Amounts) string {
	var out []string
	for _, a := range l {
		out = append(out, fmt.Sprintf("%s=%d", a.Name, a.Count))
	}
	return strings.Join(out, ",")
}

// wckeys are the workload keys, by key and user.
func (t *tables) wckeys() {
	t.fields("wckey cluster user")
	for _, u := range t.registry.Users {
		for _, k := range u.WCKeys {
			t.row(k, t.cluster, u.Name)
		}
	}
	slices.SortStableFunc(t.out.Rows, func(a, b api.TableRow) int { return strings.Compare(a.Values[0], b.Values[0]) })
}
