package query

import (
	"context"
	"slices"
	"strings"

	"muster/accounting"
	"muster/api"
	"muster/ctld/service"
)

// deletedTable describes how to rebuild the deleted rows of one table from the audit log.
type deletedTable struct {
	kind    accounting.AuditKind
	names   []string          // columns that identify a row
	columns map[string]string // audit field for each column
}

// deletedTables returns the tables that support sacctmgr's WithDeleted, by entity.
func deletedTables() map[string]deletedTable {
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
	assoc := deletedTable{accounting.AuditAssociation, []string{"account", "user", "partition"},
		with(map[string]string{"account": "Account", "user": "User", "partition": "Partition", "parentname": "Parent", "share": "Fairshare", "qos": "QOS", "defaultqos": "DefaultQOS", "guaranteedtres": "GuaranteedTRES"})}
	return map[string]deletedTable{
		"account": {accounting.AuditAccount, []string{"account"}, map[string]string{"account": "Name", "descr": "Description", "org": "Organization"}},
		"user":    {accounting.AuditUser, []string{"user"}, map[string]string{"user": "Name", "adminlevel": "AdminLevel"}},
		"assoc":   assoc, "ownassoc": assoc,
		"qos": {accounting.AuditQOS, []string{"name"}, with(map[string]string{"name": "Name", "description": "Description", "preempt": "Preempt", "preemptmode": "PreemptMode"})},
	}
}

// addDeletedRows adds the records that were deleted and not recreated, with their last values.
// They come from the audit log and so disappear when its records expire.
func (t *tableBuilder) addDeletedRows(ctx context.Context, core service.Core, entity string) error {
	k, ok := deletedTables()[entity]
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
	exists := map[string]bool{}
	for _, row := range t.out.Rows {
		exists[name(func(column string) string { return row.Values[slices.Index(t.out.Fields, column)] })] = true
	}
	deleted := map[string]api.TableRow{}
	var order []string
	err := core.Ledger().Audits(ctx, 0, 0, func(a *accounting.Audit) bool {
		for i := range a.Parts {
			p := &a.Parts[i]
			was := map[string]string{}
			for _, c := range p.Changes {
				was[c.Field] = c.Before
			}
			// A deletion is a change that clears the record's name.
			at := slices.IndexFunc(p.Changes, func(c accounting.AuditChange) bool { return c.Field == k.columns[k.names[0]] })
			isDeletion := at >= 0 && p.Changes[at].Before != "" && p.Changes[at].After == ""
			if p.Kind != k.kind || !isDeletion {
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
			if !exists[id] {
				if _, known := deleted[id]; !known {
					order = append(order, id)
				}
				deleted[id] = row
			}
		}
		return len(order) < maxHistoryRows
	})
	slices.Sort(order)
	for _, id := range order {
		t.out.Rows = append(t.out.Rows, deleted[id])
	}
	if entity != "assoc" && entity != "ownassoc" { // associations stay in tree order
		slices.SortStableFunc(t.out.Rows, func(a, b api.TableRow) int { return strings.Compare(a.Values[0], b.Values[0]) })
	}
	return err
}
