package report

import (
	"bytes"
	"cmp"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"strings"
	"text/tabwriter"
)

// Write writes the report, all of it in one piece.
func (r *Report) Write(w io.Writer, format string) error {
	var b bytes.Buffer
	var err error
	switch format {
	case "csv":
		err = r.csv(&b)
	case "json":
		err = r.json(&b)
	case "html":
		err = page().Execute(&b, r)
	default:
		err = r.text(&b)
	}
	if err == nil {
		_, err = w.Write(b.Bytes())
	}
	if err != nil {
		return fmt.Errorf("write the report %s: %w", r.Name, err)
	}
	return nil
}

// Title is the report's first line.
func (r *Report) Title() string {
	s := fmt.Sprintf("%s of cluster %s, %s: %s to %s", r.Name, r.Cluster, r.Period, r.From, r.To)
	if r.Open {
		s += " (not over)"
	}
	return s
}

func (r *Report) text(w io.Writer) error {
	fmt.Fprintf(w, "%s\n\n", r.Title())
	t := tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)
	fmt.Fprintln(t, strings.Join(r.Columns, "\t"))
	for _, row := range r.Rows {
		fmt.Fprintln(t, strings.Join(row, "\t"))
	}
	return t.Flush()
}

func (r *Report) csv(w io.Writer) error {
	c := csv.NewWriter(w)
	return cmp.Or(c.Write(r.Columns), c.WriteAll(r.Rows))
}

// json writes rows as objects; numbers are numbers.
func (r *Report) json(w io.Writer) error {
	rows := []map[string]any{}
	for _, row := range r.Rows {
		o := map[string]any{}
		for i, v := range row {
			o[r.Columns[i]] = v
			if i >= r.Labels {
				o[r.Columns[i]] = json.Number(v)
			}
		}
		rows = append(rows, o)
	}
	e := json.NewEncoder(w)
	e.SetIndent("", "  ")
	return e.Encode(map[string]any{"report": r.Name, "cluster": r.Cluster, "period": r.Period, "from": r.From, "to": r.To, "open": r.Open, "rows": rows})
}

func compareNumbers(a, b string) int {
	x, _ := strconv.ParseFloat(a, 64)
	y, _ := strconv.ParseFloat(b, 64)
	return cmp.Compare(x, y)
}
