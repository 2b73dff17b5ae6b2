package query

import (
	"context"
	"slices"
	"strings"

	"muster/accounting"
	"muster/api"
	"muster/ctld/service"
)

// deletedKinds are the tables that can have what was deleted, too (sacctmgr, WithDeleted):
// which changes tell of it, what names a record, and which of its fields is in which column.
func deletedKinds() map[string]struct {
	kind    accounting.AuditKind
	names   []string
	columns map[string]string
} {
	type kind = struct {
		kind    accounting.AuditKind
		names   []string
		columns map[string]string
	}
	limits := map[string]string{
		"grpjobs": "GrpJobs", "grptres": "GrpTRES", "grpsubmit": "GrpSubmit", "maxjobs": "MaxJobs", "maxtres": "MaxTRES", "maxsubmit": "MaxSubmit",
		"grptresmins": "GrpTRESMins", "maxtresmins": "MaxTRESMins", "grptresrunmins": "GrpTRESRunMins", "maxtrespernode": "MaxTRESPerNode",
		"minprio": "MinPrioThresh", "grpjobsaccrue": "GrpJobsAccrue", "maxjobsaccrue": "MaxJobsAccrue", "priority": "Priority",
	}
	with := func(more map[string]string) map[string]string {
		for k, v := range limits {
			if more[k] == "" {
				more[k] = v
			}
		}
		return more
	}
	assoc := kind{accounting.AuditAssociation, []string{"account", "user", "partition"},
		with(map[string]string{"account": "Account", "user": "User", "partition": "Partition", "parentname": "Parent", "share": "Fairshare", "qos": "QOS", "defaultqos": "DefaultQOS"})}
	return map[string]kind{
		"account": {accounting.AuditAccount, []string{"account"}, map[string]string{"account": "Name", "descr": "Description", "org": "Organization"}},
		"user":    {accounting.AuditUser, []string{"user"}, map[string]string{"user": "Name", "adminlevel": "AdminLevel"}},
		"assoc":   assoc, "ownassoc": assoc,
		"qos": {accounting.AuditQOS, []string{"name"}, with(map[string]string{"name": "Name", "description": "Description", "preempt": "Preempt", "preemptmode": "PreemptMode"})},
	}
}

// deleted adds what was deleted and is not there again, as it was then. It follows from the
// changes that the ledger has, so it goes with them.
func (t *tables) deleted(ctx context.Context, core service.Core, entity string) error {
	k, ok := deletedKinds()[entity]
	if !ok {
		return nil
	}
	name := func(value func(column string) string) string {
		parts := make([]string, len(k.names))
		for i, column := range k.names {
			parts[i] = value(column)
		}
		return strings.Join(parts, "\x00")
	}
	there := map[string]bool{}
	for _, row := range t.out.Rows {
		there[name(func(column string) string { return row.Values[slices.Index(t.out.Fields, column)] })] = true
	}
	gone := map[string]api.TableRow{}
	var order []string
	err := core.Ledger().Audits(ctx, 0, 0, func(a *accounting.Audit) bool {
		for i := range a.Parts {
			p := &a.Parts[i]
			was := map[string]string{}
			for _, c := range p.Changes {
				was[c.Field] = c.Before
			}
			// Of what is deleted the name has no value any more.
			at := slices.IndexFunc(p.Changes, func(c accounting.AuditChange) bool { return c.Field == k.columns[k.names[0]] })
			if p.Kind != k.kind || at < 0 || p.Changes[at].Before == "" || p.Changes[at].After != "" {
				continue
			}
			row := api.TableRow{Values: make([]string, len(t.out.Fields))}
			for i, column := range t.out.Fields {
				row.Values[i] = was[k.columns[column]]
				switch column {
				case "cluster":
					row.Values[i] = t.cluster
				case "flags":
					row.Values[i] = "Deleted"
				case "depth":
					row.Values[i] = "0"
				}
			}
			id := name(func(column string) string { return was[k.columns[column]] })
			if !there[id] {
				if _, known := gone[id]; !known {
					order = append(order, id)
				}
				gone[id] = row
			}
		}
		return len(order) < mostRows
	})
	slices.Sort(order)
	for _, id := range order {
		t.out.Rows = append(t.out.Rows, gone[id])
	}
	if entity != "assoc" && entity != "ownassoc" { // those are in the order of the tree
		slices.SortStableFunc(t.out.Rows, func(a, b api.TableRow) int { return strings.Compare(a.Values[0], b.Values[0]) })
	}
	return err
}
