package accounts

import (
	"fmt"
	"strings"

	"muster/accounting"
	"muster/api"
	"muster/cmd/slurm/cli"
	"muster/job"
	"muster/slurm"
)

// This file formats the records of "sacctmgr show". The fields are those of its columns.

func textRow(fields map[string]string) row {
	return func(field string) string { return fields[field] }
}

// flagText returns the Flags of a record: Deleted, or else the given ones.
func flagText(deleted bool, flags string) string {
	if deleted {
		return "Deleted"
	}
	return flags
}

func accountRow(a *api.AccountRecord) row {
	return func(field string) string {
		switch field {
		case "account":
			return a.Name
		case "descr":
			return a.Description
		case "org":
			return a.Organization
		case "coord":
			return strings.Join(a.Coordinators, ",")
		case "flags":
			return flagText(a.Deleted, map[bool]string{true: "UsersAreCoords"}[a.UsersAreCoords])
		case "guaranteedtres":
			return slurm.FormatTRESLimits(a.GuaranteedTRES)
		case "groups":
			return strings.Join(a.Groups, ",")
		}
		return limitText(&accounting.QOS{Limits: accounting.Limits{Budget: a.Budget, BudgetPeriod: a.BudgetPeriod}}, field)
	}
}

func userRow(u *api.UserRecord) row {
	return func(field string) string {
		switch field {
		case "user":
			return u.Name
		case "defaccount":
			return u.DefaultAccount
		case "adminlevel":
			return u.Admin.String()
		case "coord":
			return strings.Join(u.Coordinates, ",")
		case "defwckey":
			return u.DefaultWCKey
		}
		return ""
	}
}

// associationRow takes the description and organization from account, which may be nil.
func associationRow(cluster string, a *api.AssociationRecord, account *api.AccountRecord) row {
	return func(field string) string {
		if (field == "descr" || field == "org") && account != nil {
			return accountRow(account)(field)
		}
		if field == "adminlevel" && a.User != "" && !a.Deleted {
			return a.Admin.String()
		}
		switch field {
		case "cluster":
			return cluster
		case "account":
			return a.Account
		case "user":
			return a.User
		case "partition":
			return a.Partition
		case "id":
			return fmt.Sprint(slurm.AssociationID(a.Account, a.User, a.Partition))
		case "share":
			return slurm.FormatShares(a.Shares)
		case "priority":
			return slurm.FormatBound(a.Priority)
		case "maxjobs":
			return slurm.FormatBound(a.Limits.MaxJobs)
		case "maxsubmit":
			return slurm.FormatBound(a.Limits.MaxSubmit)
		case "maxjobsaccrue":
			return slurm.FormatBound(a.Limits.MaxJobsAccrue)
		case "flags":
			return flagText(a.Deleted, "None")
		case "qos":
			return strings.Join(a.QOS, ",")
		case "qosraw":
			return formatQOSIDs(a.QOS)
		case "defaultqos":
			return a.DefaultQOS
		case "parentname":
			return a.Parent
		case "defaccount":
			return a.DefaultAccount
		case "defwckey":
			return a.DefaultWCKey
		case "lineage":
			return a.Lineage
		case "comment":
			return a.Comment
		case "guaranteedtres":
			return slurm.FormatTRESLimits(a.GuaranteedTRES)
		case "groups":
			return strings.Join(a.Groups, ",")
		}
		return limitText(&accounting.QOS{Limits: a.Limits}, field)
	}
}

func formatQOSIDs(names []string) string {
	ids := make([]string, len(names))
	for i, name := range names {
		ids[i] = fmt.Sprint(slurm.QOSID(name))
	}
	return strings.Join(ids, ",")
}

func qosRow(q *api.QOSRecord) row {
	return func(field string) string {
		switch field {
		case "name":
			return q.Name
		case "id":
			return fmt.Sprint(slurm.QOSID(q.Name))
		case "description":
			return q.Description
		case "priority":
			return fmt.Sprint(q.Priority)
		case "flags":
			return flagText(q.Deleted, q.Flags.String())
		case "gracetime":
			return formatSeconds(accounting.AtMost(uint64(q.GraceTime)))
		case "preempt":
			return strings.Join(q.Preempt, ",")
		case "preemptmode":
			return q.PreemptModeString()
		case "preemptexempttime":
			return formatSeconds(q.PreemptExemptTime)
		case "usagefactor":
			return slurm.FormatUsageFactor(q.UsageFactor)
		case "limitfactor":
			return slurm.FormatThousandths(q.LimitFactor)
		case "usagethreshold":
			return slurm.FormatMillionths(q.UsageThreshold)
		case "maxjobspu":
			return slurm.FormatBound(q.PerUser.Jobs)
		case "maxjobspa":
			return slurm.FormatBound(q.PerAccount.Jobs)
		case "maxsubmitpu":
			return slurm.FormatBound(q.PerUser.Submit)
		case "maxsubmitpa":
			return slurm.FormatBound(q.PerAccount.Submit)
		case "maxjobsaccruepu":
			return slurm.FormatBound(q.PerUser.JobsAccrue)
		case "maxjobsaccruepa":
			return slurm.FormatBound(q.PerAccount.JobsAccrue)
		}
		return limitText(&q.QOS, field)
	}
}

