package noded

import (
	"context"
	"fmt"
	"os"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"muster/api/pb"
	"muster/conf/settings"
	"muster/internal/retry"
	"muster/internal/version"
	"muster/internal/wire"
	"muster/noded/attempt/journal"
	"muster/noded/health/nodehealth"
	"muster/noded/hook/staging"
	"muster/noded/host/inventory"
	"muster/noded/shepherd"
)

// applied identifies the latest configuration from a leader that the node has applied. It is owned by the event
// loop, on which the functions in this file run.
type applied struct {
	configTerm   uint64 // of the leader that sent the last configuration
	configSerial uint64 // 0 until the leader has sent a configuration
}

// hello returns the first message of a controller stream, and the reports that follow it.
func (n *Node) hello() (*pb.Hello, []*pb.Report) {
	host := n.cfg.HostName
	if host == "" {
		host, _ = os.Hostname()
	}
	inv := n.machine.Inventory()
	system, arch := inventory.System()
	switch { // the only node-supplied free text in scontrol show node
	case inv.HasOnlyQuota():
		system += " (CPU quota: jobs get no cpuset)"
	case inv.Machine == nil:
		system += " (declared CPUs: jobs get no cpuset)"
	}
	if n.lacksNamespaces() {
		system += " (no namespaces: jobs share /tmp and /dev/shm)"
	}
	h := &pb.Hello{
		Name: n.cfg.Name, BootId: n.cfg.BootID, JournalId: n.journal.ID, StartedMs: n.started.UnixMilli(),
		BootTimeMs: inv.BootTime.UnixMilli(), Addresses: n.cfg.Addresses, Port: n.cfg.Port, HostName: host,
		Os: system, Arch: arch, Build: pb.ThisBuild(), Inventory: inv.Message(),
		Problem: n.problems.Summary(), Starting: n.prober.IsStarting(), ConfigSerial: n.applied.configSerial, RestoreId: n.attempts.RestoreID(), RunsPreflight: true,
		NodeParameters: n.cfg.NodeParameters, SentNs: shepherd.SinceBoot(),
		History: n.history.Load(), Running: n.attempts.Present(), Health: wire.Encode(nil, n.checks.Reporter.Report()),
	}
	h.Build.Newest = min(h.Build.Newest, uint32(n.shepherd.NewestVersion()))
	if err := n.snapshots.Check(); err != nil {
		h.SnapshotProblem = err.Error()
	}
	fabric := n.machine.Fabric()
	h.Inventory.Domain = fabric.Domain
	h.Inventory.ImexChannels = fabric.IMEX.HighestChannel()
	if !n.stopAt.IsZero() {
		h.StopAtMs = n.stopAt.UnixMilli()
	}
	if n.exporter != nil {
		h.MetricsPort = uint32(n.exporter.Port())
	}
	return h, n.attempts.Unacked()
}

func (n *Node) heartbeat(seq uint64) *pb.Heartbeat {
	n.replaceIdleShepherd()
	if n.problems.Has(nodehealth.Devices) { // a driver may be loaded late
		n.problems.Record(nodehealth.Devices, n.machine.CheckDevices())
	}
	load := n.usage.Load(n.machine.Sampler.Latest(), n.attempts.JobsWithDevices())
	for i := range load.Jobs {
		l := &load.Jobs[i]
		for _, f := range n.attempts.Steps.Failures(shepherd.Key{Job: uint32(l.Job), Attempt: l.Attempt}) {
			l.FailedAt = f.First.At
		}
	}
	h := &pb.Heartbeat{
		Seq:            seq,
		LoadHundredths: inventory.LoadAverage(),
		FreeMemoryMb:   min(inventory.FreeMemoryMB(), n.machine.Inventory().Allowance.FreeMemoryMB()),
		Load:           wire.Encode(nil, load),
		ConfigSerial:   n.applied.configSerial,
		SentNs:         n.leases.Timestamp(),
		WitnessSerial:  n.leases.WitnessSerial(),
	}
	h.Ping = h.SentNs != 0 && !n.leases.IsUrgent() // no reason to leave a controller that only lacks a leader
	n.attempts.FillHeartbeat(h)
	n.updateLinkTimers() // the leases may have changed
	return h
}

