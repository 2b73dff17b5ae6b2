package views

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"muster/api"
	"muster/api/convert"
	v1 "muster/api/v1"
	"muster/api/viewrpc"
	"muster/ctld/handler/events"
	"muster/ctld/nodes/nodecmd"
	"muster/ctld/read/readmodel"
	"muster/ctld/service"
	"muster/event"
	"muster/gres"
	"muster/health"
	"muster/internal/hostlist"
	"muster/job"
	"muster/partition"
	"muster/slurm/format"
	"muster/state"
)

// Bounds on the lists of a v1.Node.
const (
	maxNodeJobs    = 100
	maxNodeChanges = 50
)

func describeNode(ctx context.Context, core service.Core, r *service.Request, q *viewrpc.NodeQuery) (*v1.Node, error) {
	snap := core.Snapshot()
	if r.IsPrivate(snap, "nodes") {
		return nil, errNodesHidden()
	}
	n := snap.NodeByName(q.Name)
	if n == nil {
		return nil, api.Errorf(api.ErrNotFound, "Node %.64q does not exist in this cluster", q.Name)
	}
	drift, err := driftOfNode(readmodel.SharedDrift(core, snap), n.Name)
	if err != nil {
		return nil, err
	}
	hidePartitions := r.IsPrivate(snap, "partitions")
	records, loads := readmodel.NewNodes(core, snap), readmodel.NewLoads(core, snap)
	record := records.Record(n)
	load := loads.Node(n)
	nodeHealth := records.Health(n, r.IsPrivate(snap, "jobs"))
	d := &v1.Node{
		NodeSummary:     *summarizeNode(records, loads, n, hidePartitions),
		ReasonBy:        record.ReasonBy,
		ReasonAutomatic: record.ReasonBy == partition.ControllerUser,
		ReasonTime:      convert.Time(record.ReasonAt),
		Actions:         []string{},
		System:          describeSystem(n, &record),
		Usage:           convert.TelemetryNode(&load),
		AllocatedMemory: convert.MiB(record.Used.MemoryMB),
		Topology:        buildTopology(n),
		Network:         []string{},
		Health:          convert.HealthNode(&nodeHealth, core.Now()),
		Drift:           convert.HealthDrift(drift),
		Jobs:            []v1.JobSummary{},
		History:         []v1.NodeChange{},
		HistoryHidden:   r.HidesNodeHistory(snap),
	}
	d.Group = newNodeGrouper(snap, hidePartitions).groupOf(&d.NodeSummary)
	gpus := readmodel.NewGPUs(snap, core)
	d.GPUStates = gpuStates(gpus, n)
	d.Usage.GPUTypes = convert.GPUCounts(readmodel.CountByType(gpus.States(n)))
	kept := keptGPUs{}
	kept.add(gpus.States(n))
	d.KeptGPUs = kept.describe(snap, r)
	if r.IsOperator(snap) {
		d.Actions = nodeActions(n)
	}
	if !r.HidesReservation(snap, record.Reservation) {
		d.Reservation = record.Reservation
	}
	if !hidePartitions {
		d.SparePool = n.SparePool
		d.Network = networkPath(snap.TopologyOfNode(n), n.Name)
	}

	visibility := r.Visibility(snap, "jobs")
	summarizer := newJobSummarizer(core, r, snap)
	for j := range snap.JobsOnNode(n.ID) {
		if !visibility.CanSeeJob(j) {
			d.HiddenJobCount++
		} else if len(d.Jobs) < maxNodeJobs {
			d.Jobs = append(d.Jobs, summarizer.summarize(j))
		}
	}

	var readings []api.GPUReading
	if load.Reporting && load.GPUs.Total > 0 { // a silent node would only delay the response
		readings, _ = nodecmd.ReadGPUs().Send(ctx, core, n.Name)
	}
	if len(readings) == 0 {
		readings = readingsFromState(snap, n)
	}
	gpus.Annotate(r, n, readings)
	d.Devices = []v1.NodeDevice{}
	for i := range readings {
		d.Devices = append(d.Devices, describeDevice(n, &readings[i]))
	}
	redactDevices(snap, r, d.Devices)

	if d.HistoryHidden {
		return d, nil
	}
	d.History, err = nodeHistory(ctx, core, r, n.Name)
	return d, err
}

// driftOfNode returns the differences that concern one node.
func driftOfNode(all []api.Drift, name string) ([]api.Drift, error) {
	var own []api.Drift
	for _, d := range all {
		names, err := hostlist.Expand(d.Nodes)
		if err != nil {
			return nil, err
		}
		if slices.Contains(names, name) {
			own = append(own, d)
		}
	}
	return own, nil
}

func describeSystem(n *partition.Node, record *api.NodeRecord) v1.NodeSystem {
	size := n.Size()
	system := v1.NodeSystem{
		Sockets:        int(size.Sockets),
		CoresPerSocket: int(size.CoresPerSocket),
		ThreadsPerCore: int(size.ThreadsPerCore),
		Features:       append([]string{}, n.ActiveFeatures()...),
		Address:        record.Address,
		OS:             n.OS,
		Arch:           n.Arch,
		Version:        n.Version,
		BootTime:       convert.Time(n.BootTime),
		Comment:        n.Comment,
	}
	if len(record.GRES) > 0 {
		system.GRES = format.NodeGRES(record)
	}
	return system
}

