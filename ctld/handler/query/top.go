package query

import (
	"context"
	"slices"

	"muster/api"
	"muster/ctld/nodes/nodecmd"
	"muster/ctld/read/readmodel"
	"muster/ctld/service"
	"muster/internal/setof"
	"muster/job"
)

// topChunkRows is the number of rows in one chunk of a TopReply.
const topChunkRows = 1000

// reportTop serves muster top. A job is visible only if both its record and its usage are. A caller
// from whom nodes are hidden still sees the GPUs of the visible jobs.
func reportTop(ctx context.Context, core service.Core, r *service.Request, q *api.TopQuery, send func(*api.TopReply) error) error {
	snap := core.Snapshot()
	r.Index = snap.Index()
	nodesHidden := r.IsPrivate(snap, "nodes")
	for _, name := range q.Nodes {
		if !nodesHidden && snap.NodeByName(name) == nil {
			return api.Errorf(api.ErrNotFound, "node %s does not exist in this cluster", name)
		}
	}
	v := readmodel.NewLoads(core, snap)
	f := readmodel.NewFilter(&api.JobQuery{Jobs: q.Jobs, Users: q.Users, Nodes: q.Nodes}, r.Visibility(snap, "jobs"))
	usage := r.Visibility(snap, "usage")
	var jobRows []api.TopJob
	jobs := map[job.ID]bool{}
	jobNodes := map[job.NodeID]bool{}
	for j := range snap.AllocatedJobs() {
		if !j.State.IsActive() || !usage.CanSeeJob(j) || !f.Match(j) || !f.IsReferenced(j, true) {
			continue
		}
		jobs[j.ID] = true
		jobRows = append(jobRows, v.Job(j))
		for i := range j.Alloc.Nodes {
			jobNodes[j.Alloc.Nodes[i].Node] = true
		}
	}
	onlyJobs := nodesHidden || len(q.Jobs) > 0 || len(q.Users) > 0
	names := setof.List(q.Nodes)
	var nodeRows []api.TopNode
	var gpuNodes []string
	gpus := readmodel.NewGPUs(snap, core)
	for n := range snap.Nodes() {
		if !setof.EmptyOrContains(names, n.Name) || onlyJobs && !jobNodes[n.ID] {
			continue
		}
		if !nodesHidden {
			row := v.Node(n)
			row.GPUTypes = readmodel.CountByType(gpus.States(n))
			row.OutsideUses = readmodel.OutsideUses(snap, r, n, nil)
			nodeRows = append(nodeRows, row)
		}
		if readmodel.CountAccelerators(n) > 0 {
			gpuNodes = append(gpuNodes, n.Name)
		}
	}
	head := &api.TopReply{Now: core.Now(), Cluster: snap.Cluster().Name, GPUNodes: uint32(len(gpuNodes)), NodesHidden: nodesHidden}
	var readings []api.GPUReading
	if len(gpuNodes) > 0 && head.GPUNodes <= min(q.MaxReadingNodes, api.MaxReadingNodes) {
		for i, reply := range nodecmd.ReadGPUs().SendAll(ctx, core, gpuNodes) {
			gpus.Annotate(r, snap.NodeByName(gpuNodes[i]), reply.Result)
			readings = append(readings, reply.Result...)
			if reply.Err != nil {
				head.Unreachable = append(head.Unreachable, gpuNodes[i])
			}
		}
		readings = restrictReadings(readings, jobs, onlyJobs)
	}
	return sendTop(send, head, nodeRows, jobRows, readings)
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

func sendTop(send func(*api.TopReply) error, head *api.TopReply, nodes []api.TopNode, jobs []api.TopJob, gpus []api.GPUReading) error {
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
		if err := send(chunk); err != nil {
			return err
		}
	}
	return nil
}
