package gateway

import (
	"slices"
	"testing"
	"time"

	"muster/api"
	"muster/job"
)

func TestRenewal_ReportsUsedKeyUntilItIsRenewed(t *testing.T) {
	f := newFixture(t, echo)
	now := time.Now()
	setRenewFrom := func(from job.Time) {
		f.route.Keys = slices.Clone(f.route.Keys)
		f.route.Keys[0].RenewFrom = from
		f.update(new(api.RouteUpdate))
	}
	expect := func(when string, want int) {
		t.Helper()
		if got := f.server.table.keysToRenew(now); len(got) != want {
			t.Errorf("%s: reported %d keys, want %d", when, len(got), want)
		}
	}
	f.status(chatOrigin, withKey)
	expect("with a fixed end", 0)
	setRenewFrom(job.NewTime(now.Add(-time.Minute)))
	f.status(chatOrigin, withKey+"x")
	f.status(chatOrigin, f.bearer("alice"))
	expect("before its use", 0)
	f.status(chatOrigin, withKey)
	expect("after its use", 1)
	expect("in the next report", 1)
	setRenewFrom(job.NewTime(now.Add(time.Minute)))
	f.status(chatOrigin, withKey)
	expect("after its renewal", 0)
}
