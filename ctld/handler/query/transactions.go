package query

import (
	"context"
	"maps"
	"slices"

	"muster/accounting"
	"muster/accounting/rollup"
	"muster/api"
	"muster/job"
)

// maxHistoryRows is the maximum number of rows in a listing of transactions, events or deleted
// records.
const maxHistoryRows = 100_000

// transactionChunk is the number of transactions per response chunk. One takes at most 70 kB.
const transactionChunk = 128

// history lists the requested transactions, events and reservations.
func (t *registryLister) history(ctx context.Context) error {
	kinds := t.query.Kinds
	if kinds&(api.ListTransactions|api.ListEvents|api.ListReservations) != 0 && t.request.IsPrivate(t.snap, "events") {
		return errPrivate()
	}
	if kinds&api.ListTransactions != 0 {
		if err := t.transactions(ctx); err != nil {
			return err
		}
	}
	if kinds&(api.ListEvents|api.ListReservations) != 0 {
		return t.events(ctx)
	}
	return nil
}

// transactions lists the audited changes to accounts, users, associations, QOS and job records.
func (t *registryLister) transactions(ctx context.Context) error {
	if !t.request.IsOperator(t.snap) {
		return api.Reject(api.ErrDenied, api.CodeDenied).WithHint("only operators and administrators may read the audit log")
	}
	kinds := []accounting.AuditKind{accounting.AuditAccount, accounting.AuditUser, accounting.AuditAssociation, accounting.AuditQOS, accounting.AuditRecord, accounting.AuditResource}
	return t.core.Ledger().Audits(ctx, t.query.From, t.query.To, func(a *accounting.Audit) bool {
		for _, p := range a.Parts {
			if slices.Contains(kinds, p.Kind) && len(p.Changes) > 0 {
				t.out.Transactions = append(t.out.Transactions, api.TransactionRecord{At: a.At, Actor: a.User, Part: p})
			}
		}
		return len(t.out.Transactions) < maxHistoryRows
	})
}

// findDeleted finds the last values of the records that were deleted and not recreated, sorted by
// name. They come from the audit log and so disappear when its records expire.
func (t *registryLister) findDeleted(ctx context.Context) error {
	type key struct {
		kind  accounting.AuditKind
		names [3]string
	}
	last := map[key]*accounting.Change{}
	err := t.core.Ledger().Audits(ctx, 0, 0, func(a *accounting.Audit) bool {
		for _, p := range a.Parts {
			switch c := p.Deleted; {
			case c == nil:
			case c.Assoc != nil && t.registry.Assoc(c.Assoc.Account, c.Assoc.User, c.Assoc.Partition) == nil:
				last[key{p.Kind, [3]string{c.Assoc.Account, c.Assoc.User, c.Assoc.Partition}}] = c
			case c.Account != nil && t.registry.Account(c.Account.Name) == nil,
				c.User != nil && t.registry.User(c.User.Name) == nil,
				c.QOS != nil && t.registry.LookupQOS(c.QOS.Name) == nil:
				last[key{p.Kind, [3]string{p.Objects}}] = c
			}
		}
		return len(last) < maxHistoryRows
	})
	for _, k := range slices.SortedFunc(maps.Keys(last), func(a, b key) int { return slices.Compare(a.names[:], b.names[:]) }) {
		t.deleted = append(t.deleted, last[k])
	}
	return err
}

// events lists the periods in which nodes were down or drained, or the periods of reservations, by
// start time.
func (t *registryLister) events(ctx context.Context) error {
	from, to := t.query.From, t.query.To
	if from == 0 {
		from = 1000
	}
	now := t.core.Now()
	if to == 0 || to > now {
		to = now + 1000
	}
	use, err := t.core.Ledger().UsageRollup(ctx, from, to, rollup.AllLive)
	if err != nil {
		return err
	}
	slices.SortStableFunc(use.Events, func(a, b accounting.Event) int { return int(a.From/1000 - b.From/1000) })
	if t.query.Kinds&api.ListReservations != 0 {
		t.reservations(use, from, to)
	}
	if t.query.Kinds&api.ListEvents == 0 {
		return nil
	}
	for i := range use.Events {
		e := &use.Events[i]
		isOutage := e.Kind == accounting.NodeDown || e.Kind == accounting.NodeDrained || e.Kind == accounting.NodePoweredDown
		if !isOutage || e.To < from || e.From >= to {
			continue
		}
		n := t.snap.NodeByName(e.Name)
		t.out.Events = append(t.out.Events, api.NodeEvent{Event: *e, Open: n != nil && n.Since == e.From})
		if len(t.out.Events) == maxHistoryRows {
			break
		}
	}
	return nil
}

// reservations lists reservation periods.
func (t *registryLister) reservations(use *rollup.Report, from, to job.Time) {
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
		if e.Kind != accounting.Reserved || !inPeriod || len(t.out.Reservations) == maxHistoryRows || t.request.HidesReservation(t.snap, e.Name) {
			continue
		}
		cpus, _ := e.TRES.Get("cpu")
		idle := (reserved[e.Name] - min(reserved[e.Name], used[e.Name])) / max(1, cpus)
		t.out.Reservations = append(t.out.Reservations, api.ReservationPeriod{
			Name: e.Name, TRES: reservableTRES(e.TRES), From: e.From, To: plannedEnd(t.snap, e.Name, e.From, e.To), UnusedSeconds: idle,
		})
	}
}
