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

func TestHostOf_DropsPortAndBrackets(t *testing.T) {
	for address, want := range map[string]string{"c1:6817": "c1", "10.0.0.1:6817": "10.0.0.1", "[fd00::1]:6817": "fd00::1", "": ""} {
		if got := hostOf(address); got != want {
			t.Errorf("hostOf(%q) = %q, want %q", address, got, want)
		}
	}
}
