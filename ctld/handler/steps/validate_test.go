package steps

import (
	"math"
	"reflect"
	"testing"

	"muster/api"
	"muster/gres"
	"muster/job"
)

func TestValidateRequest(t *testing.T) {
	for _, req := range []api.StepRequest{
		{Tasks: math.MaxUint32},
		{CPUsPerTask: 1 << 31},
		{TasksPerNode: 1 << 31},
		{Memory: job.Memory{Per: 9}},
		{Ports: -2},
		{GRES: job.GRESRequest{PerTask: gres.Spec{{Name: "gpu", Count: math.MaxUint64}}}},
	} {
		if validateRequest(&req) == nil {
			t.Errorf("accepted %+v", req)
		}
	}
	hidden := &api.StepRequest{Job: 7, Hidden: true, Tasks: 500, Overcommit: true}
	if err := validateRequest(hidden); err != nil || !reflect.DeepEqual(hidden, api.NewCopyRequest(7, nil)) {
		t.Errorf("hidden step: got %+v, %v; want one task per node", hidden, err)
	}
}
