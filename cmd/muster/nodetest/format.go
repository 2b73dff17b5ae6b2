package nodetest

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	v1 "muster/api/v1"
	"muster/internal/hostlist"
	"muster/internal/table"
)

// Format returns a table with a row for each test and node, followed by each test's baseline. width is as for
// table.Format.
func Format(reports []v1.NodeTest, width int) string {
	w := &strings.Builder{}
	fmt.Fprintln(w, "TEST\tNODE\tSTATUS\tRESULT\tPARTNER\tJOB\tDETAIL")
	for _, r := range reports {
		for _, n := range r.Nodes {
			value := "-"
			if n.Value != nil {
				value = formatValue(*n.Value, n.Unit)
			}
			id := "-"
			if n.JobID != 0 {
				id = fmt.Sprint(n.JobID)
			}
			fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\t%s\n", r.Test, n.Node, n.Status, value, cmp.Or(n.Partner, "-"), id, n.Detail)
		}
	}

	var out strings.Builder
	out.WriteString(table.Format(w.String(), width, 2))
	separator := "\n"
	for _, r := range reports {
		if b := r.Baseline; b != nil {
			fmt.Fprintf(&out, "%s%s: median %s, MAD %s, slow below %s\n", separator, r.Test,
				formatValue(b.Median, b.Unit), formatValue(b.MAD, b.Unit), formatValue(b.Threshold, b.Unit))
			separator = ""
		}
	}
	return out.String()
}

func formatValue(value float64, unit string) string {
	return strings.TrimSpace(strconv.FormatFloat(value, 'f', -1, 64) + " " + unit)
}

// NodesWith returns a host list of the nodes that have the status in any report, or "".
func NodesWith(reports []v1.NodeTest, status string) string {
	var names []string
	for _, r := range reports {
		for _, n := range r.Nodes {
			if n.Status == status {
				names = append(names, n.Node)
			}
		}
	}
	hostlist.Sort(names)
	return hostlist.Compress(slices.Compact(names))
}