// limitText returns the text of a TRES limit, or of another limit that associations and QOS share.
func limitText(q *accounting.QOS, field string) string {
	l := &q.Limits
	switch field {
	case "budgethours":
		return accounting.FormatBudget(l.Budget)
	case "budgetperiod":
		if len(l.Budget) > 0 {
			return l.Period().String()
		}
		return l.BudgetPeriod.String()
	case "grpjobs":
		return slurm.FormatBound(l.GrpJobs)
	case "grpjobsaccrue":
		return slurm.FormatBound(l.GrpJobsAccrue)
	case "grpsubmit":
		return slurm.FormatBound(l.GrpSubmit)
	case "minprio":
		return slurm.FormatBound(l.MinPrio)
	case "grpwall":
		return formatWall(l.GrpWall)
	case "maxwall":
		return formatWall(l.MaxWall)
	}
	for _, s := range singleTRESColumns() {
		if s.column.field != field {
			continue
		}
		if n, ok := tresLimits(q, s.list).Get(s.resource); ok {
			return slurm.FormatTRESCount(s.resource, n)
		}
	}
	return slurm.FormatTRESLimits(tresLimits(q, field))
}

// tresLimits returns the list that a field shows, or nil if it shows none.
func tresLimits(q *accounting.QOS, field string) accounting.TRESList {
	switch field {
	case "grptres":
		return q.Limits.GrpTRES
	case "grptresmins":
		return q.Limits.GrpTRESMins
	case "grptresrunmins":
		return q.Limits.GrpTRESRunMins
	case "maxtresmins":
		return q.Limits.MaxTRESMins
	case "maxtres":
		return q.Limits.MaxTRES
	case "maxtrespernode":
		return q.Limits.MaxTRESPerNode
	case "maxtrespa":
		return q.PerAccount.TRES
	case "maxtresrunminspa":
		return q.PerAccount.TRESRunMins
	case "maxtrespu":
		return q.PerUser.TRES
	case "maxtresrunminspu":
		return q.PerUser.TRESRunMins
	case "mintres":
		return q.MinTRES
	}
	return nil
}

// formatSeconds formats seconds as [days-]HH:MM:SS, or returns "" if they are unset.
func formatSeconds(b accounting.Bound) string {
	if n, ok := b.Get(); ok {
		return string(slurm.AppendDuration(nil, int64(n)))
	}
	return ""
}

// formatWall formats a limit in minutes, or returns "" if it is unset.
func formatWall(b accounting.Bound) string {
	if n, ok := b.Get(); ok {
		return string(slurm.AppendLimit(nil, job.Minutes(n)))
	}
	return ""
}

// formatAmounts formats a TRES list with plain numbers, followed by memoryUnit for memory.
func formatAmounts(l accounting.TRESList, memoryUnit string) string {
	return slurm.JoinTRES(l, func(name string, n uint64) string {
		if name == "mem" {
			return fmt.Sprint(n, memoryUnit)
		}
		return fmt.Sprint(n)
	})
}

func clusterRow(name string, c *api.ClusterRecord) row {
	fields := map[string]string{
		"cluster": name, "controlhost": c.Host, "share": slurm.FormatShares(c.Root.Shares), "qos": strings.Join(c.Root.QOS, ","),
		"defaultqos": c.Root.DefaultQOS, "nodes": c.Nodes, "nodecount": fmt.Sprint(c.NodeCount), "tres": formatAmounts(c.TRES, "M"),
	}
	if c.Port != 0 {
		fields["controlport"] = fmt.Sprint(c.Port)
	}
	return textRow(fields)
}

func tresRow(tracked []string, tres string) row {
	kind, name, _ := strings.Cut(tres, "/")
	return textRow(map[string]string{"type": kind, "name": name, "id": fmt.Sprint(slurm.TRESID(tracked, tres))})
}

