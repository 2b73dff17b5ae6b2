package main

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"muster/api"
	"muster/api/convert"
	v1 "muster/api/v1"
	"muster/cmd/muster/cmdline"
	"muster/internal/table"
	"muster/slurm"
)

func quotaCommand() *cli.Command {
	return &cli.Command{
		Name:      "quota",
		Usage:     "show what each account is guaranteed, uses, borrows and lends",
		UsageText: "muster quota [--jobs] [--json] [ACCOUNT...]",
		Description: `Prints the account tree, or the given accounts and their sub-accounts, for each
TRES that some account is guaranteed. An account's figures include its sub-accounts.

GUARANTEED  its GuaranteedTRES, or else the sum of its sub-accounts'
USED        held or made unusable by its running jobs
BLOCKED     the part of USED that their CPUs or memory make unusable
BORROWED    used beyond the guarantee
LENT        unused guarantee that other accounts occupy
LIMIT       its GrpTRES, which borrowing never exceeds

With --jobs, it lists the running jobs instead: what each counts as (CHARGE), whether
a guarantee covers it (STANDING), and from when it can be reclaimed. While an account
is over its guarantee, every job that it can spare is Borrowing, but only as many are
reclaimed as it takes to return the excess.

Set a guarantee with: sacctmgr modify account NAME set GuaranteedTRES=gres/gpu=16`,
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "jobs", Usage: "list the running jobs with their charge and standing"},
			&cli.BoolFlag{Name: "json", Usage: "print JSON, with one item per account and TRES, or per job; the TRES mem counts MiB"},
		},
		Action: showQuota,
	}
}

func showQuota(c *cli.Context) error {
	query := &api.AccountingListQuery{Kinds: api.ListQuotas}
	if c.Bool("jobs") {
		query.Kinds |= api.ListQuotaJobs
	}
	var list api.AccountingList
	if err := invoke(api.MethodAccountingList, query, &list); err != nil {
		return err
	}
	rows := convert.Quotas(list.Quotas).Items
	if c.Args().Present() {
		var err error
		rows, err = selectSubtrees(rows, c.Args().Slice())
		if err != nil {
			return err
		}
		isSelected := map[string]bool{}
		for _, r := range rows {
			isSelected[r.Account] = true
		}
		list.QuotaJobs = slices.DeleteFunc(list.QuotaJobs, func(j api.QuotaJobRecord) bool { return !isSelected[j.Account] })
	}
	switch {
	case c.Bool("json") && c.Bool("jobs"):
		return cmdline.PrintJSON(c, convert.QuotaJobs(list.QuotaJobs))
	case c.Bool("json"):
		return cmdline.PrintJSON(c, v1.NewList(rows))
	case c.Bool("jobs"):
		return writeQuotaJobs(c.App.Writer, list.QuotaJobs, time.Now())
	case len(rows) == 0:
		fmt.Fprintln(c.App.ErrWriter, "muster quota: no guarantees to show; set one with sacctmgr modify account NAME set GuaranteedTRES=gres/gpu=16")
		return nil
	}
	return writeQuotaTables(c.App.Writer, rows)
}

// selectSubtrees returns the rows of the named accounts and their descendants. rows must be in
// tree order.
func selectSubtrees(rows []v1.Quota, accounts []string) ([]v1.Quota, error) {
	selected := map[string]bool{}
	for _, name := range accounts {
		name = strings.ToLower(name)
		if !slices.ContainsFunc(rows, func(r v1.Quota) bool { return r.Account == name }) {
			return nil, fmt.Errorf("account %s has no guarantee and uses no guaranteed TRES; list the accounts with sacctmgr show account", name)
		}
		selected[name] = true
	}
	var out []v1.Quota
	for _, r := range rows {
		if selected[r.Account] || selected[r.Parent] {
			selected[r.Account] = true
			out = append(out, r)
		}
	}
	return out, nil
}

// writeQuotaTables prints one table for each TRES, with accounts indented by their depth.
func writeQuotaTables(out io.Writer, rows []v1.Quota) error {
	slices.SortStableFunc(rows, func(a, b v1.Quota) int { return strings.Compare(a.TRES, b.TRES) })
	t := table.NewWriter(out, 1)
	for i, r := range rows {
		format := func(n uint64) string { return slurm.FormatTRESCount(r.TRES, n) }
		if i == 0 || r.TRES != rows[i-1].TRES {
			if i > 0 {
				fmt.Fprintln(t)
			}
			fmt.Fprintf(t, "%s: %s in service\n", r.TRES, format(r.Capacity))
			fmt.Fprintln(t, "ACCOUNT\tGUARANTEED\tUSED\tBLOCKED\tBORROWED\tLENT\tLIMIT")
		}
		limit := "-"
		if r.Limit != nil {
			limit = format(*r.Limit)
		}
		fmt.Fprintf(t, "%s%s\t%s\t%s\t%s\t%s\t%s\t%s\n", strings.Repeat("  ", r.Depth), printable(r.Account),
			format(r.Guaranteed), format(r.Used), format(r.Blocked), format(r.Borrowed), format(r.Lent), limit)
	}
	return t.Flush()
}

// writeQuotaJobs prints one line for each job.
func writeQuotaJobs(out io.Writer, jobs []api.QuotaJobRecord, now time.Time) error {
	t := table.NewWriter(out, 1)
	fmt.Fprintln(t, "JOBID\tACCOUNT\tUSER\tCHARGE\tBLOCKED\tSTANDING\tRECLAIMABLE")
	for _, j := range jobs {
		var charges []string
		var blocked uint64
		for _, c := range j.Standing.Charges {
			count := "=" + slurm.FormatTRESCount(c.TRES, c.Count)
			if c.Count == 0 {
				count = "<1"
			}
			charges = append(charges, c.TRES+count)
			blocked += c.Blocked
		}
		reclaimable := "now"
		if at := j.Standing.ReclaimableAt(); at == 0 {
			reclaimable = "no"
		} else if left := at.Std().Sub(now).Round(time.Second); left > 0 {
			reclaimable = "in " + left.String()
		}
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%d\t%s\t%s\n", j.Job, printable(j.Account), printable(j.User),
			strings.Join(charges, ","), blocked, j.Standing.Cover, reclaimable)
	}
	return t.Flush()
}
