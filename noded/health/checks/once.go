package checks

import (
	"log/slog"
	"time"

	"muster/health"
	"muster/noded/health/checks/kmsg"
	"muster/noded/health/checks/report"
	"muster/noded/host/hostio"
	"muster/noded/telemetry"
)

// Site holds the settings that a check of the hardware depends on.
type Site struct {
	Checks     health.CheckConfig `json:"checks"`
	FabricNICs []string           `json:"fabric_nics"`
}

// Site returns the settings that the Monitor uses.
func (m *Monitor) Site() Site {
	site := Site{Checks: m.cfg.Reporter.Config().Checks}
	if names := m.fabricNICs.Load(); names != nil {
		site.FabricNICs = *names
	}
	return site
}

// CheckOnce returns what a node with no history would report about its hardware after the first snapshot, and after
// the given kernel messages. It leaves out the checks of file systems and processes.
func CheckOnce(host hostio.Host, site Site, s *telemetry.Snapshot, kernelMessages []string) ([]health.Finding, health.Facts) {
	reporter := report.Open(report.Config{LeaderNow: time.Now, Log: slog.New(slog.DiscardHandler)}) // never run, so never saved
	reporter.Configure(health.NodeConfig{Checks: site.Checks})
	m := newMonitor(Config{
		Reporter:     reporter,
		Snapshot:     func() *telemetry.Snapshot { return s },
		WasHeldSince: func(int, time.Time) bool { return true }, // the jobs are unknown, so any load counts as theirs
	}, host)
	m.SetFabricNICs(site.FabricNICs)
	m.checkSnapshot(s)
	counters := &source{name: "counters", reporter: reporter}
	counters.run(s.At, func(p *poll) {
		probeEDAC(p, host)
		probeAER(p, host, s)
	})
	log := &kernelLog{cfg: &m.cfg, gpuErrors: m.gpuErrors, live: true}
	for _, text := range kernelMessages {
		log.handleRecord(kmsg.Record{Seq: log.next, Text: text})
	}
	return reporter.Findings(), reporter.Report().Facts
}

// IsHealthMessage reports whether a kernel message has a meaning for the node's health.
func IsHealthMessage(text string) bool {
	_, ok := classifyMessage(text)
	return ok
}
