package noded

import (
	"context"
	"fmt"
	"os"
	"reflect"
	"slices"
	"time"

	"muster/api"
	"muster/api/pb"
	"muster/conf/settings"
	"muster/internal/clock"
	"muster/internal/wire"
	"muster/noded/cgroup"
	"muster/noded/hook"
	"muster/noded/inventory"
	"muster/noded/shepherd"
)

// applyDevices merges the device configuration sent by the leader into base, and makes the result
// the node's inventory.
func (n *Node) applyDevices(base *inventory.Inventory, w *settings.Node) {
	inv := base.WithConfig(w)
	if names := inv.UnknownNICs(); names != nil {
		n.log.Warn("NICs configured in cluster.toml were not found; `muster gres show` lists the detected ones", "nics", names)
	}
	inv.HugePageSizes = slices.DeleteFunc(slices.Clone(inv.HugePageSizes), func(size uint64) bool {
		err := cgroup.ErrUnavailable
		if n.tree != nil {
			err = n.tree.EnableHugePages(size)
		}
		if err != nil {
			n.log.Warn("cannot enforce huge page limits; jobs can use more than they requested", "page_bytes", size, "err", err)
		}
		return err != nil
	})
	n.inv.Store(inv)
	n.configureTelemetry(w)
}

// checkDevices keeps jobs off the node while any of its device files is missing.
func (n *Node) checkDevices() {
	problem := n.inventory().MissingDevices()
	if n.setProblem("devices", problem) {
		n.log.Warn("device health changed", "problem", problem)
	}
}

// helloMessage builds the first message of a controller stream.
func (n *Node) helloMessage() *pb.Hello {
	host := n.cfg.HostName
	if host == "" {
		host, _ = os.Hostname()
	}
	system, arch := inventory.System()
	if n.inventory().Cores == nil { // the only node-supplied free text in scontrol show node
		system += " (declared CPUs: jobs get no cpuset)"
	}
	version := n.cfg.Version
	if version == "" {
		version = api.SlurmVersion // the Slurm version that Muster's commands emulate
	}
	h := &pb.Hello{
		Name: n.cfg.Name, BootId: n.bootID, JournalId: n.journal.ID, StartedMs: n.started.UnixMilli(),
		BootTimeMs: n.inventory().BootTime.UnixMilli(), Addresses: n.cfg.Addresses, Port: n.cfg.Port, HostName: host,
		Os: system, Arch: arch, Version: version, Inventory: n.inventory().Message(),
		Problem: n.problemSummary(), ConfigSerial: n.configSerial, RestoreId: n.restore.done, RunsPreflight: true,
		Dynamic: n.cfg.Dynamic, NodeParameters: n.cfg.NodeParameters,
	}
	if n.exporter != nil {
		h.MetricsPort = uint32(n.exporter.Port())
	}
	h.Running = n.presentAttempts()
	h.Health = wire.Encode(nil, n.reporter.Report())
	return h
}

// presentAttempts returns the attempts on this node, sorted by job ID. It includes those whose
// final report is unacknowledged, because the leader still considers them running.
func (n *Node) presentAttempts() []*pb.Attempt {
	seen := map[shepherd.Key]bool{}
	for k := range n.attempts {
		seen[k] = true
	}
	for _, r := range n.reports {
		seen[toKey(r.Attempt)] = true
	}
	out := make([]*pb.Attempt, 0, len(seen))
	for k := range seen {
		out = append(out, toPBAttempt(k))
	}
	slices.SortFunc(out, func(a, b *pb.Attempt) int { return int(int64(a.Job) - int64(b.Job)) })
	return out
}

// unackedReports returns the reports that the leader has not acknowledged, in sequence order.
func (n *Node) unackedReports() []*pb.Report {
	out := make([]*pb.Report, 0, len(n.reports))
	for _, r := range n.reports {
		out = append(out, r)
	}
	slices.SortFunc(out, func(a, b *pb.Report) int { return int(int64(a.Number - b.Number)) })
	return out
}

