package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"muster/accounting"
	"muster/api"
	"muster/api/convert"
	v1 "muster/api/v1"
	"muster/cmd/muster/cmdline"
	"muster/internal/setof"
	"muster/internal/table"
	"muster/slurm"
)

func quotaCommand() *cli.Command {
	return &cli.Command{
		Name:      "quota",
		Usage:     "show the budget of each account, and what it is guaranteed, borrows and lends",
		UsageText: "muster quota [--budgets | --jobs] [--json] [ACCOUNT...]",
		Description: `Prints the budgets and guarantees of all accounts, or of the given ones and their
sub-accounts. An account's figures include its sub-accounts.

A budget is in hours of a TRES. USED includes the running jobs, and RENEWED is the
date on which the whole budget is available again.

Guarantees are shown as the account tree, for each TRES that has any:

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

Set a budget with:    sacctmgr modify account NAME set BudgetHours=gres/gpu=5000
Set a guarantee with: sacctmgr modify account NAME set GuaranteedTRES=gres/gpu=16`,
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "budgets", Usage: "list only the budgets"},
			&cli.BoolFlag{Name: "jobs", Usage: "list the running jobs with their charge and standing"},
			&cli.BoolFlag{Name: "json", Usage: "print JSON, with one item per guaranteed account and TRES, per budget, or per job; the TRES mem counts MiB"},
		},
		Action: showQuota,
	}
}

func showQuota(c *cli.Context) error {
	if c.Bool("budgets") && c.Bool("jobs") {
		return errors.New("--budgets and --jobs list different things; give one of them")
	}
	list, err := fetchQuotas(c)
	if err != nil {
		return err
	}
	rows := convert.Quotas(list.Quotas).Items
	switch {
	case c.Bool("json") && c.Bool("jobs"):
		return cmdline.PrintJSON(c, convert.QuotaJobs(list.QuotaJobs))
	case c.Bool("json") && c.Bool("budgets"):
		return cmdline.PrintJSON(c, convert.Budgets(list.Budgets))
	case c.Bool("json"):
		return cmdline.PrintJSON(c, v1.NewList(rows))
	case c.Bool("jobs"):
		return writeQuotaJobs(c.App.Writer, list.QuotaJobs, time.Now())
	case len(rows)+len(list.Budgets) == 0:
		fmt.Fprintln(c.App.ErrWriter, "muster quota: no budgets or guarantees to show; muster quota --help says how to set them")
		return nil
	}
	if err := writeBudgets(c.App.Writer, list.Budgets); err != nil {
		return err
	}
	if len(rows) > 0 && len(list.Budgets) > 0 {
		fmt.Fprintln(c.App.Writer)
	}
	return writeQuotaTables(c.App.Writer, rows)
}

// fetchQuotas returns the records that the command line asks for.
func fetchQuotas(c *cli.Context) (*api.AccountingList, error) {
	query := &api.AccountingListQuery{Kinds: api.ListQuotas}
	if c.Bool("jobs") {
		query.Kinds = api.ListQuotaJobs
	}
	if c.Args().Present() {
		query.Kinds |= api.ListAssociations
	}
	list := new(api.AccountingList)
	if err := invoke(api.MethodAccountingList, query, list); err != nil {
		return nil, err
	}
	if c.Bool("budgets") {
		list.Quotas = nil
	}
	if c.Args().Present() {
		return list, selectSubtrees(list, c.Args().Slice())
	}
	return list, nil
}

// selectSubtrees reduces list to the named accounts and their descendants, and the budgets that their jobs draw on.
func selectSubtrees(list *api.AccountingList, accounts []string) error {
	parents := map[string]string{}
	for _, a := range list.Associations {
		parents[a.Account] = cmp.Or(parents[a.Account], a.Parent)
	}
	isAbove := map[string]bool{}
	for i, name := range accounts {
		if _, exists := parents[name]; !exists {
			accounts[i] = strings.ToLower(name)
		}
		if _, exists := parents[accounts[i]]; !exists {
			return fmt.Errorf("account %s does not exist or is private; list the accounts with sacctmgr show account", name)
		}
		for parent := parents[accounts[i]]; parent != ""; parent = parents[parent] {
			isAbove[parent] = true
		}
	}
	isSelected := setof.List(list.WithSubaccounts(accounts))
	list.Quotas = slices.DeleteFunc(list.Quotas, func(q api.QuotaRecord) bool { return !isSelected[q.Account] })
	list.QuotaJobs = slices.DeleteFunc(list.QuotaJobs, func(j api.QuotaJobRecord) bool { return !isSelected[j.Account] })
	list.Budgets = slices.DeleteFunc(list.Budgets, func(b api.BudgetRecord) bool { return !isSelected[b.Account] && (b.User != "" || !isAbove[b.Account]) })
	return nil
}

// writeBudgets prints one line for each budget, if there are any.
func writeBudgets(out io.Writer, budgets []api.BudgetRecord) error {
	if len(budgets) == 0 {
		return nil
	}
	t := table.NewWriter(out, 1)
	fmt.Fprintln(t, "Budgets, in hours")
	fmt.Fprintln(t, "ACCOUNT\tUSER\tTRES\tPERIOD\tBUDGET\tUSED\tLEFT\tRENEWED")
	for _, b := range budgets {
		user := cmp.Or(b.User, "-")
		if b.Partition != "" {
			user += " in " + b.Partition
		}
		_, next := b.Period.Span(b.Month)
		used := b.Used - b.Used%accounting.BudgetStep // as it is shown, so that the columns add up
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n", printable(b.Account), printable(user), printable(b.TRES), b.Period,
			accounting.FormatHours(b.Amount), accounting.FormatHours(used), accounting.FormatHours(b.Amount-min(b.Amount, used)), next.FirstDay())
	}
	return t.Flush()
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
