package noded

import (
	"context"
	"slices"
	"time"

	"muster/api/pb"
	"muster/gres"
	"muster/job"
	"muster/noded/telemetry"
)

const (
	// gpuCheckTimeout bounds the wait for a GPU sample after a job has failed.
	gpuCheckTimeout = 2 * time.Second
	// gpuSampleLatency is the time allowed for a monitor to read the GPUs and deliver the sample. A
	// sample that arrives sooner after a failure may have been taken before it.
	gpuSampleLatency = 250 * time.Millisecond
	// findingsTimeout bounds the wait for the leader to acknowledge the findings after a step has failed.
	findingsTimeout = 2 * time.Second
)

// runAfterGPUCheck runs f on the event loop. If the attempt has failed while holding GPUs, the health
// checks first get to evaluate a sample taken after the failure. Their findings then reach the leader
// ahead of the attempt's reports; see handleReportDurable.
func (n *Node) runAfterGPUCheck(ctx context.Context, a *attempt, o *outcome, f func()) {
	failedAt, failed := n.failureTime(a, o)
	if !failed || !n.holdsGPUs(a) {
		f()
		return
	}
	n.runBackground(ctx, a, func() {
		timeoutCtx, cancel := context.WithTimeout(ctx, gpuCheckTimeout)
		defer cancel()
		n.sampler.AwaitGPUSample(timeoutCtx, failedAt.Add(gpuSampleLatency))
		if ctx.Err() == nil {
			n.postFor(ctx, a, f)
		}
	})
}

// reportFindings blocks until the leader has committed the node's findings. With holdsGPUs, they cover
// a GPU sample taken after failedAt.
func (n *Node) reportFindings(ctx context.Context, failedAt time.Time, holdsGPUs bool) {
	if holdsGPUs {
		sampleCtx, cancel := context.WithTimeout(ctx, gpuCheckTimeout)
		defer cancel()
		n.sampler.AwaitGPUSample(sampleCtx, failedAt.Add(gpuSampleLatency))
	}
	if unsent := n.reporter.TakeUnsent(); unsent != nil {
		n.sendHealth(unsent)
	}
	flushCtx, cancel := context.WithTimeout(ctx, findingsTimeout)
	defer cancel()
	if err := n.reporter.Flush(flushCtx); err != nil {
		n.log.Warn("health findings were not acknowledged in time to diagnose a failed step", "err", err)
	}
}

// failureTime returns the local time at which a finishing attempt's program failed, on this node or
// another. failed is false if it succeeded, never ran, or was terminated for another reason.
func (n *Node) failureTime(a *attempt, o *outcome) (at time.Time, failed bool) {
	switch {
	case o.failed || o.nodeFault || a.tracker == nil:
		return time.Time{}, false
	case a.ending != nil:
		age := n.leaderNow().Sub(time.UnixMilli(a.ending.AtMs))
		return time.Now().Add(-age), a.ending.Reason == job.Failed.String()
	default:
		return time.Now().Add(a.clock.until(o.endMS)), o.code != 0 || o.signal != 0
	}
}

// holdsGPUs reports whether an attempt holds a GPU of this node, or a slice or shard of one.
func (n *Node) holdsGPUs(a *attempt) bool {
	devices := a.launch.GetResources().GetDevices()
	hasShards := slices.ContainsFunc(devices, func(g *pb.AllocatedGres) bool { return g.Name == gres.Shard })
	return hasShards || len(telemetry.Assign(job.ID(a.key.Job), devices, n.physicalGPUs())) > 0
}