// handleMessage processes one message from the leader.
func (n *Node) handleMessage(ctx context.Context, m *pb.ToNode) {
	defer n.finishRestore()
	if m.LeaderTimeMs != 0 {
		n.clockOffsetMS.Store(m.LeaderTimeMs - clock.MonotonicMS())
		n.checks.HandleLeaderTime(time.UnixMilli(m.LeaderTimeMs))
	}
	for _, number := range m.ReportAcks {
		n.handleReportAck(number)
	}
	if m.HealthAck != 0 {
		n.reporter.Acknowledge(m.HealthAck)
	}
	if w := m.Config; w != nil {
		n.applyWelcome(ctx, w)
	}
	if len(m.Revoked) > 0 && n.cfg.OnRevoked != nil {
		n.cfg.OnRevoked(m.Revoked)
	}
	if m.LeaseNs != 0 {
		n.renewLease(ctx, m)
	}
	if m.Signal != nil {
		n.link.send(&pb.FromNode{SignalResult: n.handleSignal(m.Signal)})
	}
	if m.Command != nil {
		n.startCommand(ctx, m.Command)
	}
	if m.Desired == nil {
		return
	}
	if m.Term < n.term || m.Term == n.term && m.Index < n.index {
		n.log.Debug("ignoring stale desired state", "term", m.Term, "index", m.Index)
		return
	}
	n.term = m.Term
	n.index = m.Index
	n.log.Debug("received desired state", "index", m.Index, "all", m.Desired.Full, "launch", len(m.Desired.Launch), "end", len(m.Desired.Terminate))
	n.reconcile(ctx, m.Desired, m.Index)
}

// applyWelcome applies the node configuration in w and, if its serial is new, confirms it with a
// heartbeat.
func (n *Node) applyWelcome(ctx context.Context, w *pb.NodeConfig) {
	if w.Serial < n.configSerial {
		return // sent by a former leader
	}
	s := new(settings.Node)
	if err := wire.Decode(w.Settings, s); err != nil {
		n.log.Error("failed to decode the configuration; keeping the previous one and accepting no jobs", "serial", w.Serial, "err", err)
		n.setProblem("settings", fmt.Sprintf("cannot decode configuration %d: %v", w.Serial, err))
		return
	}
	n.setProblem("settings", "")
	previous := n.settings
	n.settings = *s
	if ms := s.Timers.HeartbeatInterval; ms > 0 {
		n.setHeartbeatInterval(time.Duration(ms) * time.Millisecond)
	}
	n.healthCheck.Configure(s.Programs.HealthCheck.Program, seconds(s.Programs.HealthCheck.Timeout))
	if old := n.gpus.config; old != nil && !sameGRESDeclaration(old, s) {
		n.link.reconnect() // the leader combines the declaration with the inventory in a hello
	}
	n.applyDevices(n.inventory(), s)
	n.checkDevices()
	n.configureChecks(s)
	if s.ScratchDir != previous.ScratchDir {
		n.setScratchBase(ctx, s.ScratchDir)
	}
	n.cache.Configure(s.Cache)
	n.link.setAddrs(w.ControllerAddresses)
	if w.Serial != n.configSerial {
		n.configSerial = w.Serial
		n.log.Info("applied new configuration", "serial", w.Serial)
		n.link.send(&pb.FromNode{Heartbeat: n.heartbeatMessage(extraHeartbeatSeq)})
	}
}

func sameGRESDeclaration(a, b *settings.Node) bool {
	return a.DeclaresGRES == b.DeclaresGRES && reflect.DeepEqual(a.Devices, b.Devices)
}

// extraHeartbeatSeq is the sequence number of a heartbeat sent outside the regular schedule.
const extraHeartbeatSeq = 1

