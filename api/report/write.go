package report

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"muster/api/pages"
	v1 "muster/api/v1"
	"muster/internal/english"
	"muster/internal/table"
)

// Write renders the report in the given format and writes it to w in a single call.
func (r *Report) Write(w io.Writer, format string) error {
	var b bytes.Buffer
	var err error
	switch format {
	case "csv":
		err = table.WriteCSV(&b, slices.Concat([][]string{r.Columns}, r.Rows))
	case "json":
		e := json.NewEncoder(&b)
		e.SetIndent("", "  ")
		err = e.Encode(r.Document())
	case "html":
		err = pageTemplate().Execute(&b, r)
	default:
		b.WriteString(r.text(table.Width(w)))
	}
	if err == nil {
		_, err = w.Write(b.Bytes())
	}
	if err != nil {
		return fmt.Errorf("write %s report: %w", r.Name, err)
	}
	return nil
}

// Title returns the report's heading line.
func (r *Report) Title() string {
	s := fmt.Sprintf("%s of cluster %s, %s: %s", r.Name, r.Cluster, r.Period, r.Range())
	if r.Open {
		s += " (in progress)"
	}
	return s
}

// IndentedRows returns a copy of the rows in which accounts are indented by their depth.
func (r *Report) IndentedRows() [][]string {
	rows := make([][]string, len(r.Rows))
	for i, row := range r.Rows {
		rows[i] = slices.Clone(row)
		rows[i][0] = strings.Repeat("  ", r.outlineOf(i).Depth) + row[0]
	}
	return rows
}

// Range returns the start and the end of the period as text.
func (r *Report) Range() string {
	return r.From.Format(time.RFC3339) + " to " + r.To.Format(time.RFC3339)
}

// text returns the report for a terminal of the given width; see table.Format.
func (r *Report) text(width int) string {
	lines := append(table.Wrap(r.Title(), width), "", strings.Join(r.Columns, "\t"))
	for _, cells := range r.IndentedRows() {
		for i := range cells {
			cells[i] = english.Printable(cells[i])
			if i >= r.Labels {
				cells[i] = cmp.Or(cells[i], "-")
			}
		}
		lines = append(lines, strings.Join(cells, "\t"))
	}
	if len(r.Notes) > 0 {
		lines = append(lines, "")
	}
	for _, note := range r.Notes {
		lines = append(lines, table.Wrap(note, width)...)
	}
	return table.Format(strings.Join(lines, "\n")+"\n", width, r.Labels)
}

// Document returns the report as muster report --json prints it.
func (r *Report) Document() *v1.Report {
	if r.documentColumns != nil {
		return r.document(r.documentColumns, r.documentRows)
	}
	return r.document(r.Columns, r.Rows)
}

// Page returns the report for the web UI, with the same cells as its CSV.
func (r *Report) Page() *pages.ReportPage {
	return &pages.ReportPage{Table: *r.document(r.Columns, r.Rows), GPUUses: r.gpuUses}
}

func (r *Report) document(columns []string, rows [][]string) *v1.Report {
	doc := &v1.Report{
		Report: r.Name, Cluster: r.Cluster, Period: r.Period, Open: r.Open,
		StartTime: v1.Time{Time: r.From}, EndTime: v1.Time{Time: r.To}, Zone: r.From.Location().String(),
		Notes: append([]string{}, r.Notes...), Rows: []map[string]any{},
	}
	for i, name := range columns {
		doc.Columns = append(doc.Columns, v1.ReportColumn{Name: name, Heading: r.heading(i, name), IsLabel: i < r.Labels})
	}
	for n, row := range rows {
		o := map[string]any{}
		if r.Outline != nil {
			o["depth"] = r.Outline[n].Depth
			o["is_total"] = r.Outline[n].IsTotal
		}
		for i, v := range row {
			switch {
			case i < r.Labels:
				o[columns[i]] = v
			case v != notMeasured:
				o[columns[i]] = json.Number(v)
				_, fraction, _ := strings.Cut(v, ".")
				doc.Columns[i].Decimals = len(fraction)
			}
		}
		doc.Rows = append(doc.Rows, o)
	}
	return doc
}

// compareNumbers compares two cells. One that was not measured is the lowest.
func compareNumbers(a, b string) int {
	value := func(cell string) float64 {
		n, err := strconv.ParseFloat(cell, 64)
		if err != nil {
			return -1
		}
		return n
	}
	return cmp.Compare(value(a), value(b))
}
