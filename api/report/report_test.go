package report

import (
	"bytes"
	"encoding/csv"
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"muster/accounting"
	"muster/api"
	"muster/job"
	"muster/partition"
)

func TestParsePeriod(t *testing.T) {
	berlin, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		t.Fatal(err)
	}
	monday := time.Date(2026, 10, 26, 9, 0, 0, 0, berlin) // daylight saving time ended the day before
	newYear := time.Date(2026, 1, 1, 0, 0, 0, 0, berlin)  // a Thursday
	for _, c := range []struct {
		name     string
		now      time.Time
		from, to string
	}{
		{"yesterday", monday, "2026-10-25T00:00:00+02:00", "2026-10-26T00:00:00+01:00"},
		{"today", monday, "2026-10-26T00:00:00+01:00", "2026-10-27T00:00:00+01:00"},
		{"last-week", monday, "2026-10-19T00:00:00+02:00", "2026-10-26T00:00:00+01:00"},
		{"last-week", monday.AddDate(0, 0, -1), "2026-10-12T00:00:00+02:00", "2026-10-19T00:00:00+02:00"},
		{"this-week", newYear, "2025-12-29T00:00:00+01:00", "2026-01-05T00:00:00+01:00"},
		{"last-month", newYear, "2025-12-01T00:00:00+01:00", "2026-01-01T00:00:00+01:00"},
		{"this-month", monday, "2026-10-01T00:00:00+02:00", "2026-11-01T00:00:00+01:00"},
		{"2026-10", newYear, "2026-10-01T00:00:00+02:00", "2026-11-01T00:00:00+01:00"},
		{"2026-03-29", newYear, "2026-03-29T00:00:00+01:00", "2026-03-30T00:00:00+02:00"},
		{"last-year", newYear, "2025-01-01T00:00:00+01:00", "2026-01-01T00:00:00+01:00"},
		{"2026-07..2026-09", newYear, "2026-07-01T00:00:00+02:00", "2026-10-01T00:00:00+02:00"},
		{"2026-10-20..today", monday, "2026-10-20T00:00:00+02:00", "2026-10-27T00:00:00+01:00"},
		{"2026-10-24T18:00..2026-10-25T06:00", monday, "2026-10-24T18:00:00+02:00", "2026-10-25T06:00:00+01:00"},
		{"2024", newYear, "2024-01-01T00:00:00+01:00", "2025-01-01T00:00:00+01:00"},
	} {
		p, err := ParsePeriod(c.name, c.now)
		if err != nil || p.From.Format(time.RFC3339) != c.from || p.To.Format(time.RFC3339) != c.to {
			t.Errorf("%s as of %s: %s to %s (%v), want %s to %s", c.name, c.now, p.From, p.To, err, c.from, c.to)
		}
	}
	for _, name := range []string{"", "soon", "2026-13", "2026-02-30", "last week", "2026..", "2026-10..2026-08", "2026-10-24T18:00", "2026-10-24T18:30..today"} {
		if p, err := ParsePeriod(name, monday); err == nil {
			t.Errorf("invalid period %q parsed as %v", name, p)
		}
	}
}

