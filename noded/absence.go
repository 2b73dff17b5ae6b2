package noded

import (
	"context"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"muster/api/pb"
	"muster/internal/retry"
	"muster/noded/attempt/journal"
	"muster/noded/shepherd"
)

// A daemon announces its absence when it stops, and again before the slow parts of its start, in case its predecessor
// crashed. docs/internals/nodes.md explains why that is safe.

const (
	// busyAnnounceTimeout bounds an announcement by a node with jobs. It outlasts a failover.
	busyAnnounceTimeout = 5 * time.Second
	// idleAnnounceTimeout bounds an announcement that only keeps new jobs away.
	idleAnnounceTimeout = time.Second
	// stepArrivalDelay lets the steps that were granted just before an announcement reach the node.
	stepArrivalDelay = 500 * time.Millisecond
	// extensionPollInterval is the time between requests to end the extension of the leases.
	extensionPollInterval = 20 * time.Millisecond
)

// announceAbsence returns the time (shepherd.SinceBoot) until which the leader lets the node's leases hold, or 0.
func (n *Node) announceAbsence(timeout time.Duration) int64 {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	hello := n.absenceHello()
	granted, err := n.link.AnnounceAbsence(ctx, hello)
	if granted <= 0 {
		n.cfg.Log.Warn("no leader has agreed to wait for this daemon; leases are not extended", "err", err)
		return 0
	}
	n.cfg.Log.Info("the leader waits for this daemon", "timeout", granted.Round(time.Second))
	return hello.SentNs + int64(granted)
}

func (n *Node) absenceHello() *pb.Hello {
	return &pb.Hello{Name: n.cfg.Name, BootId: n.cfg.BootID, JournalId: n.journal.ID, SentNs: shepherd.SinceBoot(), AnnouncesAbsence: true}
}

// extendLeases passes a result of announceAbsence to the shepherd, to which the node must not be connected.
func (n *Node) extendLeases(until int64) {
	if until == 0 {
		return
	}
	if err := shepherd.ExtendLeases(n.cfg.DataDir, until); err != nil {
		n.cfg.Log.Warn("failed to extend leases; jobs that have one may be frozen until the daemon is back", "err", err)
	}
}

// announceStart protects the inherited jobs from a slow start.
func (n *Node) announceStart() {
	if slices.ContainsFunc(n.inherited, func(r journal.Record) bool {
		return r.Launch.BootId == n.cfg.BootID && r.Launch.JournalId == n.journal.ID
	}) {
		n.extendLeases(n.announceAbsence(busyAnnounceTimeout))
	}
}

// announceStop is announceAbsence for a daemon that is about to stop. It announces nothing if the jobs are about to
// die too, so that they recover without delay.
func (n *Node) announceStop() int64 {
	if isHostStopping() {
		return 0
	}
	if n.records.Len() == 0 {
		return n.announceAbsence(idleAnnounceTimeout)
	}
	until := n.announceAbsence(busyAnnounceTimeout)
	if until != 0 {
		time.Sleep(stepArrivalDelay)
	}
	return until
}

// isHostStopping reports whether systemd is shutting the host down, or the daemon is the init process of a container.
func isHostStopping() bool {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	state, _ := exec.CommandContext(ctx, "systemctl", "is-system-running").Output() // fails in every state but "running"
	return strings.TrimSpace(string(state)) == "stopping" || os.Getpid() == 1
}

// endExtension blocks until the shepherd enforces the regular leases again, or ctx is canceled. The leader assumes that
// of a node that registers.
func (n *Node) endExtension(ctx context.Context) {
	for {
		isExtended := false
		returned := n.loop.Call(ctx, func() {
			isExtended = n.leases.IsExtended()
			if isExtended {
				n.shepherd.EndExtension()
			}
		})
		if returned && !isExtended || !retry.Wait(ctx, extensionPollInterval) {
			return
		}
	}
}
