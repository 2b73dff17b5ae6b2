package report

import (
	"cmp"
	"fmt"
	"html/template"
	"slices"
	"strconv"
	"strings"
)

// maxBars is the maximum number of bars in a chart. The table below it shows all rows.
const maxBars = 20

// Chart is the bar chart of a report's HTML page.
type Chart struct {
	Heading string
	Legend  []string // names of the bar segments; empty if bars are not segmented
	Bars    []Bar
	Left    int // number of rows beyond maxBars
}

// Bar is one bar of a chart. Lengths are percentages.
type Bar struct {
	Label, Value string
	Length       string   // relative to the longest bar
	Parts        []string // segment lengths, relative to this bar
}

// Chart returns a chart of the rows with the highest values. If the rows have different units, all
// bars have full length and show only their segments.
func (r *Report) Chart() Chart {
	value := func(row []string, column int) float64 {
		n, _ := strconv.ParseFloat(row[column], 64)
		return n
	}
	var rows [][]string
	for i, row := range r.Rows {
		isTotal := r.outlineOf(i).IsTotal || r.Name == Reliability && row[0] == scopeCluster
		if r.Name == "gpus" { // the chart compares the uses, and not their parties
			isTotal = r.Outline[i].Depth > 0 || row[0] == totalLabel
		}
		if value(row, r.Bars) > 0 && !isTotal {
			rows = append(rows, row)
		}
	}
	sameUnit := r.Name != "utilization"
	if sameUnit {
		slices.SortStableFunc(rows, func(a, b []string) int { return cmp.Compare(value(b, r.Bars), value(a, r.Bars)) })
	}
	c := Chart{Heading: heading(r.Columns[r.Bars]), Left: max(0, len(rows)-maxBars)}
	for _, p := range r.Parts {
		c.Legend = append(c.Legend, strings.TrimSuffix(strings.TrimSuffix(heading(r.Columns[p]), " hours"), " minutes"))
	}
	for _, row := range rows[:min(len(rows), maxBars)] {
		total := value(row, r.Bars)
		bar := Bar{Label: strings.TrimSpace(strings.Join(row[:r.Labels], " ")), Value: row[r.Bars], Length: "100.0"}
		if sameUnit {
			bar.Length = fmt.Sprintf("%.1f", 100*total/value(rows[0], r.Bars))
		}
		for _, p := range r.Parts {
			bar.Parts = append(bar.Parts, fmt.Sprintf("%.1f", min(100, 100*value(row, p)/total)))
		}
		c.Bars = append(c.Bars, bar)
	}
	return c
}

// heading converts a column name for display: "cpu_hours" becomes "CPU hours".
func heading(column string) string {
	words := strings.Split(column, "_")
	for i, w := range words {
		switch {
		case slices.Contains([]string{"cpu", "gpu", "qos", "mtbf", "mttr"}, w) || strings.HasPrefix(w, "gpu:"):
			kind, model, _ := strings.Cut(w, ":")
			words[i] = strings.TrimSpace(strings.ToUpper(kind) + " " + model)
		case w == "gib":
			words[i] = "GiB"
		}
	}
	return strings.Join(words, " ")
}

// heading returns the display name of column i. Only the last column of chargeback has the currency in its name.
func (r *Report) heading(i int, name string) string {
	if r.currency != "" && i >= r.Labels && i < len(r.Columns)-1 {
		return heading(name) + " " + r.currency
	}
	return heading(name)
}

// Headings returns the display names of the columns.
func (r *Report) Headings() []string {
	var out []string
	for i, name := range r.Columns {
		out = append(out, r.heading(i, name))
	}
	return out
}

// Kind returns the CSS class of a column's cells: "name" (left-aligned) or "number"
// (right-aligned).
func (r *Report) Kind(column int) string {
	if column < r.Labels {
		return "name"
	}
	return "number"
}

// pageTemplate returns the template of a self-contained HTML page, without scripts, images or
// fonts.
func pageTemplate() *template.Template {
	return template.Must(template.New("page").Parse(`<!DOCTYPE html>
<html lang="en"><head><meta charset="utf-8"><meta name="viewport" content="width=device-width">
<title>{{.Title}}</title>
<style>
body{font:15px/1.4 sans-serif;color:#222;margin:2em auto;padding:0 1em;max-width:72em}
h1{font-size:1.6em;margin:0;text-transform:capitalize}h2{font-size:1.1em;margin:2em 0 .6em}h2,th{color:#555;font-weight:600}
p{margin:.2em 0;color:#555}
table{border-collapse:collapse}td,th{padding:.25em .8em;text-align:left;vertical-align:bottom}td{white-space:pre;vertical-align:middle}
.rows{margin-top:2.5em}.rows td,.rows th{border-bottom:1px solid #ddd}.rows tr:nth-child(even) td{background:#f7f7f7}
.number{text-align:right;font-variant-numeric:tabular-nums}
.chart{width:100%}.chart td{padding:.15em .8em .15em 0}.chart .line{width:75%}
.bar{display:flex;height:1.1em;background:#cdd6e4;min-width:1px}.bar i,.legend i{background:#2f6db5}
.legend span{margin-right:1.5em}.legend i{display:inline-block;width:.8em;height:.8em;margin-right:.4em}
i.p1{background:#e29b2d}i.p2{background:#a9b8cc}i.p3{background:#b08bc4}i.p4{background:#c64f45}
</style></head><body>
<h1>{{.Name}}</h1>
<p>Cluster {{.Cluster}}, {{.Period}}: {{.Range}}{{if .Open}} (in progress){{end}}</p>
{{range .Notes}}<p>{{.}}</p>
{{end}}{{with .Chart}}{{if .Bars}}<h2>{{.Heading}}</h2>
{{if .Legend}}<p class="legend">{{range $i, $name := .Legend}}<span><i class="p{{$i}}"></i>{{$name}}</span>{{end}}</p>
{{end}}<table class="chart">{{range .Bars}}
<tr><td>{{.Label}}</td><td class="line"><div class="bar" style="width:{{.Length}}%">{{range $i, $part := .Parts}}<i class="p{{$i}}" style="width:{{$part}}%"></i>{{else}}<i style="width:100%"></i>{{end}}</div></td><td class="number">{{.Value}}</td></tr>{{end}}
</table>{{if .Left}}
<p>and {{.Left}} more in the table</p>{{end}}{{else}}<p>Nothing was recorded.</p>{{end}}{{end}}
<table class="rows"><tr>{{range $i, $name := .Headings}}<th class="{{$.Kind $i}}">{{$name}}</th>{{end}}</tr>{{range .IndentedRows}}
<tr>{{range $i, $value := .}}<td class="{{$.Kind $i}}">{{$value}}</td>{{end}}</tr>{{end}}
</table></body></html>
`))
}
