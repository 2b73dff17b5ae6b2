package dispatch

import (
	"muster/api/pb"
	"muster/internal/wire"
	"muster/job"
	"muster/partition"
	"muster/partition/placement"
	"muster/state"
)

// inlineBytes: smaller scripts and environments go with the launch; what is
// larger, or what the node was sent lately, it has or fetches by its hash.
const inlineBytes = 64 << 10

// sentBlobs remembers the last blobs that went to a node. Nodes keep at least
// as many.
type sentBlobs struct {
	last [32]job.Hash
	next int
}

// fresh tells whether a blob must be sent, and remembers it.
func (b *sentBlobs) fresh(h job.Hash) bool {
	for _, x := range b.last {
		if x == h {
			return false
		}
	}
	b.last[b.next] = h
	b.next = (b.next + 1) % len(b.last)
	return true
}

// inline is the content of a blob, or nil if the node does not need it now.
func (s *Session) inline(h job.Hash) []byte {
	if h == (job.Hash{}) || !s.sent.fresh(h) {
		return nil
	}
	data, err := s.d.cfg.Core.LocalBlob(h)
	if err != nil || len(data) > inlineBytes {
		return nil
	}
	return data
}

// launch is all that node n needs to run its share (number i) of a job.
func (s *Session) launch(snap *state.Snapshot, n *partition.Node, j *job.Job, i int) *pb.Launch {
	share := &j.Alloc.Nodes[i]
	l := &pb.Launch{
		Attempt: attemptOf(j), BootId: n.BootID, JournalId: n.Journal,
		Batch: runsScript(j, n.ID), NodeIndex: uint32(i),
		Uid: j.Owner.UID, Gid: j.Owner.GID, User: j.Owner.User, Group: j.Owner.Group, Groups: j.Owner.Groups,
		Part: part(n, share), EndMs: s.endMS(snap, j), StartMs: int64(j.Times.Start), LeaseS: j.Alloc.Lease,
	}
	if sig := j.Request.Signal; sig.Number != 0 {
		l.Signal = &pb.SignalBefore{Number: uint32(sig.Number), BeforeS: uint32(sig.Before), Shell: sig.Shell}
	}
	if p := snap.Cluster().Programs; p.Prolog+p.Epilog+p.TaskProlog+p.TaskEpilog != "" {
		l.Programs = &pb.Programs{Prolog: p.Prolog, Epilog: p.Epilog, TimeS: p.Time, TaskProlog: p.TaskProlog, TaskEpilog: p.TaskEpilog}
	}
	if g := &j.Request.Stage; n.Scratch != "" || g.Any() {
		c := snap.Cluster().Scratch
		l.Scratch = &pb.Scratch{Base: n.Scratch, Private: c.Private}
		if g.Any() {
			l.Scratch.Staging = &pb.Staging{Program: c.Copy, TimeS: c.CopyTime, In: g.In, Begun: j.Flags&job.Configuring == 0}
			for _, o := range g.Out {
				l.Scratch.Staging.Out = append(l.Scratch.Staging.Out, &pb.Copy{From: o.From, To: o.To})
			}
		}
	}
	if whole := s.d.describe(snap, j); l.Batch {
		whole.addFull(l)
	} else {
		whole.addBrief(l)
	}
	if l.Batch {
		b := &j.Request.Batch
		l.Script = &pb.Batch{Script: bytesOf(b.Script), Environment: bytesOf(b.Environment),
			ScriptData: s.inline(b.Script), EnvironmentData: s.inline(b.Environment)}
	}
	return l
}

// runsScript tells whether node n runs the job's batch script. That of a
// heterogeneous job runs in its first component alone: sbatch(1).
func runsScript(j *job.Job, n job.NodeID) bool {
	return j.Alloc.BatchNode == n && !j.Request.Interactive && j.Het.Offset == 0
}

func bytesOf(h job.Hash) []byte {
	if h == (job.Hash{}) {
		return nil
	}
	return h[:]
}

func info(snap *state.Snapshot, j *job.Job, r *job.Request) *pb.JobInfo {
	in := &pb.JobInfo{
		Name: r.Name, Partition: j.Alloc.Partition, Account: j.Account, Qos: j.QOS, Reservation: j.Alloc.Reservation,
		ArrayJob: uint32(j.Array.JobID), ArrayTask: job.NoTask, Restarts: j.Attempt, Request: wire.Encode(nil, r),
		Licenses: r.Licenses, Sluid: j.SLUID, HetLeader: uint32(j.Het.Leader), HetOffset: j.Het.Offset,
	}
	if c := snap.Cluster(); c != nil {
		in.Cluster = c.Name
		in.TimeZone = c.TimeZone
	}
	if j.Array.JobID != 0 {
		in.ArrayTask = j.Array.Task
	}
	if b := j.Array.Bounds; b != nil {
		in.ArrayCount = b.Count
		in.ArrayMin = b.Min
		in.ArrayMax = b.Max
		in.ArrayStep = b.Step
	}
	return in
}

// hetPart is what the environment says of a component. One that has no
// allocation any more is named without nodes.
func hetPart(snap *state.Snapshot, id job.ID) *pb.HetPart {
	p := &pb.HetPart{Job: uint32(id)}
	j := snap.Job(id)
	if j == nil {
		return p
	}
	p.Name = j.Request.Name
	p.Account = j.Account
	p.Qos = j.QOS
	if j.Alloc != nil {
		p.Partition = j.Alloc.Partition
		p.Nodes = nodeParts(snap, j.Alloc)
		if n := j.Alloc.Nodes; j.Request.Memory == (job.Memory{}) && len(n) > 0 && n[0].CPUs > 0 {
			p.MemoryPerCpu = n[0].MemoryMB / uint64(j.Request.UsableCPUs(n[0].CPUs, n[0].Cores.Len()))
		}
	}
	return p
}

func nodeParts(snap *state.Snapshot, a *job.Allocation) []*pb.NodePart {
	parts := make([]*pb.NodePart, len(a.Nodes))
	for i := range a.Nodes {
		share := &a.Nodes[i]
		parts[i] = &pb.NodePart{Name: share.Name, Cpus: share.CPUs, Tasks: share.Tasks}
		if n := snap.Node(share.Node); n != nil && len(n.Address) > 0 {
			parts[i].Address = n.Address[0]
		}
	}
	return parts
}

func part(n *partition.Node, share *job.Share) *pb.Part {
	p := &pb.Part{Cpus: share.CPUs, MemoryMb: share.MemoryMB, Whole: share.Whole}
	if share.Cores != nil {
		for c := range share.Cores.All {
			p.Cores = append(p.Cores, uint32(c))
		}
	}
	devices := placement.WithGPUs(n, share.Devices)
	for i := range devices {
		d := &devices[i]
		pd := &pb.PartDevice{Name: d.Name, Type: d.Type, Count: d.Count}
		if d.Index != nil {
			for x := range d.Index.All {
				pd.Index = append(pd.Index, uint32(x))
			}
		}
		p.Devices = append(p.Devices, pd)
	}
	return p
}
