package state

import (
	"testing"

	"muster/job"
)

func TestSetTimeLimits_ChangesOnlyDefaultsOfPendingJobs(t *testing.T) {
	h := newHarness(t)
	plain := h.submit(nil)
	explicit := h.submit(func(n *NewJob) { n.Request.Timing.Limit = 5 })
	running := h.submit(nil)
	h.start(running, "n1")
	for _, limit := range []job.Minutes{30, 60, 0} {
		res := h.do(&SetTimeLimits{List: []JobTimeLimit{{plain, limit}, {explicit, limit}, {running, limit}, {99, limit}}})
		if len(res.Skipped) != 3 || h.job(plain).Times.Limit != limit || h.job(explicit).Request.Timing.Limit != 5 {
			t.Errorf("limit %d: got %+v, and the plain job has %d", limit, res, h.job(plain).Times.Limit)
		}
	}
}