// replaceIdleShepherd replaces a shepherd of another release once it runs no job or probe. The node then registers
// again, because it may support other cluster versions.
func (n *Node) replaceIdleShepherd() {
	if !n.shepherd.IsOfOtherRelease() || len(n.attempts.List()) > 0 || n.attempts.Steps.AwaitsProcess() {
		return
	}
	if err := n.shepherd.Replace(); err != nil {
		n.cfg.Log.Error("failed to replace the shepherd of another release", "err", err)
	}
	n.link.Reconnect()
}

func (n *Node) updateLinkTimers() {
	n.link.Configure(&n.attempts.Settings.Timers, n.leases.Shortest)
}

// handleMessage passes the parts of a message from the leader to the components that they concern.
func (n *Node) handleMessage(m *pb.ToNode) {
	if m.LeaderTimeMs != 0 {
		n.leaderClock.Set(time.UnixMilli(m.LeaderTimeMs))
		n.checks.Monitor.HandleLeaderTime(time.UnixMilli(m.LeaderTimeMs))
	}
	for _, number := range m.ReportAcks {
		n.attempts.Acknowledge(number)
	}
	if m.HealthAck != 0 {
		n.checks.Reporter.Acknowledge(m.HealthAck)
	}
	if m.Config != nil {
		n.applyConfig(m.Config, m.Term)
	}
	if len(m.Revoked) > 0 && n.cfg.OnRevoked != nil {
		n.loop.Go(func() { n.cfg.OnRevoked(m.Revoked) }) // it writes a file
	}
	if m.Rewind != nil {
		n.rewind(m.Rewind)
	}
	isCurrent := m.Term >= n.history.Load().GetTerm() // an earlier leader did not know the current leader's decisions
	if m.Witnesses != nil && isCurrent {
		n.leases.SetWitnesses(m.Witnesses)
	}
	if m.LeaseNs != 0 && isCurrent {
		n.leases.Renew(m.LeaseNs)
	}
	if m.Signal != nil {
		n.link.Send(&pb.FromNode{SignalResult: n.attempts.HandleSignal(m.Signal)})
	}
	if m.Command != nil {
		n.commands.Start(n.loop.Context(), m.Command)
	}
	if m.Desired != nil {
		n.applyDesired(m)
	}
	if n.attempts.FinishRestore() {
		n.link.Reconnect()
	}
}

// loadHistory restores the history of the previous noded process, with which the node can still prove a rollback.
func (n *Node) loadHistory() {
	saved, err := journal.LoadHistory(n.cfg.DataDir)
	if err != nil {
		n.cfg.Log.Warn("failed to read which state the node has last seen", "err", err)
	}
	n.history.Store(saved)
}

// rewind forgets a history that the controllers have lost, unless a leader has continued it since.
func (n *Node) rewind(lost *pb.History) {
	if !proto.Equal(lost, n.history.Load()) {
		return
	}
	n.cfg.Log.Warn("the controllers lack changes that this node has seen; following their state", "term", lost.Term, "index", lost.Index)
	n.history.Store(nil)
	n.applied = applied{}
	n.attempts.Rewind()
}

// saveControllers passes a new list of controllers to Config.OnControllers, which writes a file.
func (n *Node) saveControllers(addrs []string) {
	if n.cfg.OnControllers != nil {
		n.loop.Save(func() { n.cfg.OnControllers(addrs) })
	}
}

func (n *Node) applyDesired(m *pb.ToNode) {
	d, term, index := m.Desired, m.Term, m.Index
	seen := n.history.Load()
	if term < seen.GetTerm() || term == seen.GetTerm() && index < seen.GetIndex() {
		n.cfg.Log.Debug("ignoring stale desired state", "term", term, "index", index)
		return
	}
	n.history.Store(&pb.History{Term: term, Index: index, EntryMs: m.EntryMs})
	n.cfg.Log.Debug("received desired state", "index", index, "all", d.Full, "launch", len(d.Launch), "attempts", len(d.Attempts))
	n.attempts.Reconcile(d, index)
	n.commands.Reboot(d.Reboot)
	if d.Service != nil {
		n.machine.SetDrained(d.Service.Drained)
	}
}