// nodeActions returns the actions that would change a node. It ignores the node's health, because a
// resume does not clear conditions and a drain outlasts them.
func nodeActions(n *partition.Node) []string {
	actions := []string{}
	if n.State == partition.NodeFuture {
		return actions
	}
	if n.Flags&partition.NodeDrain == 0 {
		actions = append(actions, "drain")
	}
	if n.IsDisabled() {
		actions = append(actions, "resume")
	}
	return actions
}

// networkPath returns v1.Node.Network.
func networkPath(topology *partition.Topology, node string) []string {
	if topology != nil {
		for _, leaf := range topology.Leaves {
			if slices.Contains(leaf.Nodes, node) {
				path := append([]string{leaf.Name}, leaf.Ancestors...)
				slices.Reverse(path)
				return path
			}
		}
	}
	return []string{}
}

// readingsFromState returns a reading without measurements for each allocatable GPU.
func readingsFromState(snap *state.Snapshot, n *partition.Node) (readings []api.GPUReading) {
	for _, d := range n.GRES.Devices {
		if !gres.IsAccelerator(d.Name) {
			continue
		}
		reading := api.GPUReading{Node: n.Name, Name: deviceName(d.Name, d.Index), Model: d.Type, GRES: d.Name, Indexes: []uint32{uint32(d.Index)}}
		isDevice := func(g job.GRESShare) bool { return g.Name == d.Name && g.Index.Has(d.Index) }
		for j := range snap.JobsOnNode(n.ID) {
			if slices.ContainsFunc(j.Alloc.Nodes[j.Alloc.ShareIndex(n.ID)].GRES, isDevice) {
				reading.Jobs = append(reading.Jobs, j.ID)
			}
		}
		readings = append(readings, reading)
	}
	return readings
}

func describeDevice(n *partition.Node, reading *api.GPUReading) v1.NodeDevice {
	isAffected := func(f *health.Finding) bool {
		if len(f.Indexes) == 0 || len(reading.Indexes) == 0 {
			return f.Device == reading.Name
		}
		return f.GRES == reading.GRES && slices.Contains(f.Indexes, reading.Indexes[0])
	}
	device := v1.NodeDevice{Reading: convert.TelemetryGPU(reading), Allocated: len(reading.Jobs) > 0}
	if n.Health == nil {
		return device
	}
	var own health.Status
	for _, c := range n.Health.Conditions {
		if isAffected(&c.Finding) {
			own.Conditions = append(own.Conditions, c)
		}
	}
	if worst := own.Worst(); worst != nil {
		device.Blocked = worst.Blocks()
		device.Condition = worst.Finding.Summary
	}
	return device
}

// redactDevices removes the jobs whose record or usage is hidden from the caller, as muster top does.
func redactDevices(snap *state.Snapshot, r *service.Request, devices []v1.NodeDevice) {
	jobs := r.Visibility(snap, "jobs")
	usage := r.Visibility(snap, "usage")
	for i := range devices {
		reading := &devices[i].Reading
		reading.JobIDs = slices.DeleteFunc(reading.JobIDs, func(id uint32) bool {
			return jobs.Job(snap, job.ID(id)) == nil || usage.Job(snap, job.ID(id)) == nil
		})
		if len(reading.JobIDs) == 0 {
			reading.Unused = 0
			reading.Idle = false
		}
	}
}

// nodeHistory returns v1.Node.History from the retained events.
func nodeHistory(ctx context.Context, core service.Core, r *service.Request, node string) ([]v1.NodeChange, error) {
	types := []string{string(event.Nodes), string(event.Health), string(event.JobInterrupted)}
	q := &api.EventQuery{Filter: event.Filter{Types: types, Nodes: node}}
	changes := []v1.NodeChange{}
	for {
		page, err := events.Read(ctx, core, r, q)
		if err != nil {
			return nil, err
		}
		for i := range page.Events {
			e := &page.Events[i]
			isOtherNodesFault := e.Job != nil && e.Job.FailedNode != node
			if e.Type != event.Dropped && !isOtherNodesFault {
				changes = append(changes, newNodeChange(e))
			}
		}
		changes = changes[max(0, len(changes)-maxNodeChanges):]
		if !page.More {
			slices.Reverse(changes)
			return changes, nil
		}
		q.After = page.Next
	}
}

func newNodeChange(e *event.Event) v1.NodeChange {
	change := v1.NodeChange{Cursor: e.Cursor, Time: convert.Time(e.At), Type: string(e.Type)}
	switch {
	case e.Job != nil:
		change.Job = strconv.FormatUint(uint64(e.Job.ID), 10)
	case e.Health != nil:
		var parts []string
		if c := e.Health.Condition; c != nil {
			parts = append(parts, c.Finding.String())
		}
		if e.Health.Detail != "" {
			parts = append(parts, e.Health.Detail)
		}
		change.Detail = strings.Join(parts, "; ")
		change.User = e.Health.User
	case e.Type == event.NodeDown || e.Type == event.NodeDrained || e.Type == event.NodeInvalid:
		// The other events carry the reason of an earlier change.
		change.Detail = e.Node.Reason
		change.User = humanAuthor(e.Node.User)
	}
	return change
}

// humanAuthor returns the author of a node's reason, or "" for the name that the controller uses for Slurm's sake.
func humanAuthor(user string) string {
	if user == partition.ControllerUser {
		return ""
	}
	return user
}
