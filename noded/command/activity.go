package command

import (
	"context"
	"slices"
	"time"

	"muster/api"
	"muster/api/pb"
	"muster/internal/retry"
	"muster/internal/wire"
	"muster/job"
	"muster/noded/attempt"
	"muster/noded/attempt/lifecycle"
	"muster/noded/container"
)

// Bounds on the looks at an attempt's processes, which any user who can see the job can cause.
const (
	processLooks    = 4
	lookInterval    = 25 * time.Millisecond
	maxLookedAtPIDs = 512
)

// prepareActivity returns a function that, outside the event loop, describes what an attempt is doing.
func (x *Executor) prepareActivity(ctx context.Context, id *pb.Attempt) commandFunc {
	a, ok := x.Attempts.Find(id)
	if !ok {
		return func(*pb.NodeCommandResult) error { return nil }
	}
	activity := &api.NodeActivity{Activity: activityOf(&a), Transfer: a.Hooks.Progress(), Usage: x.Usage.Recent(a.Key)}
	activity.Wait = x.Attempts.Steps.FindWait(a.Key)
	activity.Failures = x.Attempts.Steps.Failures(a.Key)
	findMemoryKills := x.Attempts.Steps.WatchMemoryKills(a.Key)
	return func(resp *pb.NodeCommandResult) error {
		if activity.Activity == api.ActivityRunning && a.Tracker != nil {
			activity.MemoryKills = findMemoryKills()
			if a.PID != 0 && a.Tracker.FinalStats().OOMKills > 0 {
				activity.MemoryKills = slices.Insert(activity.MemoryKills, 0, job.BatchStep)
				activity.MemoryKills = activity.MemoryKills[:min(len(activity.MemoryKills), api.MaxStepFailures)]
			}
			pids, _ := a.Tracker.PIDs() // fails once the attempt has ended, and the rest is still true
			lookAtProcesses(ctx, pids[:min(len(pids), maxLookedAtPIDs)], activity)
		}
		resp.Result = &pb.NodeCommandResult_Activity{Activity: wire.Encode(nil, activity)}
		return nil
	}
}

func activityOf(a *attempt.Info) api.Activity {
	switch phase := a.Status.Phase; {
	case phase == lifecycle.Preparing && len(a.Hooks.Settings.Programs.Prolog) > 0:
		return api.ActivityProlog
	case phase == lifecycle.Transferring:
		return api.ActivityStagingIn
	case phase.IsLaunching():
		return api.ActivityLaunching
	case phase.IsActive():
		return api.ActivityRunning
	}
	return api.ActivityCompleting
}

// lookAtProcesses notes whether the processes pull an image, and how often one of them is blocked. The kernel's
// pressure stall information misses most waits for a network file system.
func lookAtProcesses(ctx context.Context, pids []int, activity *api.NodeActivity) {
	for look := 0; look < processLooks && (look == 0 || retry.Wait(ctx, lookInterval)); look++ {
		list := listProcesses(pids, nil)
		if hasProcessNamed(list, container.PullingName) {
			activity.Activity = api.ActivityPullingImage
			return
		}
		if hasBlockedProcess(list) {
			activity.Blocked += 100 / processLooks
		}
	}
}
