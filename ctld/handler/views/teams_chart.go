package views

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"muster/accounting"
	"muster/api/pages"
	"muster/api/report"
)

// maxUsageSeries is the number of colors in a chart.
const maxUsageSeries = 8

// secondsByDay is the allocated resource-seconds on each of the last days.
type secondsByDay [usageDays]uint64

func (s *secondsByDay) add(other secondsByDay) {
	for day, seconds := range other {
		s[day] += seconds
	}
}

func (s secondsByDay) total() (sum uint64) {
	for _, seconds := range s {
		sum += seconds
	}
	return sum
}

func (s secondsByDay) hours() []float64 {
	hours := make([]float64, len(s))
	for day, seconds := range s {
		hours[day] = toHours(seconds)
	}
	return hours
}

// toHours rounds as muster report does, which differs from math.Round halfway between two hundredths.
func toHours(seconds uint64) float64 {
	hours, _ := strconv.ParseFloat(fmt.Sprintf("%.2f", float64(seconds)/3600), 64) // it has just been printed
	return hours
}

// usageHistory holds the usage of one TRES, with each account where it was at the time.
type usageHistory struct {
	totals map[member]uint64 // an account includes those that were below it
	// parts divides the usage of each account among its sub-accounts and its own users, and under the key "" that of
	// the cluster among all accounts.
	parts map[string]map[member]secondsByDay
}

func newUsageHistory(days []usageDay, tres string) *usageHistory {
	bySpender := map[spender]secondsByDay{}
	for i, day := range days {
		for s, allocated := range day.allocated {
			if seconds, _ := allocated.Get(tres); seconds > 0 {
				byDay := bySpender[s]
				byDay[i] = seconds
				bySpender[s] = byDay
			}
		}
	}
	h := &usageHistory{totals: map[member]uint64{}, parts: map[string]map[member]secondsByDay{}}
	for s, byDay := range bySpender {
		h.addPart("", member{account: s.account}, byDay)
		above := accounting.RootAccount
		for _, account := range accounting.AccountPath(s.parents, s.account) {
			h.addPart(above, member{account: account}, byDay)
			h.totals[member{account: account}] += byDay.total()
			above = account
		}
		h.addPart(above, member{s.account, s.user}, byDay)
		h.totals[member{s.account, s.user}] += byDay.total()
		h.totals[member{account: accounting.RootAccount}] += byDay.total()
	}
	return h
}

func (h *usageHistory) addPart(whole string, part member, byDay secondsByDay) {
	if h.parts[whole] == nil {
		h.parts[whole] = map[member]secondsByDay{}
	}
	byDay.add(h.parts[whole][part])
	h.parts[whole][part] = byDay
}

// chart returns the usage of an account, or of the cluster if account is "".
func (h *usageHistory) chart(account string, access *teamAccess) pages.UsageChart {
	var parts map[member]secondsByDay
	if account == "" || access.canSeeAccount(account) {
		parts = h.parts[account]
	}
	label := func(m member) string { return cmp.Or(m.user, m.account, report.NoAccount) }
	seesTotal := access.canSeeHours(member{account: cmp.Or(account, accounting.RootAccount)})
	listed := slices.DeleteFunc(slices.Collect(maps.Keys(parts)), func(m member) bool { return !seesTotal && !access.canSeeHours(m) })
	slices.SortFunc(listed, func(a, b member) int {
		return cmp.Or(cmp.Compare(parts[b].total(), parts[a].total()), strings.Compare(label(a), label(b)), strings.Compare(a.user, b.user))
	})
	chart := pages.UsageChart{Series: []pages.UsageSeries{}}
	addSeries := func(label string, byDay secondsByDay) {
		chart.Series = append(chart.Series, pages.UsageSeries{Label: label, HoursByDay: byDay.hours(), Hours: toHours(byDay.total())})
	}
	var all, others secondsByDay
	for _, m := range listed {
		all.add(parts[m])
		hasRoom := len(listed) <= maxUsageSeries || len(chart.Series) < maxUsageSeries-1
		if hasRoom && access.canSeeHours(m) {
			addSeries(label(m), parts[m])
		} else {
			others.add(parts[m])
		}
	}
	if others.total() > 0 {
		addSeries("(others)", others)
	}
	chart.HoursByDay = all.hours()
	return chart
}
