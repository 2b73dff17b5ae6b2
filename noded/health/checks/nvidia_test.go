package checks

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"muster/gres/gpumon"
	"muster/health"
	"muster/internal/clock"
	"muster/noded/health/checks/kmsg"
)

// wantCode checks that the only finding has the given code and default action.
func (h *host) wantCode(code uint32, action health.Action) {
	h.t.Helper()
	if got := h.cfg.Reporter.Active("gpus"); len(got) != 1 || got[0].ErrorCode != code || got[0].Response().Action != action {
		h.t.Errorf("got %+v, want one finding with code %d and action %s", got, code, action)
	}
}

func TestFabric_BlocksAtOnceAndAlarmsLater(t *testing.T) {
	h := newHost(t)
	h.snapshot.GPUs[0].Sample.Fabric = gpumon.FabricPending
	h.sample(1)
	h.wantCode(health.CodeFabricJoining, health.ActionDrain)
	h.sample(299)
	h.wantCode(health.CodeFabricJoining, health.ActionDrain)
	h.sample(1)
	h.wantCode(health.CodeFabricNotJoined, health.ActionRepair)
	h.restart("boot-1")
	h.sample(1)
	h.wantCode(health.CodeFabricNotJoined, health.ActionRepair)
	h.restoreHardware()
	h.sample(1)
	h.want()
	h.snapshot.GPUs[0].Sample.Fabric = gpumon.FabricPending // after a reset
	h.sample(1)
	h.wantCode(health.CodeFabricJoining, health.ActionDrain)
	h.snapshot.GPUs[0].Sample.Lost = "lost"
	h.sample(2)
	h.want("gpu-lost gpu0 broken")
}

func TestFabric_Health(t *testing.T) {
	type problems = map[gpumon.FabricProblem]bool
	for _, tt := range []struct {
		problems problems
		code     uint32
		action   health.Action
	}{
		{problems{gpumon.FabricRouteUnhealthy: true, gpumon.FabricDegradedBandwidth: true}, health.CodeFabricUnhealthy, health.ActionRepair},
		{problems{gpumon.FabricMisconfigured: true, gpumon.FabricRouteRecovery: true}, health.CodeFabricUnhealthy, health.ActionRepair},
		{problems{gpumon.FabricUnhealthy: true}, health.CodeFabricUnhealthy, health.ActionRepair},
		{problems{gpumon.FabricUnhealthy: true, gpumon.FabricRouteRecovery: true}, health.CodeFabricRecovering, health.ActionDrain},
		{problems{gpumon.FabricTimeoutRecovery: true}, health.CodeFabricRecovering, health.ActionDrain},
		{problems{gpumon.FabricDegradedBandwidth: true}, health.CodeFabricSlow, health.ActionDrain},
		{problems{gpumon.FabricLimitedCapacity: true, gpumon.FabricUnhealthy: false}, health.CodeFabricSlow, health.ActionDrain},
	} {
		t.Run(fmt.Sprint(tt.problems), func(t *testing.T) {
			h := newHost(t)
			s := &h.snapshot.GPUs[0].Sample
			s.Fabric, s.FabricHealth = gpumon.FabricReady, tt.problems
			h.sample(1)
			h.wantCode(tt.code, tt.action)
		})
	}
}

func TestCorrectedErrors_RateIsRecordedAndCountRepaired(t *testing.T) {
	h := newHost(t)
	count := new(uint64(5000))
	h.snapshot.GPUs[0].Sample.ECCCorrected = count
	rise := func(seconds int, perSecond uint64) {
		for range seconds {
			*count += perSecond
			h.sample(1)
		}
	}
	rise(180, 1)
	h.want()
	rise(180, 100)
	h.wantCode(health.CodeCorrected, health.ActionRecord)
	rise(60, 17_000)
	rise(180, 0) // the job has left
	h.wantCode(health.CodeManyCorrected, health.ActionRepair)
	*count = 0
	h.sample(2)
	h.want()
}

func TestPCIeGeneration(t *testing.T) {
	type link struct{ generation, utilization uint64 }
	for _, tt := range []struct {
		name         string
		before, then link // of GPU 0, for three seconds and for ten
		peer         uint64
		want         []string
	}{
		{"idle", link{5, 100}, link{1, 0}, 5, nil},
		{"light load", link{5, 100}, link{2, 30}, 5, nil},
		{"speeding up", link{1, 100}, link{5, 100}, 5, nil},
		{"fallen back from the start", link{1, 100}, link{1, 100}, 1, []string{"pcie-degraded gpu0 degraded"}},
		{"slower than before", link{5, 100}, link{4, 100}, 1, []string{"pcie-degraded gpu0 degraded"}},
		{"slower than its peer", link{4, 100}, link{4, 100}, 5, []string{"pcie-degraded gpu0 degraded"}},
		{"capped by the firmware", link{4, 100}, link{4, 100}, 4, []string{"pcie-degraded gpu0 info"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			h := newHost(t)
			h.holdGPUs(true)
			s, peer := &h.snapshot.GPUs[0].Sample, &h.snapshot.GPUs[1].Sample
			s.PCIeMaxGeneration, peer.PCIeMaxGeneration, peer.PCIeGeneration = new(uint64(5)), new(uint64(5)), &tt.peer
			run := func(l link, seconds int) {
				s.PCIeGeneration, s.Utilization = &l.generation, &l.utilization
				h.sample(seconds)
			}
			run(tt.before, 3)
			h.want()
			run(tt.then, 10)
			h.want(tt.want...)
			h.restart("boot-1")
			run(link{1, 0}, 10)
			h.want(tt.want...)
			*s.Resets++
			h.sample(2)
			h.want()
		})
	}
}

