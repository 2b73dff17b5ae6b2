package service_test

import (
	"testing"

	"muster/api"
	"muster/ctld/service"
	"muster/state"
)

func TestRejection_TakesSlurmsErrorFromTheCode(t *testing.T) {
	for code, want := range map[state.Code]string{
		state.PartitionInUse:     "Partition is in use",
		state.TooManySteps:       "Step limit reached for this job",
		state.RebootIssued:       "Reboot already in progress",
		state.NoRebootPending:    "Invalid node state specified",
		state.FeatureUnavailable: "Active features not subset of available features",
		state.NoPowerSaving:      "Invalid power action",
	} {
		if e := service.Rejection(code, "any text"); e.Text != want || e.Errno.Text() != want {
			t.Errorf("code %d: got %q with number %d, want %q", code, e.Text, e.Errno, want)
		}
	}
	if e := service.Rejection(state.Invalid, api.CodePartitionInUse.Text()); e.Errno != 0 {
		t.Errorf("the text selected error number %d", e.Errno)
	}
}
