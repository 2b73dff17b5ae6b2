package main

import (
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"

	"github.com/urfave/cli/v2"

	"muster/api"
	"muster/api/slurm"
)

func quotaCommand() *cli.Command {
	return &cli.Command{
		Name:      "quota",
		Usage:     "show what each account is guaranteed, uses, borrows and lends",
		UsageText: "muster quota [--json] [ACCOUNT...]",
		Description: `Prints the account tree, or the given accounts and their sub-accounts, for each
TRES that some account is guaranteed. An account's figures include its sub-accounts.

GUARANTEED  its GuaranteedTRES, or else the sum of its sub-accounts'
USED        held by its running jobs
BORROWED    used beyond the guarantee
LENT        unused guarantee that other accounts occupy
LIMIT       its GrpTRES, which borrowing never exceeds

Set a guarantee with: sacctmgr modify account NAME set GuaranteedTRES=gres/gpu=16`,
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "json", Usage: "print a JSON array with one object per account and TRES; memory is in MB"},
		},
		Action: showQuota,
	}
}

// quotaRow is the balance of one account in one TRES. It defines the --json output.
type quotaRow struct {
	Account    string  `json:"account"`
	Parent     string  `json:"parent"`
	TRES       string  `json:"tres"`
	Guaranteed uint64  `json:"guaranteed"`
	Used       uint64  `json:"used"`
	Borrowed   uint64  `json:"borrowed"`
	Lent       uint64  `json:"lent"`
	Limit      *uint64 `json:"limit"`            // nil if the account has no GrpTRES for the TRES
	Capacity   uint64  `json:"cluster_capacity"` // of the nodes in service

	depth int // 0 for the root account
}

func showQuota(c *cli.Context) error {
	client, err := api.Connect()
	if err != nil {
		return err
	}
	defer client.Close()
	var table api.Table
	if _, err := client.Invoke(api.MethodAccountingList, &api.TableQuery{Entity: "quota"}, &table); err != nil {
		return err
	}
	rows, err := parseQuotaRows(&table)
	if err != nil {
		return fmt.Errorf("decode the quota table: %w", err)
	}
	if c.Args().Present() {
		rows, err = selectSubtrees(rows, c.Args().Slice())
		if err != nil {
			return err
		}
	}
	switch {
	case c.Bool("json"):
		encoder := json.NewEncoder(c.App.Writer)
		encoder.SetIndent("", "  ")
		return encoder.Encode(rows)
	case len(rows) == 0:
		fmt.Fprintln(c.App.ErrWriter, "muster quota: no guarantees to show; set one with sacctmgr modify account NAME set GuaranteedTRES=gres/gpu=16")
		return nil
	}
	return writeQuotaTables(c.App.Writer, rows)
}

// parseQuotaRows converts the controller's quota table. The result is never nil.
func parseQuotaRows(table *api.Table) ([]quotaRow, error) {
	rows := make([]quotaRow, len(table.Rows))
	for i := range rows {
		row := &rows[i]
		for k, field := range table.Fields {
			if err := row.set(field, table.Rows[i].Values[k]); err != nil {
				return nil, fmt.Errorf("column %s: %w", field, err)
			}
		}
	}
	return rows, nil
}

// set stores the value of one column of the controller's table.
func (r *quotaRow) set(field, value string) (err error) {
	switch field {
	case "account":
		r.Account = value
	case "parentname":
		r.Parent = value
	case "depth":
		r.depth, err = strconv.Atoi(value)
	case "tres":
		r.TRES = value
	case "guaranteed":
		r.Guaranteed, err = strconv.ParseUint(value, 10, 64)
	case "used":
		r.Used, err = strconv.ParseUint(value, 10, 64)
	case "borrowed":
		r.Borrowed, err = strconv.ParseUint(value, 10, 64)
	case "lent":
		r.Lent, err = strconv.ParseUint(value, 10, 64)
	case "capacity":
		r.Capacity, err = strconv.ParseUint(value, 10, 64)
	case "limit":
		if value != "" {
			r.Limit = new(uint64)
			*r.Limit, err = strconv.ParseUint(value, 10, 64)
		}
	}
	return err
}

// selectSubtrees returns the rows of the named accounts and their descendants. rows must be in
// tree order.
func selectSubtrees(rows []quotaRow, accounts []string) ([]quotaRow, error) {
	selected := map[string]bool{}
	for _, name := range accounts {
		name = strings.ToLower(name)
		if !slices.ContainsFunc(rows, func(r quotaRow) bool { return r.Account == name }) {
			return nil, fmt.Errorf("account %s has no guarantee and uses no guaranteed TRES; list the accounts with sacctmgr show account", name)
		}
		selected[name] = true
	}
	var out []quotaRow
	for _, r := range rows {
		if selected[r.Account] || selected[r.Parent] {
			selected[r.Account] = true
			out = append(out, r)
		}
	}
	return out, nil
}

// writeQuotaTables prints one table for each TRES, with accounts indented by their depth.
func writeQuotaTables(out io.Writer, rows []quotaRow) error {
	slices.SortStableFunc(rows, func(a, b quotaRow) int { return strings.Compare(a.TRES, b.TRES) })
	table := tabwriter.NewWriter(out, 0, 8, 2, ' ', 0)
	for i, r := range rows {
		if i == 0 || r.TRES != rows[i-1].TRES {
			if i > 0 {
				fmt.Fprintln(table)
			}
			fmt.Fprintf(table, "%s: %s in service\n", r.TRES, r.format(r.Capacity))
			fmt.Fprintln(table, "ACCOUNT\tGUARANTEED\tUSED\tBORROWED\tLENT\tLIMIT")
		}
		limit := "-"
		if r.Limit != nil {
			limit = r.format(*r.Limit)
		}
		fmt.Fprintf(table, "%s%s\t%s\t%s\t%s\t%s\t%s\n", strings.Repeat("  ", r.depth), printable(r.Account),
			r.format(r.Guaranteed), r.format(r.Used), r.format(r.Borrowed), r.format(r.Lent), limit)
	}
	return table.Flush()
}

// format formats an amount of the row's TRES.
func (r *quotaRow) format(n uint64) string {
	if r.TRES == "mem" {
		return slurm.FormatSize(n, slurm.Mega)
	}
	return strconv.FormatUint(n, 10)
}