// problemRows lists the accounts without users, the users that this host cannot resolve to a UID,
// and those without an association.
func problemRows(l *api.AccountingList) (rows []row) {
	for _, name := range l.EmptyAccounts {
		rows = append(rows, textRow(map[string]string{"cluster": l.Cluster, "account": name, "problem": "Account has no users"}))
	}
	associated := map[string]bool{}
	for i := range l.Associations {
		associated[l.Associations[i].User] = true
	}
	var names []string
	for i := range l.Users {
		names = append(names, l.Users[i].Name)
	}
	known := cli.FullNames(names)
	for _, name := range names {
		if _, hasUID := known[name]; !hasUID {
			rows = append(rows, textRow(map[string]string{"user": name, "problem": "User does not have a uid"}))
		} else if !associated[name] {
			rows = append(rows, textRow(map[string]string{"user": name, "problem": "User has no Associations"}))
		}
	}
	return rows
}

func formatTime(times *slurm.TimeFormat, t job.Time) string {
	return string(times.Append(nil, t, "Unknown"))
}

// uidAppender returns a function that formats a user as name(uid), if this host knows the user.
func uidAppender() func(name string) string {
	texts := map[string]string{"": ""}
	return func(name string) string {
		if _, ok := texts[name]; !ok {
			texts[name] = name
			if a, err := cli.LookupUser(name, 0); err == nil {
				texts[name] = fmt.Sprintf("%s(%d)", name, a.UID)
			}
		}
		return texts[name]
	}
}

func eventRow(cluster string, e *api.NodeEvent, times *slurm.TimeFormat, withUID func(string) string) row {
	return func(field string) string {
		switch field {
		case "cluster":
			return cluster
		case "nodename":
			return e.Name
		case "timestart":
			return formatTime(times, e.From)
		case "timeend":
			if e.Open {
				return formatTime(times, 0)
			}
			return formatTime(times, e.To)
		case "duration":
			return string(slurm.AppendDuration(nil, e.To.Unix()-e.From.Unix()))
		case "event":
			return "Node"
		case "state":
			return e.Kind.String()
		case "reason":
			return e.Reason
		case "login":
			return e.User
		case "user":
			return withUID(e.User)
		case "tres":
			return formatAmounts(e.TRES, "")
		}
		return ""
	}
}

func reservationRow(cluster string, p *api.ReservationPeriod, times *slurm.TimeFormat) row {
	return textRow(map[string]string{
		"cluster": cluster, "name": p.Name, "tres": formatAmounts(p.TRES, ""),
		"timestart": formatTime(times, p.From), "timeend": formatTime(times, p.To), "unusedwall": fmt.Sprint(p.UnusedSeconds),
	})
}

// transactionRow describes an audited change. Its info lists the values that were set.
func transactionRow(t *api.TransactionRecord, times *slurm.TimeFormat) row {
	p := &t.Part
	verb := "Modify"
	var info []string
	value := map[string]string{}
	for _, c := range p.Changes {
		if (c.Field == "Name" || c.Field == "Account") && c.Before == "" {
			verb = "Add"
		}
		value[c.Field] = c.Before + c.After
		info = append(info, fmt.Sprintf("%s='%s'", c.Field, c.After))
	}
	if p.Deleted != nil {
		verb = "Remove"
		info = nil
	}
	switch p.Kind {
	case accounting.AuditAccount:
		value["Account"] = p.Objects
	case accounting.AuditUser:
		value["User"] = p.Objects
	}
	entity := map[accounting.AuditKind]string{
		accounting.AuditAccount: "Accounts", accounting.AuditUser: "Users", accounting.AuditAssociation: "Associations",
		accounting.AuditQOS: "QOS", accounting.AuditRecord: "Job", accounting.AuditResource: "Resource",
	}[p.Kind]
	return textRow(map[string]string{
		"time": formatTime(times, t.At), "action": verb + " " + entity, "actor": t.Actor, "where": p.Objects,
		"info": strings.Join(info, ", "), "accounts": value["Account"], "users": value["User"],
	})
}

func resourceRow(cluster string, r *accounting.Resource, withClusters bool) row {
	allowed, inCluster := r.Allowed.Get()
	if !inCluster {
		allowed = 0
	}
	fields := map[string]string{
		"name": r.Name, "server": r.Server, "servertype": r.ServerType, "description": r.Description, "type": "License",
		"count": fmt.Sprint(r.Count), "lastconsumed": fmt.Sprint(r.LastConsumed), "allocated": fmt.Sprint(allowed), "allowed": "0",
	}
	if r.Absolute {
		fields["flags"] = "Absolute"
	}
	if withClusters && inCluster {
		fields["cluster"] = cluster
		fields["allowed"] = fmt.Sprint(allowed)
	}
	return textRow(fields)
}
