package nodehealth

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"muster/health"
)

type fakeReporter struct {
	config   health.NodeConfig
	reported []health.Finding // by other sources
	own      []health.Finding
	flushed  int // len(Findings()) at the last Flush
}

func (r *fakeReporter) Config() health.NodeConfig               { return r.config }
func (r *fakeReporter) Findings() []health.Finding              { return append(r.own, r.reported...) }
func (r *fakeReporter) Set(_ string, findings []health.Finding) { r.own = findings }

func (r *fakeReporter) Flush(context.Context) error {
	r.flushed = len(r.Findings())
	return nil
}

func newChecker(r *fakeReporter, probed *[]health.Finding) *preflightChecker {
	probe := func(context.Context) []health.Finding { return append([]health.Finding(nil), *probed...) }
	return &preflightChecker{Reporter: r, Probe: probe, Log: slog.New(slog.DiscardHandler)}
}

func TestPreflight(t *testing.T) {
	onGPU := func(index uint32, severity health.Severity) []health.Finding {
		return []health.Finding{{Check: health.CheckXid, Device: "gpu", GRES: "gpu", Indexes: []uint32{index}, Severity: severity}}
	}
	broken := onGPU(1, health.SeverityBroken)
	for _, tt := range []struct {
		name     string
		findings []health.Finding
		request  health.PreflightRequest
		rejected bool
	}{
		{name: "healthy"},
		{name: "own GPU", findings: broken, rejected: true},
		{name: "other GPU", findings: onGPU(0, health.SeverityBroken)},
		{name: "application error", findings: onGPU(1, health.SeverityApplication)},
		{name: "whole node", findings: []health.Finding{{Check: health.CheckMountHang, Severity: health.SeverityDegraded}}, rejected: true},
		{name: "tolerated", findings: broken, request: health.PreflightRequest{Tolerated: broken}},
		{name: "dry run", findings: broken, request: health.PreflightRequest{DryRun: true}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			for _, isReported := range []bool{true, false} {
				r := &fakeReporter{}
				probed := tt.findings
				if isReported {
					r.reported = tt.findings
					probed = nil
				}
				c := newChecker(r, &probed)
				failure := c.Check(t.Context(), &preflightJob{Devices: map[string][]uint32{"gpu": {1}}}, &tt.request)
				if rejected := failure != ""; rejected != tt.rejected || rejected && r.flushed == 0 {
					t.Errorf("reported = %t: failure %q after flushing %d findings", isReported, failure, r.flushed)
				}
				probed = nil
				c.recheck(t.Context(), time.Now())
				if len(r.own) != 0 {
					t.Errorf("findings remain after the fault has gone: %+v", r.own)
				}
			}
		})
	}
}

// The finding of a failed program lasts until the program succeeds for the same GPUs.
func TestPreflight_Program(t *testing.T) {
	program := filepath.Join(t.TempDir(), "check")
	if err := os.WriteFile(program, []byte("#!/bin/sh\ntest $SLURM_JOB_GPUS = 0 -o -e $0.fixed\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	r := &fakeReporter{config: health.NodeConfig{Preflight: health.PreflightConfig{Program: program, Timeout: 60}}}
	c := newChecker(r, new([]health.Finding))
	check := func(gpu string) string {
		return c.Check(t.Context(), &preflightJob{Env: []string{"SLURM_JOB_GPUS=" + gpu}}, &health.PreflightRequest{})
	}
	if failure := check("0"); failure != "" {
		t.Errorf("a passing program rejected the job: %s", failure)
	}
	if check("1") == "" {
		t.Error("a failing program accepted the job")
	}
	c.recheck(t.Context(), time.Now().Add(programRecheckInterval))
	if len(r.own) != 1 {
		t.Errorf("got findings %+v while the program fails, want one", r.own)
	}
	if err := os.WriteFile(program+".fixed", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	c.recheck(t.Context(), time.Now().Add(programRecheckInterval))
	if len(r.own) != 0 {
		t.Errorf("findings remain after the program has passed: %+v", r.own)
	}
}