// reconcile launches, terminates, suspends and resumes attempts to match the desired state d,
// which the leader computed at the given Raft index.
func (n *Node) reconcile(ctx context.Context, d *pb.DesiredState, index uint64) {
	if d.Full {
		n.beginRestore(ctx, d.RestoreId)
		n.terminateUnlisted(ctx, d, index)
	}
	for _, l := range d.Launch {
		n.guardAttempt(ctx, toKey(l.Attempt), func() { n.startAttempt(ctx, l, index) })
	}
	for _, e := range d.EpilogEnvs {
		if a := n.attempts[toKey(e.Attempt)]; a != nil {
			a.setEpilogEnv(e)
		}
	}
	for _, m := range d.Notices { // before terminations, which they may explain
		n.notify(m)
	}
	for _, e := range d.Terminate {
		k := toKey(e.Attempt)
		if a := n.attempts[k]; a != nil {
			n.guardAttempt(ctx, k, func() { n.terminate(ctx, a, e) })
		} else if !n.done.has(k) {
			n.reportUnknownAttempt(ctx, k, e)
		}
	}
	for _, l := range d.TimeLimits {
		if a := n.attempts[toKey(l.Attempt)]; a != nil {
			n.applyTimeLimit(ctx, a, l)
		}
	}
	for _, w := range d.DrainWarnings {
		if a := n.attempts[toKey(w.Attempt)]; a != nil {
			a.checkpoint.drain = w
			n.scheduleCheckpointWarnings(ctx, a, 0)
		}
	}
	for _, l := range d.Leases {
		if a := n.attempts[toKey(l.Attempt)]; a != nil {
			n.requestLease(a, l.Seconds)
		}
	}
	for _, l := range d.NodeLists {
		if a := n.attempts[toKey(l.Attempt)]; a != nil {
			a.nodeList.latest = l
			n.publishNodeList(ctx, a)
		}
	}
	for _, b := range d.Begin {
		if a := n.attempts[toKey(b)]; a != nil {
			n.handleAllTransferred(ctx, a)
		}
	}
	for _, s := range d.Suspend {
		if a := n.attempts[toKey(s)]; a != nil {
			n.suspend(ctx, a)
		}
	}
	for _, s := range d.Resume {
		if a := n.attempts[toKey(s)]; a != nil {
			n.resume(ctx, a)
		}
	}
	n.reboot(d.Reboot)
}

// applyTimeLimit sets an attempt's time limit and, if the leader asks, confirms that it is running.
// A finishing attempt is not confirmed, because its final report follows.
func (n *Node) applyTimeLimit(ctx context.Context, a *attempt, l *pb.TimeLimit) {
	changed := l.EndMs != a.launch.EndMs
	n.armTimeLimit(ctx, a, l.EndMs)
	if changed {
		n.saveSignalState(ctx, a)
	}
	if l.ConfirmMs == 0 || a.state == finishing {
		return
	}
	r := &pb.Report{Attempt: toPBAttempt(a.key), AtMs: a.clock.now(), ConfirmsMs: l.ConfirmMs}
	n.queueReport(ctx, a, r)
}

// terminateUnlisted kills the attempts missing from a full desired state, except those launched at
// a later Raft index than d.
func (n *Node) terminateUnlisted(ctx context.Context, d *pb.DesiredState, index uint64) {
	listed := map[shepherd.Key]bool{}
	for _, l := range d.Launch {
		listed[toKey(l.Attempt)] = true
	}
	for _, e := range d.Terminate {
		listed[toKey(e.Attempt)] = true
	}
	for _, k := range d.Keep {
		listed[toKey(k)] = true
	}
	for k, a := range n.attempts {
		if !listed[k] && a.index <= index {
			n.terminate(ctx, a, &pb.Termination{Attempt: toPBAttempt(k), Immediate: true})
		}
	}
}

// reportUnknownAttempt answers a termination request for an attempt that this node never received:
// it reports the attempt as released and unsuccessful.
func (n *Node) reportUnknownAttempt(ctx context.Context, k shepherd.Key, e *pb.Termination) {
	a := &attempt{key: k, launch: &pb.Launch{Attempt: e.Attempt}, hooks: new(hook.Attempt), ending: e}
	n.attempts[k] = a
	n.finish(ctx, a, &outcome{signal: 15, releaseOnly: e.Reason == "", detail: "terminated before it reached this node"})
}
