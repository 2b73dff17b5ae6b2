//go:build cgo

package main

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
	"github.com/NVIDIA/go-nvml/pkg/nvml/mock"

	"muster/gres/gpumon"
)

func hasOnly(functions ...string) features {
	return func(name string) bool { return slices.Contains(functions, name) }
}

func TestSample_ModesThatChangeMeanwhileExplainTheLinks(t *testing.T) {
	for _, changesTo := range []int{0, 1} {
		mode := 1 - changesTo
		device := mockGPU(0, "H100", 0)
		device.GetMigModeFunc = func() (int, int, nvml.Return) { return mode, mode, nvml.SUCCESS }
		device.GetPerformanceStateFunc = func() (nvml.Pstates, nvml.Return) { return nvml.Pstates(8 * mode), nvml.SUCCESS }
		device.GetPcieReplayCounterFunc = func() (int, nvml.Return) {
			mode = changesTo
			return 0, nvml.SUCCESS
		}
		g := &gpu{device: device, has: hasOnly("MigMode", "PerformanceState", "PcieReplayCounter")}
		for _, want := range []int{1, changesTo} {
			if s := g.sample(); *s.MIG != (want == 1) || *s.PerformanceState != uint64(8*want) {
				t.Errorf("change to %d: got MIG %t in P%d", changesTo, *s.MIG, *s.PerformanceState)
			}
		}
	}
}

func TestSample_DisplayAndMemoryFlags(t *testing.T) {
	for _, result := range []nvml.Return{nvml.SUCCESS, nvml.ERROR_NOT_SUPPORTED} {
		device := mockGPU(0, "V100", 0)
		enabled := func() (nvml.EnableState, nvml.Return) { return nvml.FEATURE_ENABLED, result }
		device.GetDisplayActiveFunc, device.GetRetiredPagesPendingStatusFunc = enabled, enabled
		device.GetUnrepairableMemoryFlag_v1Func = func() (nvml.UnrepairableMemoryStatus_v1, nvml.Return) {
			return nvml.UnrepairableMemoryStatus_v1{BUnrepairableMemory: 1}, result
		}
		device.GetNumaNodeIdFunc = func() (int, nvml.Return) { return 1, result }
		g := &gpu{device: device, has: hasOnly("DisplayActive", "RetiredPagesPendingStatus", "UnrepairableMemoryFlag_v1", "NumaNodeId")}
		g.isNUMANode = isNUMANode(device, g.has, fstest.MapFS{}, "0009:01:00.0")
		s := g.sample()
		if got := []bool{s.HasDisplay, s.RetirementPending, s.MemoryUnrepairable, s.IsNUMANode}; slices.Contains(got, result != nvml.SUCCESS) {
			t.Errorf("%v: got %v", result, got)
		}
	}
	if !isNUMANode(nil, hasOnly(), fstest.MapFS{"driver/nvidia/gpus/0009:01:00.0/numa_status": {}}, "0009:01:00.0") {
		t.Error("the driver's file does not count")
	}
}

func TestSample_PendingRepairIsAFaultUntilTheReset(t *testing.T) {
	var status nvml.RepairStatus
	var banks nvml.EccBankRemapperStatus_v1
	device := mockGPU(0, "B200", 0)
	device.GetRepairStatusFunc = func() (nvml.RepairStatus, nvml.Return) { return status, nvml.SUCCESS }
	device.GetBankRemapperStatus_v1Func = func() (nvml.EccBankRemapperStatus_v1, nvml.Return) { return banks, nvml.SUCCESS }
	g := &gpu{device: device, has: hasOnly("RepairStatus", "BankRemapperStatus_v1")}
	for part, flag := range map[string]*uint32{"channel": &status.BChannelRepairPending, "compute": &status.BTpcRepairPending, "bank": &banks.BPending} {
		*flag = 1
		if got := g.sample().Faults; len(got) != 1 || got[0].Severity != "degraded" || !strings.Contains(got[0].Text, part) {
			t.Errorf("%s: got %+v", part, got)
		}
		*flag = 0
		if got := g.sample().Faults; got != nil {
			t.Errorf("%s: got %+v after the reset", part, got)
		}
	}
}

func TestRun_GPUThatRefusesEventsLeavesAllSampled(t *testing.T) {
	refusing := mockGPU(0, "H100", 0)
	refusing.RegisterEventsFunc = func(uint64, nvml.EventSet) nvml.Return { return nvml.ERROR_UNKNOWN }
	m := &monitor{lib: mockLibrary(nil, refusing, mockGPU(1, "H100", 0)), proc: fstest.MapFS{}, interval: time.Hour}
	var out bytes.Buffer
	if err := m.run(&out, false); !strings.Contains(err.Error(), "wait for GPU errors") {
		t.Fatalf("got %v, want the end of the events", err)
	}
	message, err := gpumon.Parse(out.Bytes())
	if err != nil || len(message.Samples) != 2 || len(message.Samples[0].Faults) != 1 || message.Samples[1].Faults != nil {
		t.Errorf("got %s, %v; want two samples, and a fault in the first", &out, err)
	}
}

func TestDescribeMIGDevice_ComputeInstanceHasItsOwnFile(t *testing.T) {
	part := &mock.Device{
		GetUUIDFunc:              func() (string, nvml.Return) { return "MIG-a", nvml.SUCCESS },
		GetNameFunc:              func() (string, nvml.Return) { return "NVIDIA H100 80GB HBM3 MIG 1c.3g.40gb", nvml.SUCCESS },
		GetGpuInstanceIdFunc:     func() (int, nvml.Return) { return 1, nvml.SUCCESS },
		GetComputeInstanceIdFunc: func() (int, nvml.Return) { return 2, nvml.SUCCESS },
	}
	proc := fstest.MapFS{"driver/nvidia/capabilities/gpu0/mig/gi1/ci2/access": {Data: []byte("DeviceFileMinor: 15\n")}}
	if s, err := describeMIGDevice(part, 0, proc); err != nil || s.File != "/dev/nvidia-caps/nvidia-cap15" {
		t.Errorf("got %+v, %v", s, err)
	}
}
