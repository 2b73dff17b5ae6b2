package readmodel

import (
	"fmt"
	"slices"
	"testing"

	"muster/api"
	"muster/ctld/service"
	"muster/job"
)

// loadedCore is a controller whose nodes all keep the 8 GPUs of job 1 busy, except n777.
type loadedCore struct{ service.Core }

func (loadedCore) Live(node string) (api.NodeLive, bool) {
	gpus := api.GPULoad{Measured: 8, Busy: 8, UtilizationSum: 720}
	if node == "n777" {
		gpus = api.GPULoad{Measured: 8, Busy: 1, Idle: 7, UtilizationSum: 90}
	}
	return api.NodeLive{Usage: &api.NodeLoad{Jobs: []api.JobLoad{{Job: 1, GPUs: gpus}}}}, true
}

func TestSurvey_AsksFewNodesOfALargeJobIncludingTheOddOne(t *testing.T) {
	var shares []*job.Share
	for i := range 1000 {
		shares = append(shares, &job.Share{Name: fmt.Sprint("n", i), Node: job.NodeID(i)})
	}
	usage, outliers := (&Loads{core: loadedCore{}}).survey(&job.Job{ID: 1, Alloc: &job.Allocation{}}, shares)
	if usage.Load.Measured != 8000 || usage.Load.Idle != 7 || usage.IdleNodes != "n777" {
		t.Errorf("got %+v", usage)
	}
	if asked := spreadSample(shares, outliers); len(asked) > maxAskedNodes || !slices.Contains(asked, shares[777]) {
		t.Errorf("%d nodes are asked, want at most %d including n777", len(asked), maxAskedNodes)
	}
}
