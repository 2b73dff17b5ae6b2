// Package support records and replays the bundles of muster doctor --bundle: a node's raw readings, together with
// Muster's interpretation of them. docs/internals/checklists.md explains how a bundle becomes a regression test.
package support

import (
	"context"
	"slices"
	"time"

	"muster/gres"
	"muster/gres/topo"
	"muster/health"
	"muster/internal/version"
	"muster/noded/health/checks"
	"muster/noded/host/hostio"
	"muster/noded/telemetry"
)

// Bundle is the content of a bundle's file, which is JSON.
type Bundle struct {
	Node    string    `json:"node"`
	Version string    `json:"muster_version"`
	Time    time.Time `json:"time"`

	Interpretation Interpretation `json:"interpretation"` // of Input alone
	// Reported lists the daemon's findings, which also depend on the hardware's past.
	Reported  []Finding `json:"reported"`
	Input     Input     `json:"input"`
	DaemonLog []string  `json:"daemon_log"`
}

// Input is everything that an Interpretation is derived from.
type Input struct {
	Site      checks.Site       `json:"site"`
	Telemetry *telemetry.Setup  `json:"telemetry"`
	Host      *hostio.Recording `json:"host"`
	KernelLog []string          `json:"kernel_log"`
}

// Interpretation is what Muster makes of an Input.
type Interpretation struct {
	Findings []Finding        `json:"findings"`
	Facts    health.Facts     `json:"facts"`
	Detected []DetectedDevice `json:"detected"`
	// DetectionError is why the devices could not be detected.
	DetectionError string           `json:"detection_error,omitempty"`
	GPUs           []telemetry.GPU  `json:"gpus"`
	Ports          []telemetry.Port `json:"ports"`
}

// DetectedDevice is an accelerator that was found on the PCI bus.
type DetectedDevice struct {
	BusID  string      `json:"bus_id"`
	Vendor gres.Vendor `json:"vendor"`
}

// Finding is the readable form of a health.Finding.
type Finding struct {
	Check    health.Check `json:"check"`
	Code     uint32       `json:"code,omitempty"`
	Device   string       `json:"device,omitempty"`
	Severity string       `json:"severity"`
	Summary  string       `json:"summary"`
	Evidence string       `json:"evidence,omitempty"`
}

func newFindings(findings []health.Finding) []Finding {
	out := []Finding{}
	for _, f := range findings {
		out = append(out, Finding{f.Check, f.ErrorCode, f.Device, f.Severity.String(), f.Summary, f.Evidence})
	}
	return out
}

// Source is the running node that a bundle is recorded from.
type Source struct {
	Node      string
	Host      hostio.Host
	Site      checks.Site
	Telemetry *telemetry.Setup
	Reported  []health.Finding
	// The logs, oldest first. Record keeps only the recent lines that concern the hardware or the daemon itself.
	KernelLog, DaemonLog []string
}

// Record reads a node's hardware once. A tool that has not answered when ctx ends is recorded as failed.
func Record(ctx context.Context, src *Source, now time.Time) *Bundle {
	host, recording := hostio.Record(src.Host)
	b := &Bundle{
		Node: src.Node, Version: version.Number, Time: now, Reported: newFindings(src.Reported),
		Input:     Input{Site: src.Site, Telemetry: src.Telemetry, Host: recording, KernelLog: filterKernelLog(src.KernelLog)},
		DaemonLog: filterDaemonLog(src.DaemonLog),
	}
	b.Interpretation = b.Input.interpret(ctx, host, now)
	if slices.ContainsFunc(b.Interpretation.Detected, func(d DetectedDevice) bool { return d.Vendor == gres.NVIDIA }) {
		// The calls of NVML cannot be recorded, but this shows their results. A failure is recorded too.
		_, _ = host.Run(ctx, "nvidia-smi", "-q", "-x")
	}
	for line, output := range recording.Commands {
		output.Stdout = withoutProcesses(output.Stdout)
		recording.Commands[line] = output
	}
	return b
}

// Replay interprets the bundle's input with the current code. For the same version of Muster, the result equals
// b.Interpretation.
func (b *Bundle) Replay(ctx context.Context) Interpretation {
	return b.Input.interpret(ctx, b.Input.Host.Replay(), b.Time)
}

func (in *Input) interpret(ctx context.Context, host hostio.Host, now time.Time) Interpretation {
	snapshot := in.Telemetry.ReadOnce(ctx, host, in.Site.Checks.IgnoresDevice, now)
	findings, facts := checks.CheckOnce(host, in.Site, snapshot, in.KernelLog)
	out := Interpretation{Findings: newFindings(findings), Facts: facts, GPUs: snapshot.GPUs, Ports: snapshot.Ports}
	var err error
	if out.Detected, err = detect(host); err != nil {
		out.DetectionError = err.Error()
	}
	return out
}

func detect(host hostio.Host) ([]DetectedDevice, error) {
	machine, err := topo.Detect(host.FS, nil)
	if err != nil {
		return nil, err
	}
	var devices []DetectedDevice
	for i, busID := range machine.BusIDs {
		devices = append(devices, DetectedDevice{busID, machine.Vendors[i]})
	}
	return devices, nil
}
