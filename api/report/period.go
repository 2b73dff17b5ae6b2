// Package report builds the accounting reports of muster report and the web UI. Fetch queries the
// controller and returns a Report table, which Report.Write renders as text, CSV, JSON or HTML.
package report

import (
	"fmt"
	"strings"
	"time"

	"muster/internal/timezone"
)

// Period is a reporting interval and the name that the user gave for it.
type Period struct {
	Name     string
	From, To time.Time // in the cluster's time zone; To is exclusive
}

// PeriodSyntax lists the forms that ParsePeriod accepts.
const PeriodSyntax = "today, yesterday, this-week, last-week, this-month, last-month, this-year, last-year, " +
	"a day (2026-10-31), a month (2026-10), a year (2026), " +
	"or FIRST..LAST, where each is one of these or a full hour (2026-10-31T18:00)"

// ParsePeriod parses a period such as "last-week", "2026-10" or "2026-10-01..2026-10-15" relative to now, which
// must be in the cluster's time zone. A range includes its last day, month or year. Weeks start on Monday.
func ParsePeriod(name string, now time.Time) (Period, error) {
	firstName, lastName, isRange := strings.Cut(name, "..")
	if !isRange {
		lastName = firstName
	}
	first, isFirstValid := parseUnit(firstName, now)
	last, isLastValid := parseUnit(lastName, now)
	if !isFirstValid || !isLastValid {
		return Period{}, fmt.Errorf("period %.64q: want %s", name, PeriodSyntax)
	}
	if !first.From.Before(last.To) {
		return Period{}, fmt.Errorf("period %q: want a start before the end", name)
	}
	return Period{name, first.From, last.To}, nil
}

// parseUnit parses a period other than a range. An hour is an instant, and so an empty period.
func parseUnit(name string, now time.Time) (Period, bool) {
	y, m, d := now.Date()
	day := func(y int, m time.Month, d int) time.Time { return timezone.Date(y, m, d, 0, 0, 0, 0, now.Location()) }
	monday := d - (int(now.Weekday())+6)%7
	named := map[string][2]time.Time{
		"today":      {day(y, m, d), day(y, m, d+1)},
		"yesterday":  {day(y, m, d-1), day(y, m, d)},
		"this-week":  {day(y, m, monday), day(y, m, monday+7)},
		"last-week":  {day(y, m, monday-7), day(y, m, monday)},
		"this-month": {day(y, m, 1), day(y, m+1, 1)},
		"last-month": {day(y, m-1, 1), day(y, m, 1)},
		"this-year":  {day(y, 1, 1), day(y+1, 1, 1)},
		"last-year":  {day(y-1, 1, 1), day(y, 1, 1)},
	}
	if p, ok := named[name]; ok {
		return Period{name, p[0], p[1]}, true
	}
	for _, form := range []struct {
		layout              string
		years, months, days int
	}{{"2006-01-02T15:00", 0, 0, 0}, {"2006-01-02", 0, 0, 1}, {"2006-01", 0, 1, 0}, {"2006", 1, 0, 0}} {
		if t, err := time.Parse(form.layout, name); err == nil {
			// Where daylight saving time skips midnight, the start and the end are at different times of day.
			local := func(t time.Time) time.Time {
				return timezone.Date(t.Year(), t.Month(), t.Day(), t.Hour(), 0, 0, 0, now.Location())
			}
			return Period{name, local(t), local(t.AddDate(form.years, form.months, form.days))}, true
		}
	}
	return Period{}, false
}
