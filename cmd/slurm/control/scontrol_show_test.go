package control

import (
	"testing"

	"muster/api"
)

func TestShowJobs_FetchesSharesOnlyToPrintThem(t *testing.T) {
	for o, want := range map[*ScontrolOptions]bool{{}: false, {details: true}: true, {json: true}: true, {yaml: true}: true} {
		if got := o.jobFields()&api.JobAllocated != 0; got != want {
			t.Errorf("%+v: fetches the shares: %t, want %t", o, got, want)
		}
	}
}
