package readmodel

import (
	"muster/api"
	"muster/ctld/service"
	"muster/gres"
	"muster/job"
	"muster/partition"
	"muster/slurm/format"
	"muster/state"
)

// maxMissedHeartbeats is the number of heartbeat intervals after which a node's load is out of date.
const maxMissedHeartbeats = 3

// Loads combines the allocations in a snapshot with the loads that the nodes have reported.
type Loads struct {
	core  service.Core
	snap  *state.Snapshot
	since job.Time // loads received earlier are out of date
}

// NewLoads returns the loads of the nodes and jobs in snap. Only the leader knows them.
func NewLoads(core service.Core, snap *state.Snapshot) *Loads {
	v := &Loads{core: core, snap: snap}
	if c := snap.Cluster(); c != nil {
		v.since = core.Now() - maxMissedHeartbeats*job.Time(c.Timers.HeartbeatInterval)
	}
	return v
}

// SumGPUs returns the allocation and current use of all GPUs in the cluster. Only the leader knows
// their use.
func SumGPUs(core service.Core, snap *state.Snapshot) api.GPUTotals {
	v := NewLoads(core, snap)
	var sum api.GPUTotals
	for n := range snap.Nodes() {
		row := v.Node(n)
		sum.Add(&row.GPUs)
	}
	return sum
}

// nodeLoad returns a node's load, or nil if it has reported none recently.
func (v *Loads) nodeLoad(name string) *api.NodeLoad {
	live, _ := v.core.Live(name)
	if live.UsageAt < v.since {
		return nil
	}
	return live.Usage
}

// CountAccelerators returns the number of a node's GPUs and other accelerators.
func CountAccelerators(n *partition.Node) uint64 {
	var count uint64
	for i := range n.GRES.Devices {
		if gres.IsAccelerator(n.GRES.Devices[i].Name) {
			count++
		}
	}
	return count
}

// Node returns a node's current use.
func (v *Loads) Node(n *partition.Node) api.TopNode {
	size := n.Size()
	row := api.TopNode{Name: n.Name, CPUs: size.CPUs, MemoryMB: size.MemoryMB, Off: n.IsOff()}
	row.GPUs.Total = CountAccelerators(n)
	if use := v.snap.NodeUse(n.ID); use != nil {
		row.Jobs = use.Jobs
		row.AllocatedCPUs = use.CPUs
		for _, g := range use.GRES {
			if gres.IsAccelerator(g.Name) {
				row.GPUs.Allocated += g.Count
			}
		}
	}
	load := v.nodeLoad(n.Name)
	if load == nil {
		return row
	}
	row.Reporting = true
	row.GPUs.Load = load.GPUs
	var jobs api.JobLoad
	for i := range load.Jobs {
		if j := v.snap.Job(load.Jobs[i].Job); j != nil && j.State.IsActive() { // it may have ended since the heartbeat
			jobs.Add(&load.Jobs[i])
		}
	}
	row.CPUHundredths = jobs.CPUHundredths
	row.RSSKB = jobs.RSSKB
	row.GPUs.AllocatedLoad = jobs.GPUs
	row.GPUs.Load.Idle = jobs.GPUs.Idle
	return row
}

// Job returns the current use of an active job.
func (v *Loads) Job(j *job.Job) api.TopJob {
	alloc := j.Listed()
	id := api.JobRecord{
		ID:    j.ID,
		Array: api.JobArray{JobID: j.Array.JobID, Task: j.Array.Task},
		Het:   api.JobHet{Leader: j.Het.Leader, Offset: j.Het.Offset},
	}
	row := api.TopJob{
		ID:       string(format.AppendJobID(nil, &id)),
		Name:     j.Request.Name,
		User:     j.User(),
		Nodes:    uint32(len(alloc.Nodes)),
		CPUs:     alloc.CPUs,
		MemoryMB: alloc.MemoryMB,
		GPUs:     alloc.GPUs(),
		Load:     api.JobLoad{Job: j.ID, Attempt: j.Attempt.Number},
	}
	for i := range alloc.Nodes {
		load := v.nodeLoad(alloc.Nodes[i].Name)
		if load == nil {
			continue
		}
		if jobLoad := load.Find(j.ID, j.Attempt.Number); jobLoad != nil {
			row.ReportingNodes++
			row.Load.Add(jobLoad)
		}
	}
	return row
}

// IdleGPUs returns the number of GPUs that a job holds but has not used for job.GPUIdleTime, and for how many seconds
// all of them have been idle. That is 0 if a node is too old to tell.
func (v *Loads) IdleGPUs(j *job.Job) (count, seconds uint32) {
	if !j.State.IsActive() || j.Alloc.GPUs() == 0 {
		return 0, 0
	}
	load := v.Job(j).Load
	return load.GPUs.Idle, load.IdleSeconds.AtLeast(0).ShortestSeconds
}

// AwaitsNodes reports whether a node with jobs has yet to send its first heartbeat to this leader. Until then, a sum over the nodes
// would be too low. A node that never does so is soon marked as not responding, which ends the wait.
func (v *Loads) AwaitsNodes() bool {
	for n := range v.snap.Nodes() {
		if use := v.snap.NodeUse(n.ID); use == nil || use.Jobs == 0 || !n.IsResponsive() {
			continue
		}
		if live, _ := v.core.Live(n.Name); live.UsageAt == 0 {
			return true
		}
	}
	return false
}

// IdleTimes returns the idle times of the GPUs of all jobs that are expected to use them.
func (v *Loads) IdleTimes() job.IdleTimes {
	var times job.IdleTimes
	isExpected := map[job.ID]bool{} // finding out takes a look at all of a job's nodes
	for n := range v.snap.Nodes() {
		load := v.nodeLoad(n.Name)
		if load == nil {
			continue
		}
		for i := range load.Jobs {
			l := &load.Jobs[i]
			if len(l.IdleSeconds) == 0 {
				continue
			}
			j := v.snap.Job(l.Job)
			if j == nil || j.Attempt.Number != l.Attempt {
				continue
			}
			if _, isKnown := isExpected[j.ID]; !isKnown {
				isExpected[j.ID] = j.IsExpectedToUseGPUs()
			}
			if isExpected[j.ID] {
				times = append(times, l.IdleSeconds...)
			}
		}
	}
	return times
}

// GPUUsage returns the GPU summary of an attempt that holds nodes: the part that is already in its record, and
// the part that its nodes have measured so far. The summary is nil if there is neither. isComplete is false
// if a node with GPUs of the attempt has sent no recent heartbeat.
func (v *Loads) GPUUsage(j *job.Job) (usage *job.GPUUsage, isComplete bool) {
	usage = j.Alloc.GPUUsage
	isComplete = true
	for i := range j.Alloc.Nodes {
		share := &j.Alloc.Nodes[i]
		isInRecord := !share.HoldsResources() || share.HasParkedData()
		if isInRecord || share.GPUs() == 0 {
			continue
		}
		load := v.nodeLoad(share.Name)
		if load == nil {
			isComplete = false
		} else if jobLoad := load.Find(j.ID, j.Attempt.Number); jobLoad != nil {
			usage = usage.Plus(jobLoad.GPUUsage)
		}
	}
	return usage, isComplete
}