// applyConfig applies the node configuration in w and, if its serial or its leader is new, confirms it with a heartbeat.
func (n *Node) applyConfig(w *pb.NodeConfig, term uint64) {
	// A later term can have a lower serial, if the cluster was restored from a backup.
	if term < n.applied.configTerm || term == n.applied.configTerm && w.Serial < n.applied.configSerial {
		return // sent by a former leader, or overtaken
	}
	isNewLeader := term != n.applied.configTerm
	n.applied.configTerm = term
	n.records.AllowVersion(version.Cluster(w.ClusterVersion))
	s := new(settings.Node)
	if err := wire.DecodeStrict(w.Settings, s); err != nil {
		n.problems.Record(nodehealth.Settings, fmt.Errorf("cannot decode configuration %d: %w", w.Serial, err))
		return
	}
	n.problems.Record(nodehealth.Settings, nil)
	previous := n.attempts.Settings
	n.attempts.Settings = s
	n.updateLinkTimers()
	n.machine.Configure(s)
	n.problems.Record(nodehealth.CPUs, n.machine.Inventory().LayoutErr)
	n.problems.Record(nodehealth.Devices, n.machine.CheckDevices())
	n.checks.Configure(s)
	n.examiner.Configure(s.FailureSignatures)
	if s.ScratchDir != previous.ScratchDir || !n.hasScratchBase {
		n.prober.Readiness.SetScratch(s.ScratchDir)
		n.setScratchBase(s.ScratchDir)
	}
	n.prober.SetPrograms(slices.Concat(s.Programs.Prolog, s.Programs.Epilog))
	n.cache.Configure(s.Cache)
	n.containers.Configure(s)
	if n.cfg.Containers != nil {
		n.cfg.Containers.Configure(n.cache, s)
	}
	n.link.SetAddrs(w.ControllerAddresses)
	if w.Serial != n.applied.configSerial {
		n.applied.configSerial = w.Serial
		n.cfg.Log.Info("applied new configuration", "serial", w.Serial)
	} else if !isNewLeader {
		return
	}
	n.link.SendHeartbeat()
}

// setScratchBase applies a new parent of the scratch directories, which is "" if there is none, and removes
// the orphaned directories in it.
func (n *Node) setScratchBase(base string) {
	log := n.cfg.Log
	n.hasScratchBase = true
	bases := n.scratch.SetBase(base)
	if err := n.machine.SetTmpDisk(base); err != nil {
		log.Error("failed to get size of scratch disk", "err", err)
		return
	}
	var orphans []string
	for _, swept := range bases {
		dirs, err := staging.Orphans(swept, n.cfg.Name, n.attempts.Launches())
		if err != nil {
			log.Error("failed to sweep orphaned scratch directories", "err", err)
		}
		orphans = append(orphans, dirs...)
	}
	n.loop.Go(func() { // not on a worker: this may take minutes
		for _, dir := range orphans {
			if err := n.cfg.Panics.Run("scratch sweep", func() error { return staging.RemoveOrphan(dir, time.Now(), log) }); err != nil {
				log.Error("failed to remove orphaned scratch directory", "dir", dir, "err", err)
			}
		}
	})
}

// Searches for temporary files and unsaved results that have expired are expiryInterval apart, and take at most
// 1/expiryBackoff of the time, up to a pause of maxExpiryInterval.
const (
	expiryInterval    = 10 * time.Second
	expiryBackoff     = 200
	maxExpiryInterval = 10 * time.Minute
)

// removeExpiredFiles runs until ctx is canceled.
func (n *Node) removeExpiredFiles(ctx context.Context) {
	for interval := expiryInterval; retry.Wait(ctx, interval); {
		start := time.Now()
		n.scratch.RemoveExpired(start)
		interval = min(max(expiryInterval, expiryBackoff*time.Since(start)), maxExpiryInterval)
	}
}
