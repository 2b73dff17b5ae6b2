package accounts

import (
	"fmt"
	"strconv"
	"strings"

	"muster/accounting"
	"muster/slurm"
)

// formatSettings lists the non-default settings of a new association, with sacctmgr's labels and
// order.
func formatSettings(a *accounting.Association, parent string) string {
	var b strings.Builder
	l := &a.Limits
	text := func(name, value string) {
		if value != "" {
			fmt.Fprintf(&b, "  %-14s= %s\n", name, value)
		}
	}
	bound := func(name string, n accounting.Bound) {
		if count, ok := n.Get(); ok {
			text(name, strconv.FormatUint(count, 10))
		}
	}
	wall := func(name string, n accounting.Bound) {
		if minutes, ok := n.Get(); ok {
			text(name, string(slurm.AppendDuration(nil, int64(minutes)*60)))
		}
	}
	switch a.Shares {
	case 1:
	case accounting.SharesOfParent:
		text("Fairshare", "parent")
	default:
		text("Fairshare", strconv.FormatUint(uint64(a.Shares), 10))
	}
	text("BudgetHours", accounting.FormatBudget(l.Budget))
	text("BudgetPeriod", l.BudgetPeriod.String())
	text("Groups", strings.Join(a.Groups, ","))
	bound("GrpJobs", l.GrpJobs)
	bound("GrpJobsAccrue           ", l.GrpJobsAccrue)
	bound("GrpSubmitJobs", l.GrpSubmit)
	text("GrpTRES", slurm.FormatTRESList(l.GrpTRES))
	text("GrpTRESMins", slurm.FormatTRESList(l.GrpTRESMins))
	text("GrpTRESRunMins", slurm.FormatTRESList(l.GrpTRESRunMins))
	wall("GrpWall", l.GrpWall)
	text("GuaranteedTRES", slurm.FormatTRESList(a.GuaranteedTRES))
	bound("MaxJobs", l.MaxJobs)
	bound("MaxJobsPrioAcc", l.MaxJobsAccrue)
	bound("MaxSubmitJobs", l.MaxSubmit)
	text("MaxTRES", slurm.FormatTRESList(l.MaxTRES))
	text("MaxTRESPerNode", slurm.FormatTRESList(l.MaxTRESPerNode))
	text("MaxTRESMins", slurm.FormatTRESList(l.MaxTRESMins))
	wall("MaxWall", l.MaxWall)
	bound("MinPrioThresh", l.MinPrio)
	text("Parent", parent)
	bound("Priority", a.Priority)
	text("QOS", strings.Join(a.QOS, ","))
	text("DefQOS", a.DefaultQOS)
	text("Comment", a.Comment)
	return b.String()
}
