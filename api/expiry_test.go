package api

import (
	"testing"

	"muster/job"
)

func TestValidity_NoticeDependsOnLifetime(t *testing.T) {
	const day = 24 * 3600 * 1000
	for lifetime, notice := range map[job.Time]job.Time{6: 1, 90: 15, 366: 61, 3650: 90, 365_000: 90} {
		v := Validity{From: day, Until: (1 + lifetime) * day}
		due := v.Until - notice*day
		if v.IsRenewalDue(due-1) || !v.IsRenewalDue(due) || !v.IsRenewalDue(v.Until+day) {
			t.Errorf("a lifetime of %d days does not get a notice of %d", lifetime, notice)
		}
	}
}
