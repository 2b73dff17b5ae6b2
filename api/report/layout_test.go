package report

import (
	"strings"
	"testing"
	"time"

	"muster/api"
)

func TestLayout_GroupsAndSortsRows(t *testing.T) {
	p, use := sample()
	use.Rows = nil
	for i, m := range [][3]string{{"vision", "ann", "research"}, {"vision", "bob", "research"}, {"research", "zoe"}, {"", "old"}, {"vision", "ann", "product"}} {
		use.Rows = append(use.Rows, api.UsageRow{Account: m[0], User: m[1], Parents: m[2], Allocated: []api.UsageAmount{{Name: "cpu", Seconds: 3600 << i}}})
	}
	for layout, want := range map[Layout]string{
		{By: ByAccount}:                        "(no account) 8|research 4|vision 19|(all) 31",
		{By: ByTopAccount, Sort: "-cpu_hours"}: "product 16|(no account) 8|research 7|(all) 31",
		{By: ByUser, Sort: "cpu_hours"}:        "vision bob 2|research zoe 4|(no account) old 8|vision ann 17|(all)  31",
		{Sort: "cpu_hours"}: "research (all) 7|vision (all) 3|vision ann 1|vision bob 2|research zoe 4| old 8|" +
			"product (all) 16|vision (all) 16|vision ann 16|(all)  31",
	} {
		r := newGrouped("usage", p, use, layout)
		if err := r.sort(layout.Sort); err != nil {
			t.Fatal(err)
		}
		var rows []string
		for _, row := range r.Rows {
			rows = append(rows, strings.TrimSuffix(strings.Join(row[:r.Labels+1], " "), ".00"))
		}
		if got := strings.Join(rows, "|"); got != want || r.Chart().Heading != "CPU hours" {
			t.Errorf("%+v: got %q with a chart of %s, want %q", layout, got, r.Chart().Heading, want)
		}
	}
}

func TestParsePeriod_DayWithoutMidnight(t *testing.T) {
	santiago, err := time.LoadLocation("America/Santiago")
	if err != nil {
		t.Fatal(err)
	}
	p, err := ParsePeriod("2024-09-08", time.Date(2025, 1, 1, 0, 0, 0, 0, santiago))
	if err != nil || p.From.Day() != 8 || p.To.Sub(p.From) != 23*time.Hour {
		t.Errorf("got %s to %s (%v), want the 23 hours of that day", p.From, p.To, err)
	}
}
