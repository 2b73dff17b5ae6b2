package property

import (
	"testing"

	"muster/api"
	"muster/job"
)

func TestLicenses_UpdateRunningJob(t *testing.T) {
	const alice, root = 1000, 0
	for _, c := range []struct {
		by       uint32
		licenses string
		a, b     uint32 // licenses in use after the update
		ok       bool
	}{
		{alice, "", 0, 1, true}, {alice, "a:1", 2, 1, false}, {root, "a:1", 1, 1, true}, {root, "a:2,b", 2, 2, true},
		{root, "b:2", 2, 1, false}, {root, "a|b", 2, 1, false}, {root, "nosuch", 2, 1, false},
	} {
		tc := newTwoNodeCluster(t, "")
		tc.singleUser = true
		id := tc.sbatch("time=10 licenses=a:2").ID
		tc.sbatch("time=10 licenses=b")
		waiting := tc.sbatch("time=10 licenses=a").ID
		var reply api.ChangeReply
		err := tc.Call(t, c.by, api.MethodUpdateJob, &api.UpdateRequest{Action: "update", Pairs: []api.Pair{{Name: "JobId", Value: "1"}, {Name: "Licenses", Value: c.licenses}}}, &reply)
		if ok := err == nil && len(reply.Failures) == 0; ok != c.ok || (tc.Snapshot().Job(id).Request.Licenses == c.licenses) != c.ok {
			t.Errorf("%+v: update returned %v, %+v; job has licenses %q", c, err, reply.Failures, tc.Snapshot().Job(id).Request.Licenses)
		}
		if a, b := tc.Snapshot().LicenseUse("a"), tc.Snapshot().LicenseUse("b"); a != c.a || b != c.b {
			t.Errorf("%+v: licenses in use: a=%d, b=%d", c, a, b)
		}
		tc.runCycle(false)
		if (tc.Snapshot().Job(waiting).State == job.Running) != (c.a < 2) {
			t.Errorf("%+v: the job waiting for license a is %v", c, tc.Snapshot().Job(waiting).State)
		}
		for range 25 {
			tc.advanceMinute()
		}
		tc.advanceMinute()
		if tc.Snapshot().LicenseUse("a")+tc.Snapshot().LicenseUse("b") != 0 {
			t.Errorf("%+v: licenses are still in use after all jobs ended", c)
		}
	}
}
