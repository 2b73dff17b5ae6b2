package property

import (
	"math/rand/v2"
	"slices"
	"testing"

	"muster/job"
	"muster/partition"
	"muster/sched/wake"
	"muster/state"
)

const powerConfig = `
[power]
suspend_program = "/bin/true"
resume_program = "/bin/true"
suspend_timeout = "3m"
resume_timeout = "5m"
`

// With nodes that power down at random and need their whole resume timeout to boot, every job runs, and
// backfill postpones no planned start.
func TestPower_QueueRunsAsPromised(t *testing.T) {
	const jobs, minutes = 20, 2000
	forEachCluster(t, 12, powerConfig, func(tc *testCluster, r *rand.Rand) {
		tc.runToLimit = true
		waitedForBoot := false
		for minute := 0; minute < minutes; minute++ {
			allocated := slices.Collect(tc.Snapshot().AllocatedJobs())
			if len(tc.submitted) == jobs && tc.Snapshot().PendingCount()+len(allocated) == 0 {
				break
			}
			waitedForBoot = waitedForBoot || slices.ContainsFunc(allocated, func(j *job.Job) bool { return j.IsBooting() })
			if minute >= 5 && len(tc.submitted) < jobs {
				tc.submit(randomOptions(r))
			}
			tc.advanceMinute()
			tc.changePower(r)
		}
		if pending := tc.Snapshot().PendingCount(); pending > 0 || !waitedForBoot {
			tc.t.Errorf("%d jobs never started; a job waited for a boot: %t", pending, waitedForBoot)
		}
	})
}

// changePower does the work of the power loop and of the nodes at a full minute.
func (tc *testCluster) changePower(r *rand.Rand) {
	snap := tc.Snapshot()
	needed := wake.Needed(snap, tc.Time)
	change := &state.ChangePower{}
	for n := range snap.Nodes() {
		timers := snap.PowerTimers(n)
		elapsed := uint32((tc.Time - n.Power.Since) / 1000)
		isWanted := needed.Has(int(n.ID)) || snap.NodeUse(n.ID) != nil
		switch {
		case n.Flags&partition.NodePoweringDown != 0 && elapsed+60 >= timers.SuspendTimeout:
			change.PoweredDown = append(change.PoweredDown, n.ID) // before the next cycle
		case n.Flags&partition.NodePoweringUp != 0 && elapsed >= timers.ResumeTimeout:
			tc.commit(&state.NodeRegister{Name: n.Name, BootID: "b", Journal: "j"})
		case n.Flags&partition.NodePoweredDown != 0 && isWanted:
			change.Resume = append(change.Resume, n.ID)
		case !n.IsOff() && !isWanted && r.IntN(2) == 0:
			change.Suspend = append(change.Suspend, n.ID)
		}
	}
	tc.commit(change)
	for _, j := range slices.Collect(tc.Snapshot().AllocatedJobs()) {
		if j.AwaitsPreflight() && !tc.Snapshot().AwaitsNodes(j) {
			tc.commit(&state.PreflightExit{Job: j.ID, Attempt: j.Attempt.Number})
		}
	}
}
