package dispatch

import (
	"bytes"

	"muster/api/pb"
	"muster/conf"
	"muster/conf/settings"
	"muster/internal/version"
	"muster/internal/wire"
	"muster/job"
	"muster/partition"
	"muster/partition/placement"
	"muster/state"
)

// maxInlineBytes is the size of the largest script or environment that is sent inside a launch.
// The node fetches larger blobs by hash.
const maxInlineBytes = 64 << 10

// sentBlobs is a ring of the blobs most recently sent to a node. Nodes cache at least as many.
type sentBlobs struct {
	ring [32]job.Hash
	next int
}

// add records h and reports whether it was new.
func (b *sentBlobs) add(h job.Hash) bool {
	for _, x := range b.ring {
		if x == h {
			return false
		}
	}
	b.ring[b.next] = h
	b.next = (b.next + 1) % len(b.ring)
	return true
}

// inlineBlob returns the content to embed in a launch for blob h. It returns nil if the blob was
// sent recently, is too large or cannot be read locally.
func (s *Session) inlineBlob(h job.Hash) []byte {
	if h == (job.Hash{}) || !s.blobs.add(h) {
		return nil
	}
	data, err := s.d.cfg.Core.LocalBlob(h)
	if err != nil || len(data) > maxInlineBytes {
		return nil
	}
	return data
}

// leavesWarningsToNodes reports whether a job has a batch script that does not name its checkpoint file. Only one node gets the
// script. If it cannot be read, no command of the job is skipped on a guess.
func (s *Session) leavesWarningsToNodes(j *job.Job) bool {
	if j.Request.Batch.Script == (job.Hash{}) {
		return false
	}
	script, err := s.d.cfg.Core.LocalBlob(j.Request.Batch.Script)
	return err == nil && !bytes.Contains(script, []byte(job.CheckpointFileVariable))
}

// launchSettingsCache holds the value of pb.Launch.Settings and the rules for scratch space, which all launches under one
// configuration share.
type launchSettingsCache struct {
	cluster *settings.Cluster
	encoded []byte

	scratch        map[version.Cluster]*conf.ScratchRules
	scratchCluster *settings.Cluster
}

func (c *launchSettingsCache) scratchRules(cluster *settings.Cluster, v version.Cluster) *conf.ScratchRules {
	if c.scratchCluster != cluster {
		c.scratchCluster = cluster
		c.scratch = map[version.Cluster]*conf.ScratchRules{}
	}
	if c.scratch[v] == nil {
		c.scratch[v] = conf.ScratchRulesOf(cluster, v)
	}
	return c.scratch[v]
}

func (c *launchSettingsCache) get(cluster *settings.Cluster) []byte {
	if c.cluster != cluster {
		c.cluster = cluster
		c.encoded = wire.EncodeInstruction(nil, cluster.ForLaunch())
	}
	return c.encoded
}