// sample returns test usage that includes names needing CSV and HTML escaping, a user in two
// partitions, and a row without finished jobs.
func sample() (Period, *api.UsageReply) {
	from := time.Date(2026, 10, 1, 0, 0, 0, 0, time.UTC)
	held := func(cpu, mem, gpu uint64) []api.UsageAmount {
		l := []api.UsageAmount{{Name: "cpu", Seconds: cpu}, {Name: "mem", Seconds: mem}}
		if gpu > 0 {
			l = append(l, api.UsageAmount{Name: "gres/gpu", Seconds: gpu}, api.UsageAmount{Name: "gres/gpu:a100", Seconds: gpu})
		}
		return l
	}
	use := &api.UsageReply{Cluster: "c", Zone: "UTC", From: job.NewTime(from), To: job.NewTime(from.AddDate(0, 1, 0)), Now: job.NewTime(from.AddDate(0, 2, 0)),
		Rows: []api.UsageRow{
			{Account: "lab", User: "<b>,\"x\"", Partition: "main", QOS: "normal", Allocated: held(3600, 3600*1024, 7200), Totals: api.UsageTotals{Jobs: 2, Failed: 1, Waited: 240, ForPriority: 90, ForLimits: 60, CPUHeld: 3600, CPUMeasured: 3600, MemMeasured: 3600 * 1024, CPUUsed: 900, MemHeld: 3600 * 1024, MemUsed: 1800 * 1024}},
			{Account: "lab", User: "ann", Partition: "main", QOS: "normal", Allocated: held(7200, 0, 0), Totals: api.UsageTotals{Jobs: 1, CPUHeld: 7200, CPUMeasured: 7200, CPUUsed: 9000}},
			{Account: "lab", User: "ann", Partition: "long", QOS: "normal", Allocated: held(1800, 0, 0)},
		},
		Tariffs: []partition.Tariff{{Currency: "EUR", Prices: []partition.Price{{TRES: "cpu", Millionths: 12_500}, {TRES: "mem", Millionths: 1_000_000}, {TRES: "gres/gpu", Millionths: 500_000}, {TRES: "gres/gpu:a100", Millionths: 2_004_500}}}},
		GPUTimes: []accounting.GPUTime{
			{Use: accounting.GPUUsed, MS: 7200_000},
			{Use: accounting.GPUStranded, By: accounting.GPUParty{Job: 12, Account: "lab", User: "<b>"}, MS: 5400_000},
			{Use: accounting.GPUStranded, MS: 1800_000},
		},
		Utilization: []api.Utilization{{Resource: "cpu", Allocated: 12600, Down: 3600, Idle: 1800, Reported: 18000}, {Resource: "billing", Allocated: 5}},
	}
	return Period{"2026-10", from, from.AddDate(0, 1, 0)}, use
}

