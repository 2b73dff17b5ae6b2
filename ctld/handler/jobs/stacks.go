package jobs

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"muster/api"
	"muster/api/pb"
	"muster/ctld/flowcontrol"
	"muster/ctld/nodes/nodecmd"
	"muster/ctld/read/readmodel"
	"muster/ctld/service"
	"muster/job"
)

const (
	// stacksInterval is the least time between two collections for one job, in milliseconds. A stack dump program
	// pauses the job's processes for a moment.
	stacksInterval = job.Time(30_000)
	// maxStackCollections bounds the collections in progress. A user has at most one.
	maxStackCollections = 4
	// maxStackDumpSeconds limits stack_dump_program, so that the reply arrives within api.ReadTimeout.
	maxStackDumpSeconds = 10
	stacksTimeout       = (maxStackDumpSeconds + 5) * time.Second
)

// stackCollector serves job.stacks, and bounds how often.
type stackCollector struct {
	mu       sync.Mutex
	lastTime map[job.ID]job.Time
	callers  []uint32 // of the collections in progress
}

// handle collects the hang detector's report for a running job.
func (c *stackCollector) handle(ctx context.Context, core service.Core, r *service.Request, req *api.WhyRequest) (*api.StacksReply, error) {
	if r.OnFollower {
		return nil, service.ErrNeedsLeader
	}
	snap := core.Snapshot()
	found := readmodel.NewJobs(core, snap, 0).Find(&req.Job)
	if len(found) == 0 || !r.Visibility(snap, "jobs").CanSeeJobs(found) {
		return nil, readmodel.ErrNoJob()
	}
	if !r.IsOwnerOrOperator(snap, found[0]) {
		return nil, api.Denied("only the owner of a job and operators may see its stacks")
	}
	at := slices.IndexFunc(found, func(j *job.Job) bool { return j.State.IsActive() && !j.IsBooting() })
	if at < 0 {
		return nil, api.Errorf(api.ErrState, "job %d is not running, so it has no stacks", req.Job.ID)
	}
	j := found[at]
	done, err := c.begin(j.ID, r.Caller.UID, core.Now())
	if err != nil {
		return nil, err
	}
	defer done()

	nodes := nodecmd.WorkerNames(j)
	settings := &snap.Cluster().Recovery
	request := &pb.InspectionRequest{
		Attempt: &pb.Attempt{Job: uint32(j.ID), Attempt: j.Attempt.Number},
		Program: settings.StackDumpProgram, TimeoutS: maxStackDumpSeconds, Privileged: settings.StackDumpPrivileged,
		IsHealthy: true,
	}
	resume := flowcontrol.Yield(ctx)
	stacks := nodecmd.CompareStacks(ctx, core, request, nodes, stacksTimeout)
	resume()
	summary := "Processes of job " + service.JobDisplayID(j) + stacks.Suspects
	if settings.StackDumpProgram == "" {
		summary += "\nThe cluster has no stack_dump_program, so the program's own stacks are missing."
	}
	return &api.StacksReply{Text: stacks.Format(summary)}, nil
}

// begin admits a collection, and returns the function that ends it.
func (c *stackCollector) begin(id job.ID, caller uint32, now job.Time) (done func(), err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.lastTime, func(_ job.ID, at job.Time) bool { return now-at >= stacksInterval })
	if at, isRecent := c.lastTime[id]; isRecent {
		wait := (at + stacksInterval - now + 999) / 1000
		return nil, &api.Error{Kind: api.ErrState, Text: "the stacks of this job have just been collected", Hint: fmt.Sprintf("try again in %d seconds", wait)}
	}
	if len(c.callers) >= maxStackCollections || slices.Contains(c.callers, caller) {
		return nil, &api.Error{Kind: api.ErrBusy, Text: "the stacks of other jobs are being collected", Hint: "retry in a few seconds"}
	}
	if c.lastTime == nil {
		c.lastTime = map[job.ID]job.Time{}
	}
	c.lastTime[id] = now
	c.callers = append(c.callers, caller)
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.callers = slices.DeleteFunc(c.callers, func(uid uint32) bool { return uid == caller })
	}, nil
}