// newLaunch builds the launch of j for node n, which is at index i in the allocation.
func (s *Session) newLaunch(snap *state.Snapshot, n *partition.Node, j *job.Job, i int) *pb.Launch {
	share := &j.Alloc.Nodes[i]
	l := &pb.Launch{
		Attempt: toAttempt(j), BootId: n.BootID, JournalId: n.Journal,
		Batch: runsScript(j, n.ID), NodeIndex: uint32(i),
		Uid: j.Owner.UID, Gid: j.Owner.GID, User: j.Owner.User, Group: j.Owner.Group,
		Resources: newNodeResources(&snap.Cluster().Policy, n, share), EndMs: endMS(snap, j), StartMs: int64(j.Times.Start - j.Alloc.ClockLag), LeaseS: j.Alloc.Lease,
		FreezeAfterS: j.Alloc.FreezeAfter, ClockLagMs: s.clockLagMS(snap, j), Progress: newProgressWatch(j),
		Settings: s.d.launchSettings.get(snap.Cluster()),
	}
	rules := snap.VersionOn(n)
	if rules >= 2 {
		from := j.Submission()
		l.Submission = &pb.Submission{Job: from.Job, AtMs: from.AtMS, WritesFromMs: from.WritesFromMS, IsRestart: from.IsRestart}
	}
	if code := j.Request.Batch.Snapshot; code != nil {
		l.Snapshot = &pb.CodeSnapshot{Id: []byte(code.ID), Store: []byte(code.Store), Root: []byte(code.Root), NoBind: code.NoBind, Check: share.ChecksSnapshot}
	}
	if j.Request.Profile.WritesSamples() {
		l.Profile = &pb.ProfileFile{}
	}
	// A recovery does not wait for the checks of all nodes: a rejection starts another recovery. A spare
	// is not checked again until it runs tasks, or a transient condition would cost the job its spare.
	isUnchecked := j.IsSingleNodeBatch() || j.Alloc.Generation > 0 && !share.IsSpare()
	if isUnchecked && snap.NeedsPreflight(j, n.ID) {
		l.Preflight = newPreflight(snap, n)
	}
	if sig := j.Request.Signal; sig.Number != 0 {
		l.Signal = toWarningSignal(sig)
	}
	l.WantsSpares = j.Request.Recovery.SpareNodes > 0
	l.JoinedIn = share.JoinedIn
	if j.Request.WantsCheckpointWarnings() {
		l.CheckpointSignal = toWarningSignal(j.Request.Recovery.CheckpointSignal)
		l.EndsWrappers = l.Submission != nil && s.leavesWarningsToNodes(j)
	}
	c := s.d.launchSettings.scratchRules(snap.Cluster(), rules)
	private := c.Private
	if n.Scratch == "" && rules < 2 {
		private = nil
	}
	if stage := &j.Request.Staging; n.Scratch != "" || len(private) > 0 || stage.HasFiles() || share.DataRestarts > 0 {
		l.Scratch = &pb.Scratch{Base: n.Scratch, Private: private, Restarts: share.DataRestarts, SizeMb: c.SizeMB, RequestedMb: j.Request.Placement.TmpDiskMB,
			KeepLeftoversS: c.KeepLeftovers, PrivateByDefault: c.IsPrivateByDefault}
		// Staging also keeps the scratch directory of a script that a checkpoint warning ends.
		if stage.HasFiles() || n.Scratch != "" && l.CheckpointSignal != nil && l.Submission != nil {
			l.Scratch.Staging = &pb.Staging{Program: c.Copy, TimeoutS: c.CopyTimeout, In: stage.In, Spare: share.IsSpare(),
				OverrunS: c.StageOutOverrun, KeepS: c.KeepUnsaved, EnvironmentHash: hashBytes(j.Request.Batch.Environment)}
			l.Scratch.Staging.IsAlone = l.Submission != nil && !l.Submission.IsRestart && j.Array.JobID == 0 && j.Het.Leader == 0 &&
				len(j.Alloc.Nodes) == 1 && j.Alloc.Generation == 0 && len(stage.Out) == 1
			for _, d := range stage.Datasets {
				l.Scratch.Staging.Datasets = append(l.Scratch.Staging.Datasets, &pb.Dataset{Source: d.Source, Version: d.Version})
			}
			for _, o := range stage.Out {
				l.Scratch.Staging.Out = append(l.Scratch.Staging.Out, &pb.Copy{From: o.From, To: o.To})
			}
		}
	}
	l.NodeList = s.d.describeJob(snap, j).nodeList()
	if desc := s.d.describeJob(snap, j); l.Batch {
		desc.addFull(l)
	} else {
		desc.addBrief(l)
	}
	if p := &snap.Cluster().Programs; len(p.Prolog)+len(p.Epilog) > 0 || l.Scratch.GetStaging() != nil {
		l.ProgramEnv = s.d.describeJob(snap, j).programEnv()
	}
	if e := j.Request.Endpoint; e != nil && l.Batch {
		l.Endpoint = &pb.Endpoint{ReadyPath: e.ReadyPath}
	}
	if l.Batch {
		b := &j.Request.Batch
		l.JoinsStdout = l.Submission != nil && s.d.outputs.hasOtherWriter(j, b.Stdout)
		l.JoinsStderr = l.Submission != nil && s.d.outputs.hasOtherWriter(j, b.Stderr)
		l.Script = &pb.BatchScript{ScriptHash: hashBytes(b.Script), EnvironmentHash: hashBytes(b.Environment),
			ScriptData: s.inlineBlob(b.Script), EnvironmentData: s.inlineBlob(b.Environment)}
	}
	return l
}

