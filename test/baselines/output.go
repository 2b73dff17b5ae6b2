package main

import (
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"strings"
	"text/tabwriter"
)

// writeJSON writes a table as one JSON object. If there is a single row, its fields also appear
// at the top level.
func writeJSON(w io.Writer, table string, rows []Row) error {
	out := struct {
		Table string `json:"table"`
		*Row
		Rows []Row `json:"rows"`
	}{Table: table, Rows: rows}
	if len(rows) == 1 {
		out.Row = &rows[0]
	}
	e := json.NewEncoder(w)
	e.SetIndent("", "  ")
	return e.Encode(out)
}

// writeRows writes a table with a header, in aligned columns or as CSV.
func writeRows(w io.Writer, table string, rows []Row, asCSV bool) error {
	lines := [][]string{columnNames(table)}
	for i := range rows {
		lines = append(lines, formatRow(table, &rows[i]))
	}
	if asCSV {
		for _, line := range lines {
			if _, err := fmt.Fprintln(w, strings.Join(line, ",")); err != nil {
				return err
			}
		}
		return nil
	}
	t := tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)
	for _, line := range lines {
		fmt.Fprintln(t, strings.Join(line, "\t"))
	}
	return t.Flush()
}

func columnNames(table string) []string {
	switch table {
	case "fgd":
		return []string{"workload", "policy", "seeds", "95%", "100%", "110%", "120%", "130%", "spread"}
	case "quotas":
		return []string{"workload", "policy", "GPUs", "jobs", "utilization", "lost", "reclaimed", "resizes", "mean wait", "p95 wait", "max wait", "multi-node turnaround"}
	case "rlscheduler":
		return []string{"workload", "policy", "backfill", "bsld", "utilization", "max wait"}
	case "turns":
		return []string{"workload", "variant", "policy", "jobs", "user wait h", "mean wait h", "max wait h", "utilization"}
	case "orders":
		return []string{"workload", "variant", "policy", "jobs", "bsld", "utilization", "mean wait", "max wait", "wide mean", "wide max"}
	default:
		return []string{"workload", "policy", "jobs", "bsld", "rms", "max bsld", "turnaround", "max turnaround", "utilization"}
	}
}

// formatRow returns a row's cells in the order of columnNames.
func formatRow(table string, r *Row) []string {
	fixed := func(x float64, digits int) string { return strconv.FormatFloat(x, 'f', digits, 64) }
	maxTurnaround := strconv.FormatInt(r.MaxTurnaround, 10)
	switch table {
	case "fgd":
		out := []string{r.Workload, r.Policy, strconv.Itoa(r.Seeds)}
		for _, demand := range reportedDemands() {
			cell := "-"
			if pct, ok := r.Allocated[strconv.Itoa(demand)]; ok {
				cell = fixed(pct, 2)
			}
			out = append(out, cell)
		}
		return append(out, fixed(r.Spread, 2))
	case "quotas":
		q := r.Quotas
		return []string{
			r.Workload, r.Policy, strconv.FormatUint(q.GPUs, 10), strconv.Itoa(r.Jobs), fixed(r.Utilization, 3), fixed(q.Lost, 5),
			strconv.Itoa(q.Reclaimed), strconv.Itoa(q.Resizes), fixed(r.MeanWait, 0), fixed(q.P95Wait, 0), fixed(r.MaxWait, 0),
			fixed(q.MultiNodeTurnaround, 0),
		}
	case "rlscheduler":
		backfill := "no"
		if *r.Backfill {
			backfill = "yes"
		}
		return []string{r.Workload, r.Policy, backfill, fixed(r.MeanSlowdown, 2), fixed(r.Utilization, 3), fixed(r.MaxWait, 0)}
	case "turns":
		return []string{
			r.Workload, r.Variant, r.Policy, strconv.Itoa(r.Jobs),
			fixed(r.UserWait/hourSeconds, 1), fixed(r.MeanWait/hourSeconds, 1), fixed(r.MaxWait/hourSeconds, 0), fixed(r.Utilization, 3),
		}
	case "orders":
		return []string{
			r.Workload, r.Variant, r.Policy, strconv.Itoa(r.Jobs),
			fixed(r.MeanSlowdown, 2), fixed(r.Utilization, 3), fixed(r.MeanWait, 0), fixed(r.MaxWait, 0),
			fixed(r.WideMeanWait, 0), fixed(r.WideMaxWait, 0),
		}
	default:
		return []string{
			r.Workload, r.Policy, strconv.Itoa(r.Jobs),
			fixed(r.MeanSlowdown, 6), fixed(r.RMSSlowdown, 4), fixed(r.MaxSlowdown, 1),
			fixed(r.MeanTurnaround, 3), maxTurnaround, fixed(r.Utilization, 4),
		}
	}
}