func TestNew(t *testing.T) {
	for name, want := range map[string][]string{
		"usage":       {"lab|(all)|3.50|1.00|0.00|0.00|2.00|2.00|", `lab|<b>,"x"|1.00|1.00|0.00|0.00|2.00|2.00|`, "lab|ann|2.50|0.00|0.00|0.00|0.00|0.00|0.00", "(all)||3.50|1.00|0.00|0.00|2.00|2.00|"},
		"efficiency":  {"lab|(all)|3|1|3.00|2.75|91.7|1.00|0.50|50.0|2.00||||0.00", `lab|<b>,"x"|2|1|1.00|0.25|25.0|1.00|0.50|50.0|2.00||||0.00`, "lab|ann|1|0|2.00|2.50|125.0|0.00|0.00||0.00|0.00||0.00|0.00", "(all)||3|1|3.00|2.75|91.7|1.00|0.50|50.0|2.00||||0.00"},
		"waste":       {"lab|(all)|3|0.25|0.50||", `lab|<b>,"x"|2|0.75|0.50||`, "lab|ann|1|0.00|0.00|0.00|0.00", "(all)||3|0.25|0.50||"},
		"waits":       {"main|normal|3|1.3|0.5|0.0|0.0|0.3|0.5"},
		"chargeback":  {"lab|(all)|0.04|1.00|0.00|4.01|5.05", `lab|<b>,"x"|0.01|1.00|0.00|4.01|5.02`, "lab|ann|0.03|0.00|0.00|0.00|0.03", "(all)||0.04|1.00|0.00|4.01|5.05"},
		"utilization": {"cpu|3.50|1.00|0.00|0.50|0.00|5.00|70.0|80.0"},
	} {
		p, use := sample()
		r := New(name, p, use)
		var got []string
		for _, row := range r.Rows {
			got = append(got, strings.Join(row, "|"))
			if len(row) != len(r.Columns) {
				t.Errorf("%s: %d values in %d columns", name, len(row), len(r.Columns))
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: %q, want %q", name, got, want)
		}
	}
}

// All formats must contain the same rows, escape names correctly, and be reproducible.
func TestWrite_Formats(t *testing.T) {
	p, use := sample()
	for _, name := range Names() {
		if name == Reliability {
			continue // see TestNewReliability
		}
		r := New(name, p, use)
		outputs := map[string]string{}
		for _, format := range Formats() {
			var a, b bytes.Buffer
			if err := r.Write(&a, format); err != nil {
				t.Fatal(err)
			}
			use.Now += 1000 // a finished period must render the same later
			if err := New(name, p, use).Write(&b, format); err != nil || a.String() != b.String() {
				t.Errorf("%s as %s differs the second time (%v)", name, format, err)
			}
			outputs[format] = a.String()
		}
		rows, err := csv.NewReader(strings.NewReader(outputs["csv"])).ReadAll()
		if err != nil || len(rows) != len(r.Rows)+1 || !slices.Equal(rows[len(rows)-1], r.Rows[len(r.Rows)-1]) {
			t.Errorf("%s as csv: %q (%v)", name, rows, err)
		}
		var doc struct{ Rows []map[string]any }
		if err := json.Unmarshal([]byte(outputs["json"]), &doc); err != nil || len(doc.Rows) != len(r.Rows) {
			t.Errorf("%s as json: %v (%v)", name, doc, err)
		}
		page := outputs["html"]
		if strings.Contains(page, "<b>") || strings.Contains(page, "ZgotmplZ") || !strings.Contains(page, `style="width:100.0%"`) {
			t.Errorf("%s as html: %s", name, page)
		}
		for _, outside := range []string{"http", "src=", "<script", "<link"} {
			if strings.Contains(page, outside) {
				t.Errorf("%s as html contains %q, but must be self-contained", name, outside)
			}
		}
	}
	use.Now = use.To - 1
	if r := New("usage", p, use); !r.Open || !strings.Contains(r.Title(), "in progress") {
		t.Errorf("unfinished period has title %q", r.Title())
	}
}

// The chart shows the top twenty rows with their segments, and omits the totals row.
func TestText_FitsTheTerminal(t *testing.T) {
	p, use := sample()
	r := New(Names()[0], p, use)
	r.Notes = append(r.Notes, strings.Repeat("word ", 20))
	for line := range strings.SplitSeq(r.text(60), "\n") {
		if len(line) > 60 {
			t.Errorf("%q does not fit 60 columns", line)
		}
	}
}

func TestChart(t *testing.T) {
	p, use := sample()
	for i := range 25 {
		use.Rows = append(use.Rows, api.UsageRow{Account: "many", User: string(rune('a' + i)), Allocated: []api.UsageAmount{{Name: "cpu", Seconds: uint64(10+i) * 3600}}})
	}
	if c := New("usage", p, use).Chart(); c.Heading != "GPU hours" || len(c.Bars) != 1 {
		t.Errorf("with GPUs: %+v", c)
	}
	use.Rows[0].Allocated = use.Rows[0].Allocated[:2]
	c := New("usage", p, use).Chart()
	if len(c.Bars) != 20 || c.Left != 7 || c.Heading != "CPU hours" || c.Bars[0].Label != "many y" || c.Bars[0].Length != "100.0" || c.Bars[19].Length != "44.1" {
		t.Errorf("%+v", c)
	}
	if c := New("chargeback", p, use).Chart(); c.Left != 7 || c.Bars[0].Label == "(all)" {
		t.Errorf("the totals row is in the chart: %+v", c)
	}
	c = New("efficiency", p, use).Chart()
	if len(c.Bars) != 2 || !slices.Equal(c.Bars[1].Parts, []string{"25.0"}) || !slices.Equal(c.Legend, []string{"CPU hours used"}) {
		t.Errorf("%+v", c)
	}
	c = New("utilization", p, use).Chart()
	if len(c.Bars) != 1 || !slices.Equal(c.Bars[0].Parts, []string{"70.0", "0.0", "10.0", "0.0", "20.0"}) {
		t.Errorf("%+v", c)
	}
}

// GPUs without readings must not count as unused.
func TestNew_GPUs(t *testing.T) {
	p, use := sample()
	use.Rows = []api.UsageRow{
		{Account: "a", User: "cpu", Totals: api.UsageTotals{Jobs: 1, CPUHeld: 3600}},
		{Account: "a", User: "mig", Allocated: []api.UsageAmount{{Name: "gres/gpu", Seconds: 36000}}, Totals: api.UsageTotals{Jobs: 1}},
		// None of this user's jobs has ended.
		{Account: "a", User: "whole", Allocated: []api.UsageAmount{{Name: "gres/gpu", Seconds: 18000}}, GPUs: api.UsageGPUs{Measured: 14400, Used: 3600, Idle: 7200}},
	}
	for _, tt := range []struct {
		name, bars string
		want       []string // user and GPU columns
	}{
		{"efficiency", "GPU hours held", []string{"(all) 15.00|1.00|25.0|2.00|4.00", "cpu 0.00|0.00||0.00|0.00", "mig 10.00||||0.00", "whole 5.00|1.00|25.0|2.00|4.00", " 15.00|1.00|25.0|2.00|4.00"}},
		{"waste", "GPU hours unused", []string{"(all) 3.00|2.00", "whole 3.00|2.00", "cpu 0.00|0.00", "mig |", " 3.00|2.00"}},
	} {
		r := New(tt.name, p, use)
		var got []string
		for _, row := range r.Rows {
			got = append(got, row[1]+" "+strings.Join(row[r.Bars:], "|"))
		}
		if !slices.Equal(got, tt.want) || r.Chart().Heading != tt.bars {
			t.Errorf("%s: got %q with bars for %s, want %q with bars for %s", tt.name, got, r.Chart().Heading, tt.want, tt.bars)
		}
		rows := r.Document().Rows
		if !slices.ContainsFunc(rows, func(row map[string]any) bool { _, ok := row["gpu_hours_idle"]; return !ok }) {
			t.Errorf("%s as json does not omit the missing readings: %v", tt.name, rows)
		}
	}
}

func TestNew_SubtotalsFollowTheAccountTree(t *testing.T) {
	p, use := sample()
	use.Tariffs[0].Prices = use.Tariffs[0].Prices[:1]
	use.Tariffs[0].Prices[0].Millionths = 1_000_000
	use.IsPartial = true
	use.Rows = nil
	for i, m := range [][3]string{{"vision", "ann", "research"}, {"vision", "bob", "research"}, {"research", "zoe"}, {"product", "=cmd|x"}, {"root", "root"}, {"", "old"}} {
		use.Rows = append(use.Rows, api.UsageRow{Account: m[0], User: m[1], Parents: m[2], Allocated: []api.UsageAmount{{Name: "cpu", Seconds: 3600 << i}}})
	}
	r := New("chargeback", p, use)
	want := `account     user    cpu    total_EUR
            old     32.00  32.00
root        root    16.00  16.00
product     (all)   8.00   8.00
  product   =cmd|x  8.00   8.00
research    (all)   7.00   7.00
  research  zoe     4.00   4.00
  vision    (all)   3.00   3.00
    vision  ann     1.00   1.00
    vision  bob     2.00   2.00
(all)               63.00  63.00

Usage is private`
	if got := r.text(0); !strings.Contains(got, want) {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	var out bytes.Buffer
	if err := r.Write(&out, "csv"); err != nil || !strings.Contains(out.String(), "\nproduct,'=cmd|x,8.00,8.00\n") {
		t.Errorf("the CSV has a formula: %s (%v)", &out, err)
	}
}

func TestChargeback_KeepsEarlierPrices(t *testing.T) {
	p, use := sample()
	use.Tariffs = []partition.Tariff{{Prices: []partition.Price{{TRES: "cpu", Millionths: 1e6}}}, {Prices: []partition.Price{{TRES: "cpu", Millionths: 10e6}}}}
	use.Rows[0].Tariff = 1 // one of 3.5 hours
	total := func(reprice bool) string {
		if err := selectPrices(use, reprice); err != nil {
			return err.Error()
		}
		r := New("chargeback", p, use)
		return r.Rows[len(r.Rows)-1][r.Bars]
	}
	if got := total(false); got != "12.50" {
		t.Errorf("got %s, want 12.50", got)
	}
	use.Tariffs[1].Currency = "USD"
	if got := total(false); !strings.Contains(got, "currency has changed") {
		t.Errorf("with two currencies: got %s, want an error", got)
	}
	if got := total(true); got != "35.00" {
		t.Errorf("repriced: got %s, want 35.00", got)
	}
}

func TestWaits_AreInSecondsOnlyInJSON(t *testing.T) {
	r := New("waits", Period{}, &api.UsageReply{Rows: []api.UsageRow{{Totals: api.UsageTotals{Jobs: 2, Waited: 181, ForPriority: 2}}}})
	row := r.Document().Rows[0]
	if r.Rows[0][3] != "1.5" || row["mean_wait_seconds"] != json.Number("90.5") || row["priority_seconds"] != json.Number("1.0") {
		t.Errorf("got the cells %q and the JSON row %v", r.Rows[0], row)
	}
}

func TestGPUs_ListTheLargestPartiesBelowEachUse(t *testing.T) {
	p, use := sample()
	var out strings.Builder
	if err := New("gpus", p, use).Write(&out, "csv"); err != nil {
		t.Fatal(err)
	}
	const want = `use,due_to,account,gpu_hours,percent
used,,,2.00,50.0
allocated_idle,,,0.00,0.0
stranded,(all),,2.00,50.0
stranded,job 12 of <b>,lab,1.50,37.5
stranded,(others),,0.50,12.5
kept,,,0.00,0.0
withheld,,,0.00,0.0
no_demand,,,0.00,0.0
down,,,0.00,0.0
(all),(all),,4.00,100.0
`
	if out.String() != want {
		t.Errorf("got\n%s\nwant\n%s", &out, want)
	}
}