// runsScript reports whether node n runs the job's batch script. In a heterogeneous job only the
// first component runs it; see sbatch(1).
func runsScript(j *job.Job, n job.NodeID) bool {
	return j.Alloc.BatchNode == n && !j.Request.Interactive && j.Het.Offset == 0
}

// hashBytes returns h as a slice, or nil for the zero hash.
func hashBytes(h job.Hash) []byte {
	if h == (job.Hash{}) {
		return nil
	}
	return h[:]
}

// newJobInfo builds the job attributes of a launch, with r in place of j's request.
func newJobInfo(snap *state.Snapshot, j *job.Job, r *job.Request) *pb.JobInfo {
	info := &pb.JobInfo{
		Name: r.Name, Partition: j.Alloc.Partition, Account: j.Account, Qos: j.QOS, Reservation: j.Alloc.Reservation,
		ArrayJob: uint32(j.Array.JobID), ArrayTask: job.NoTask, Restarts: j.Attempt.Number, Request: wire.EncodeInstruction(nil, r),
		Licenses: r.Licenses, Sluid: j.SLUID, HetLeader: uint32(j.Het.Leader), TaskSize: wire.EncodeInstruction(nil, &j.Alloc.Task),
	}
	if c := snap.Cluster(); c != nil {
		info.Cluster = c.Name
		info.TimeZone = c.TimeZone
	}
	if j.Array.JobID != 0 {
		info.ArrayTask = j.Array.Task
	}
	if b := j.Array.Bounds; b != nil {
		info.ArrayCount = b.Count
		info.ArrayMin = b.Min
		info.ArrayMax = b.Max
		info.ArrayStep = b.Step
	}
	return info
}

// newHetComponent describes one component of a heterogeneous job for the job's environment. A
// component that no longer has an allocation is listed without nodes.
func newHetComponent(snap *state.Snapshot, id job.ID) *pb.HetComponent {
	p := &pb.HetComponent{Job: uint32(id)}
	j := snap.Job(id)
	if j == nil {
		return p
	}
	p.Name = j.Request.Name
	p.Account = j.Account
	p.Qos = j.QOS
	if j.Alloc != nil {
		p.Partition = j.Alloc.Partition
		p.Nodes = allocatedNodes(j)
		if t := &j.Alloc.Task; t.Memory.Per == job.MemoryPerCPU && !t.HasGPUMemory {
			p.MemoryPerCpu = t.Memory.MB
		}
	}
	return p
}

func allocatedNodes(j *job.Job) []*pb.AllocatedNode {
	a := j.Alloc
	nodes := make([]*pb.AllocatedNode, len(a.Workers()))
	for i := range nodes {
		share := &a.Nodes[i]
		nodes[i] = &pb.AllocatedNode{Name: share.Name, Cpus: a.UsableCPUs(share), Tasks: a.Slots(j.Request, share)}
	}
	return nodes
}

func newNodeResources(policy *partition.Policy, n *partition.Node, share *job.Share) *pb.NodeResources {
	p := &pb.NodeResources{Cpus: share.CPUs, MemoryMb: share.MemoryMB, WholeNode: share.WholeNode, ImexChannel: share.Channel,
		UnconstrainedMemory: !policy.Tasks.ConstrainMemory, UnconstrainedCores: !policy.Tasks.ConstrainCores}
	if share.Cores != nil {
		for c := range share.Cores.All {
			p.Cores = append(p.Cores, uint32(c))
		}
	}
	devices := placement.WithShardedGPUs(n, share.GRES)
	for i := range devices {
		d := &devices[i]
		pd := &pb.AllocatedGres{Name: d.Name, Type: d.Type, Count: d.Count}
		if d.Index != nil {
			for x := range d.Index.All {
				pd.Index = append(pd.Index, uint32(x))
			}
		}
		p.Devices = append(p.Devices, pd)
	}
	return p
}

func toWarningSignal(s job.Signal) *pb.WarningSignal {
	return &pb.WarningSignal{Number: uint32(s.Number), BeforeS: uint32(s.Before), Shell: s.Shell}
}
