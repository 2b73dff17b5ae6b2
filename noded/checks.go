package noded

import (
	"context"
	"path/filepath"

	"muster/api/pb"
	"muster/conf/settings"
	"muster/gres"
	"muster/health"
	"muster/internal/wire"
	"muster/noded/checks"
	"muster/noded/checks/report"
)

// openChecks restores the node's health findings and subscribes its checks to the telemetry.
func (n *Node) openChecks() {
	n.reporter = report.Open(report.Config{
		Path:      filepath.Join(n.cfg.DataDir, "health.json"),
		BootID:    n.bootID,
		LeaderNow: n.leaderNow,
		Log:       n.log,
	})
	n.checks = checks.NewMonitor(checks.Config{
		HostRoot: n.cfg.HostRoot,
		Reporter: n.reporter,
		Snapshot: n.sampler.Latest,
		JobPIDs:  n.jobPIDs,
		Log:      n.log,
		Panics:   n.cfg.Panics,
	})
	n.sampler.OnSnapshot(n.checks.HandleSnapshot)
	n.sampler.OnEvent(n.checks.HandleEvent)
}

// jobPIDs returns the processes of all jobs. It must not run on the event loop.
func (n *Node) jobPIDs(ctx context.Context) (map[int]bool, error) {
	collected := make(chan []procTracker, 1)
	n.post(ctx, func() {
		var trackers []procTracker
		for _, a := range n.attempts {
			if a.tracker != nil {
				trackers = append(trackers, a.tracker)
			}
		}
		collected <- trackers
	})
	var trackers []procTracker
	select {
	case trackers = <-collected:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	inJob := map[int]bool{}
	for _, tracker := range trackers {
		pids, err := tracker.PIDs()
		if err != nil {
			return nil, err
		}
		for _, pid := range pids {
			inJob[pid] = true
		}
	}
	return inJob, nil
}

// sendHealth sends a health report to the leader, if the node is connected.
func (n *Node) sendHealth(r *health.Report) {
	n.link.send(&pb.FromNode{Health: wire.Encode(nil, r)})
}

// configureChecks applies the health settings in w.
func (n *Node) configureChecks(w *settings.Node) {
	var fabricNICs []string
	for _, nic := range w.NICRoles {
		if nic.Role == gres.RoleFabric {
			fabricNICs = append(fabricNICs, nic.Name)
		}
	}
	n.checks.SetFabricNICs(fabricNICs)
	n.reporter.Configure(w.Health)
}
