package noded

import (
	"context"
	"path/filepath"
	"time"

	"muster/api"
	"muster/api/pb"
	"muster/internal/wire"
	"muster/job"
	"muster/noded/jobusage"
	"muster/noded/shepherd"
	"muster/noded/telemetry"
)

// gpuUsageFile, in the spool directory, holds the GPU usage of the running jobs.
const gpuUsageFile = "gpu-usage"

// minGPUUsageInterval bounds the work that a GPU monitor can cause by sampling too often.
const minGPUUsageInterval = 500 * time.Millisecond

// openUsageRecorder restores the usage that the previous noded process recorded.
func (n *Node) openUsageRecorder() {
	n.usage = jobusage.NewRecorder(filepath.Join(n.spoolDir(), gpuUsageFile), n.log)
}

// recordGPUUsage attributes each GPU sample to the running jobs until ctx is canceled.
func (n *Node) recordGPUUsage(ctx context.Context) {
	defer n.usage.Save()
	published := make(chan struct{}, 1)
	n.sampler.OnSnapshot(func(*telemetry.Snapshot) {
		select {
		case published <- struct{}{}:
		default: // the latest snapshot will be read
		}
	})
	var recorded time.Time
	for {
		select {
		case <-published:
		case <-ctx.Done():
			return
		}
		snapshot := n.sampler.Latest()
		if snapshot.GPUsAt.IsZero() || snapshot.GPUsAt.Sub(recorded) < minGPUUsageInterval {
			continue
		}
		recorded = snapshot.GPUsAt
		collected := make(chan []jobusage.Job, 1)
		n.post(ctx, func() {
			defer close(collected)
			collected <- n.jobsWithDevices()
		})
		select {
		case jobs, ok := <-collected:
			if ok {
				n.guard("GPU usage sample", func() { n.usage.RecordGPUs(snapshot, jobs) })
			}
		case <-ctx.Done():
			return
		}
	}
}

// jobsWithDevices describes the attempts that hold devices. It runs on the event loop.
func (n *Node) jobsWithDevices() []jobusage.Job {
	var jobs []jobusage.Job
	for _, a := range n.attempts {
		if !a.holdsDevices() {
			continue
		}
		jobs = append(jobs, jobusage.Job{
			Key:             a.key,
			Devices:         a.launch.GetResources().GetDevices(),
			Running:         a.isActive() && !a.suspended,
			Since:           a.activeSince,
			Script:          a.pid,
			Tasks:           n.steps.TasksWithDevices(a.key),
			HasUnknownTasks: n.steps.HasOrphans(a.key),
		})
	}
	return jobs
}

// encodeLoad returns the load for a heartbeat. It runs on the event loop.
func (n *Node) encodeLoad() []byte {
	return wire.Encode(nil, n.usage.Load(n.sampler.Latest(), n.jobsWithDevices()))
}

// encodeGPUReadings returns the latest sample of each GPU. It runs on the event loop.
func (n *Node) encodeGPUReadings() []byte {
	return wire.Encode(nil, &api.GPUReadings{GPUs: n.usage.Readings(n.sampler.Latest(), n.jobsWithDevices())})
}

// encodeScriptGPUUsage returns the GPU peaks of an attempt's batch script.
func (n *Node) encodeScriptGPUUsage(a *attempt) []byte {
	peak, _ := n.taskGPUUsage(a.key, a.launch.GetResources().GetDevices())
	return wire.Encode(nil, &peak)
}

// taskGPUUsage implements steps.Config.GPUUsage.
func (n *Node) taskGPUUsage(task shepherd.Key, devices []*pb.AllocatedGres) (peak, current job.TaskGPUUsage) {
	return n.usage.TaskUsage(n.sampler.Latest(), task, devices)
}

// encodeGPUSummary returns the summary of an attempt's GPUs, or nil if none was measured.
func (n *Node) encodeGPUSummary(a *attempt) []byte {
	summary := n.usage.Summary(a.key)
	if summary == nil {
		return nil
	}
	return wire.Encode(nil, summary)
}

// usageHistory returns an attempt's usage over time, or nil if it is not on the node. It runs on the
// event loop.
func (n *Node) usageHistory(key shepherd.Key) *pb.UsageHistory {
	a := n.attempts[key]
	if a == nil {
		return nil
	}
	return n.usage.History(key, n.sampler.Latest(), a.launch.GetResources().GetDevices(), time.Now())
}
