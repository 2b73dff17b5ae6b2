package views

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"muster/accounting"
	"muster/accounting/rollup"
	"muster/ctld/service"
	"muster/internal/timezone"
	"muster/job"
)

const (
	usageDays = 7
	// A day's usage is read again after these times. That of an earlier day changes only if records are
	// imported or corrected.
	currentDayMaxAge = 30 * time.Second
	pastDayMaxAge    = time.Hour
)

// usageDay is the usage during one day in the cluster's time zone.
type usageDay struct {
	start     time.Time
	expires   time.Time
	allocated map[spender]accounting.TRESList // in resource-seconds
}

// spender is a user in an account, while that had one place in the tree.
type spender struct{ parents, account, user string }

// dailyUsage caches the ledger's rollups of the last days. The zero value is ready to use.
type dailyUsage struct {
	mu   sync.Mutex
	days []usageDay
}

// read returns the last usageDays days, oldest first.
func (u *dailyUsage) read(ctx context.Context, core service.Core) ([]usageDay, error) {
	zone, err := time.LoadLocation(core.Snapshot().Cluster().TimeZone)
	if err != nil {
		return nil, fmt.Errorf("load the cluster's time zone: %w", err)
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	now := core.Now().Std().In(zone)
	days := make([]usageDay, usageDays)
	startOf := func(i int) time.Time {
		return timezone.Date(now.Year(), now.Month(), now.Day()-(usageDays-1)+i, 0, 0, 0, 0, zone)
	}
	for i := range days {
		start := startOf(i)
		cached := slices.IndexFunc(u.days, func(day usageDay) bool { return day.start.Equal(start) && now.Before(day.expires) })
		if cached >= 0 {
			days[i] = u.days[cached]
			continue
		}
		days[i], err = readUsageDay(ctx, core.Ledger(), start, startOf(i+1), now)
		if err != nil {
			return nil, err
		}
	}
	u.days = days
	return days, nil
}

func readUsageDay(ctx context.Context, ledger service.Ledger, start, end, now time.Time) (usageDay, error) {
	report, err := ledger.UsageRollup(ctx, job.NewTime(start), job.NewTime(end), rollup.LiveJobs)
	if err != nil {
		return usageDay{}, err
	}
	day := usageDay{start: start, expires: now.Add(pastDayMaxAge), allocated: map[spender]accounting.TRESList{}}
	if now.Before(end) {
		day.expires = now.Add(currentDayMaxAge)
	}
	for key, totals := range report.Totals {
		s := spender{parents: key.Parents, account: key.Account, user: key.User}
		for _, amount := range totals.Allocated {
			day.allocated[s] = day.allocated[s].Plus(amount.Name, amount.Count)
		}
	}
	return day, nil
}