// These readings have the oddities that nvidia-smi shows on healthy machines.
func TestHealthyGPUsRaiseNothing(t *testing.T) {
	for name, readings := range map[string]string{
		"slot with half the lanes": `"pcie_width":8,"pcie_max_width":16,"pcie_generation":4,"pcie_max_generation":4`,
		"replays from the boot":    `"pcie_width":16,"pcie_max_width":16,"pcie_replays":170`,
		"no slowdown temperature":  `"temperature_celsius":53`,
		"uncabled links":           `"links":[{"index":0,"up":false},{"index":1,"up":false}]`,
		"board without health":     `"fabric":"ready"`,
		"rack": `"fabric":"ready","fabric_health":{"unhealthy":false,"route_unhealthy":false},"fabric_domain":"a.32766",` +
			`"sram_threshold_exceeded":false,"ecc_corrected":1`,
	} {
		for _, utilization := range []int{0, 100} {
			t.Run(fmt.Sprint(name, " at ", utilization), func(t *testing.T) {
				h := newHost(t)
				for i := range h.snapshot.GPUs {
					message, err := gpumon.Parse(fmt.Appendf(nil, `{"samples":[{"index":%d,"utilization_percent":%d,%s}]}`, i, utilization, readings))
					if err != nil {
						t.Fatal(err)
					}
					h.snapshot.GPUs[i].Sample = message.Samples[0]
				}
				h.sample(400)
				h.want()
			})
		}
	}
}

func TestKernelLog_FatalErrorsOfDriverAndHost(t *testing.T) {
	const multiBit = "[Hardware Error]:   error_type: 3, multi-bit ECC"
	record := func(number, severity, section string) []string {
		prefix := number + "[Hardware Error]: "
		return []string{prefix + "event severity: " + severity, prefix + " Error 0, type: " + severity, prefix + "  section_type: " + section}
	}
	for _, tt := range []struct {
		lines []string
		want  string // each finding as CHECK:ACTION
	}{
		{[]string{"NVRM: nvGpuOpsReportFatalError: uvm encountered global fatal error 0x60, requiring os reboot to recover."}, "gpu-recovery:repair"},
		{[]string{"NVRM: uvm encountered global fatal error 0x60, requiring os reboot to recover."}, "gpu-recovery:repair"},
		{[]string{"nvidia-uvm: uvm_global.c:370 uvm_global_set_fatal_error_impl[pid:9] Encountered a global fatal error: x"}, "gpu-recovery:repair"},
		{[]string{"NVRM: GPU 0000:01:00.0: RmInitAdapter failed! (0x62:0x40:2015)"}, "gpu-recovery:record"},
		{[]string{"{1}" + multiBit}, "edac:repair"},
		{[]string{multiBit}, "edac:repair"},
		{record("{1}", "recoverable", "memory error"), "edac:repair machine-check:record"},
		{record("{1}", "recoverable", "ARM processor error"), "machine-check:record machine-check:repair"},
		{record("{1}", "recoverable", "PCIe error"), "machine-check:record"},
		{record("{1}", "fatal", "PCIe error"), "machine-check:repair"},
		{append(record("{1}", "corrected", "memory error"), "{1}"+multiBit), ""},
		{append(record("{1}", "corrected", "general processor error"), "{2}"+multiBit), "edac:repair"},
		{slices.Concat([]string{"BERT: Error records from previous boot:"}, record("", "fatal", "memory error"), []string{multiBit}), ""},
		{[]string{"BERT: Error records from previous boot:", "{1}" + multiBit}, "edac:repair"},
		{[]string{"mce: Uncorrected hardware memory error in user-access at 3f2a1000"}, "edac:repair"},
		{[]string{"Memory failure: 0x3f2a1: recovery action for dirty LRU page: Recovered"}, "edac:repair"},
		{[]string{"mce: [Hardware Error]: CPU 4: Machine Check Exception: 7 Bank 1: bd80000000100134"}, "machine-check:repair"},
		{[]string{"[Hardware Error]: Uncorrected, software restartable error."}, "machine-check:repair"},
		{[]string{"mce: [Hardware Error]: Machine check events logged", "mce: [Hardware Error]: CPU 4: Machine Check: 0 Bank 7: 9c00004001010090"}, ""},
		{[]string{"[Hardware Error]: Corrected error, no action required.", "[Hardware Error]: System Fatal error."}, ""},
		{[]string{"MCE: Killing python:42 due to hardware memory corruption fault at 7f00"}, ""},
	} {
		findings := func(forge func(string) string) string {
			h := newHost(t)
			h.sample(1)
			log := &kernelLog{cfg: &h.cfg, gpuErrors: h.gpuErrors}
			// These faults outlast a daemon that starts an hour later.
			sinceBoot := time.Duration(clock.MonotonicMS())*time.Millisecond - time.Hour
			for i, line := range tt.lines {
				log.handleRecord(kmsg.Record{Seq: uint64(i), Text: forge(line), SinceBoot: sinceBoot})
			}
			var got []string
			for _, f := range h.cfg.Reporter.Findings() {
				got = append(got, fmt.Sprint(f.Check, ":", new(health.Config).ActionFor(&f)))
			}
			slices.Sort(got)
			return strings.Join(got, " ")
		}
		if got := findings(func(line string) string { return line }); got != tt.want {
			t.Errorf("%q:\ngot %q, want %q", tt.lines, got, tt.want)
		}
		for _, format := range []string{"%.15s[42]: segfault at 0 ip 0 sp 0 error 4 in %[1]s", "%.15s invoked oom-killer: gfp_mask=0xcc0"} {
			if got := findings(func(line string) string { return fmt.Sprintf(format, line) }); got != "" {
				t.Errorf("a user has forged %q with %q", got, tt.lines)
			}
		}
	}
}
