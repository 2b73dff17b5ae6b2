package query

import (
	"context"
	"slices"

	"muster/api"
	"muster/api/slurm/format"
	"muster/ctld/service"
	"muster/gres"
	"muster/job"
	"muster/partition"
	"muster/state"
)

// maxMissedHeartbeats is the number of heartbeat intervals after which a node's load is out of date.
const maxMissedHeartbeats = 3

// loadView combines the allocations in a snapshot with the loads that the nodes have reported.
type loadView struct {
	core  service.Core
	snap  *state.Snapshot
	since job.Time // loads received earlier are out of date
}

func newLoadView(core service.Core, snap *state.Snapshot) *loadView {
	v := &loadView{core: core, snap: snap}
	if c := snap.Cluster(); c != nil {
		v.since = core.Now() - maxMissedHeartbeats*job.Time(c.Timers.HeartbeatInterval)
	}
	return v
}

// SumGPUs returns the allocation and current use of all GPUs in the cluster. Only the leader knows
// their use.
func SumGPUs(core service.Core, snap *state.Snapshot) api.GPUTotals {
	v := newLoadView(core, snap)
	var sum api.GPUTotals
	for n := range snap.Nodes() {
		row := v.nodeRow(n)
		sum.Add(&row.GPUs)
	}
	return sum
}

// nodeLoad returns a node's load, or nil if it has reported none recently.
func (v *loadView) nodeLoad(name string) *api.NodeLoad {
	live, _ := v.core.Live(name)
	if live.UsageAt < v.since {
		return nil
	}
	return live.Usage
}

// countAccelerators returns the number of a node's GPUs and other accelerators.
func countAccelerators(n *partition.Node) uint64 {
	var count uint64
	for i := range n.GRES.Devices {
		if gres.IsAccelerator(n.GRES.Devices[i].Name) {
			count++
		}
	}
	return count
}

func (v *loadView) nodeRow(n *partition.Node) api.TopNode {
	size := n.Size()
	row := api.TopNode{Name: n.Name, CPUs: size.CPUs, MemoryMB: size.MemoryMB, Off: n.IsOff()}
	row.GPUs.Total = countAccelerators(n)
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

func (v *loadView) jobRow(j *job.Job) api.TopJob {
	alloc := withoutLeavingNodes(j.Alloc)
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
		Load:     api.JobLoad{Job: j.ID, Attempt: j.Attempt},
	}
	for i := range alloc.Nodes {
		load := v.nodeLoad(alloc.Nodes[i].Name)
		if load == nil {
			continue
		}
		if jobLoad := load.Find(j.ID, j.Attempt); jobLoad != nil {
			row.ReportingNodes++
			row.Load.Add(jobLoad)
		}
	}
	return row
}

// topChunkRows is the number of rows in one chunk of a TopReply.
const topChunkRows = 1000

// reportTop serves muster top. A job is visible only if both its record and its usage are. A caller
// from whom nodes are hidden still sees the GPUs of the visible jobs.
func reportTop(ctx context.Context, core service.Core, r *service.Request) error {
	var q api.TopQuery
	if err := r.Decode(&q); err != nil {
		return err
	}
	snap := core.Snapshot()
	r.Index = snap.Index()
	nodesHidden := r.IsPrivate(snap, "nodes")
	for _, name := range q.Nodes {
		if !nodesHidden && snap.NodeByName(name) == nil {
			return api.Errorf(api.ErrNotFound, "node %s does not exist in this cluster", name)
		}
	}
	v := newLoadView(core, snap)
	f := newFilter(&api.JobQuery{Jobs: q.Jobs, Users: q.Users, Nodes: q.Nodes}, r.Visibility(snap, "jobs"))
	usage := r.Visibility(snap, "usage")
	var jobRows []api.TopJob
	jobs := map[job.ID]bool{}
	jobNodes := map[job.NodeID]bool{}
	for j := range snap.AllocatedJobs() {
		if !j.State.IsActive() || !usage.CanSeeJob(j) || !f.match(j) || !f.isReferenced(j, true) {
			continue
		}
		jobs[j.ID] = true
		jobRows = append(jobRows, v.jobRow(j))
		for i := range j.Alloc.Nodes {
			jobNodes[j.Alloc.Nodes[i].Node] = true
		}
	}
	onlyJobs := nodesHidden || len(q.Jobs) > 0 || len(q.Users) > 0
	var nodeRows []api.TopNode
	var gpuNodes []string
	for n := range snap.Nodes() {
		if !emptyOrContains(f.nodes, n.Name) || onlyJobs && !jobNodes[n.ID] {
			continue
		}
		if !nodesHidden {
			nodeRows = append(nodeRows, v.nodeRow(n))
		}
		if countAccelerators(n) > 0 {
			gpuNodes = append(gpuNodes, n.Name)
		}
	}
	head := &api.TopReply{Now: core.Now(), Cluster: snap.Cluster().Name, GPUNodes: uint32(len(gpuNodes)), NodesHidden: nodesHidden}
	var readings []api.GPUReading
	if len(gpuNodes) > 0 && head.GPUNodes <= min(q.MaxReadingNodes, api.MaxReadingNodes) {
		readings, head.Unreachable = core.GPUReadings(ctx, gpuNodes)
		readings = restrictReadings(readings, jobs, onlyJobs)
	}
	return sendTop(r, head, nodeRows, jobRows, readings)
}

// restrictReadings removes all but the given jobs from the readings. With onlyJobs, it also removes
// the GPUs that none of these jobs holds.
func restrictReadings(readings []api.GPUReading, jobs map[job.ID]bool, onlyJobs bool) []api.GPUReading {
	var kept []api.GPUReading
	for _, g := range readings {
		g.Jobs = slices.DeleteFunc(g.Jobs, func(id job.ID) bool { return !jobs[id] })
		if len(g.Jobs) == 0 {
			g.UnusedSeconds = 0
		}
		if len(g.Jobs) > 0 || !onlyJobs {
			kept = append(kept, g)
		}
	}
	return kept
}

func sendTop(r *service.Request, head *api.TopReply, nodes []api.TopNode, jobs []api.TopJob, gpus []api.GPUReading) error {
	chunks := []*api.TopReply{head}
	for rows := range slices.Chunk(nodes, topChunkRows) {
		chunks = append(chunks, &api.TopReply{Nodes: rows})
	}
	for rows := range slices.Chunk(jobs, topChunkRows) {
		chunks = append(chunks, &api.TopReply{Jobs: rows})
	}
	for rows := range slices.Chunk(gpus, topChunkRows) {
		chunks = append(chunks, &api.TopReply{GPUs: rows})
	}
	for _, chunk := range chunks {
		if err := r.Reply(chunk); err != nil {
			return err
		}
	}
	return nil
}
