//go:build cgo

package main

import (
	"bytes"
	"errors"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
	"github.com/NVIDIA/go-nvml/pkg/nvml/mock"

	"muster/gres/topo"
)

// mockGPU returns a GPU with the given number of links to NVSwitches, plus one link to the GPU on
// each peer bus.
func mockGPU(minor int, model string, switches int, peers ...uint32) *mock.Device {
	return &mock.Device{
		GetPciInfoFunc: func() (nvml.PciInfo, nvml.Return) {
			return nvml.PciInfo{Bus: uint32(16 * (minor + 1))}, nvml.SUCCESS
		},
		GetUUIDFunc:        func() (string, nvml.Return) { return "GPU-" + string(rune('a'+minor)), nvml.SUCCESS },
		GetMinorNumberFunc: func() (int, nvml.Return) { return minor, nvml.SUCCESS },
		GetNameFunc:        func() (string, nvml.Return) { return model, nvml.SUCCESS },
		GetMigModeFunc:     func() (int, int, nvml.Return) { return 0, 0, nvml.ERROR_NOT_SUPPORTED },
		GetNvLinkStateFunc: func(i int) (nvml.EnableState, nvml.Return) {
			if i < switches+len(peers) {
				return nvml.FEATURE_ENABLED, nvml.SUCCESS
			}
			return 0, nvml.ERROR_INVALID_ARGUMENT
		},
		GetNvLinkRemoteDeviceTypeFunc: func(i int) (nvml.IntNvLinkDeviceType, nvml.Return) {
			if i < switches {
				return nvml.NVLINK_DEVICE_TYPE_SWITCH, nvml.SUCCESS
			}
			return nvml.NVLINK_DEVICE_TYPE_GPU, nvml.SUCCESS
		},
		GetNvLinkRemotePciInfoFunc: func(i int) (nvml.PciInfo, nvml.Return) {
			return nvml.PciInfo{Bus: peers[i-switches]}, nvml.SUCCESS
		},
		RegisterEventsFunc: func(uint64, nvml.EventSet) nvml.Return { return nvml.SUCCESS },
	}
}

// mockLibrary returns an NVML with the given devices that delivers events and then fails.
func mockLibrary(events []nvml.EventData, devices ...*mock.Device) *mock.Interface {
	set := &mock.EventSet{
		FreeFunc: func() nvml.Return { return nvml.SUCCESS },
		WaitFunc: func(uint32) (nvml.EventData, nvml.Return) {
			if len(events) == 0 {
				return nvml.EventData{}, nvml.ERROR_GPU_IS_LOST
			}
			e := events[0]
			events = events[1:]
			if e.EventType == 0 {
				return e, nvml.ERROR_TIMEOUT
			}
			return e, nvml.SUCCESS
		},
	}
	return &mock.Interface{
		InitFunc:                   func() nvml.Return { return nvml.SUCCESS },
		ShutdownFunc:               func() nvml.Return { return nvml.SUCCESS },
		DeviceGetCountFunc:         func() (int, nvml.Return) { return len(devices), nvml.SUCCESS },
		DeviceGetHandleByIndexFunc: func(i int) (nvml.Device, nvml.Return) { return devices[i], nvml.SUCCESS },
		EventSetCreateFunc:         func() (nvml.EventSet, nvml.Return) { return set, nvml.SUCCESS },
	}
}

func TestRun_PrintsGPUsThenErrors(t *testing.T) {
	a := mockGPU(0, "NVIDIA A100-SXM4-80GB", 12)
	b := mockGPU(1, "NVIDIA V100", 0, 16, 16)
	lib := mockLibrary([]nvml.EventData{{}, {Device: b, EventType: nvml.EventTypeXidCriticalError, EventData: 79}}, a, b)
	var out bytes.Buffer
	err := run(lib, &out, false)
	if err == nil || !strings.Contains(err.Error(), "wait for GPU errors") {
		t.Errorf("got %v, want the library's failure", err)
	}
	want := `{"gpus":[{"bus":"0000:10:00.0","uuid":"GPU-a","minor":0,"model":"NVIDIA A100-SXM4-80GB","links":[{"lanes":12}]},` +
		`{"bus":"0000:20:00.0","uuid":"GPU-b","minor":1,"model":"NVIDIA V100","links":[{"to":"0000:10:00.0","lanes":2}]}]}
{"error":{"uuid":"GPU-b","xid":79}}
`
	if out.String() != want {
		t.Errorf("%s\nwant\n%s", out.String(), want)
	}
}

// The program must exit when noded stops reading its output.
func TestRun_ExitsWhenReaderCloses(t *testing.T) {
	a := mockGPU(0, "NVIDIA A100-SXM4-80GB", 0)
	lib := mockLibrary([]nvml.EventData{{Device: a, EventType: nvml.EventTypeXidCriticalError, EventData: 79}}, a)
	closed := errors.New("closed")
	if err := run(lib, &shortPipe{lines: 1, err: closed}, false); !errors.Is(err, closed) {
		t.Errorf("got %v, want the write error", err)
	}
}

type shortPipe struct {
	lines int
	err   error
}

func (p *shortPipe) Write(b []byte) (int, error) {
	if p.lines == 0 {
		return 0, p.err
	}
	p.lines--
	return len(b), nil
}

func TestListGPUs_MIG(t *testing.T) {
	whole := mockGPU(3, "NVIDIA A100-SXM4-40GB", 0)
	whole.GetMigModeFunc = func() (int, int, nvml.Return) { return nvml.DEVICE_MIG_ENABLE, 1, nvml.SUCCESS }
	whole.GetMaxMigDeviceCountFunc = func() (int, nvml.Return) { return 3, nvml.SUCCESS }
	whole.GetMigDeviceHandleByIndexFunc = func(i int) (nvml.Device, nvml.Return) {
		if i == 1 {
			return nil, nvml.ERROR_NOT_FOUND
		}
		return &mock.Device{
			GetUUIDFunc:          func() (string, nvml.Return) { return "MIG-" + string(rune('a'+i)), nvml.SUCCESS },
			GetNameFunc:          func() (string, nvml.Return) { return "NVIDIA A100-SXM4-40GB MIG 1g.5gb", nvml.SUCCESS },
			GetGpuInstanceIdFunc: func() (int, nvml.Return) { return 7 + i, nvml.SUCCESS },
		}, nvml.SUCCESS
	}
	access := func(minor string) *fstest.MapFile {
		return &fstest.MapFile{Data: []byte("DeviceFileMinor: " + minor + "\nDeviceFileMode: 292\nDeviceFileModify: 1\n")}
	}
	proc := fstest.MapFS{"driver/nvidia/capabilities/gpu3/mig/gi7/access": access("66"), "driver/nvidia/capabilities/gpu3/mig/gi9/access": access("84")}
	_, gpus, err := listGPUs(mockLibrary(nil, whole), proc)
	if err != nil {
		t.Fatal(err)
	}
	want := []topo.MIGSlice{{UUID: "MIG-a", Profile: "1g.5gb", File: "/dev/nvidia-caps/nvidia-cap66"}, {UUID: "MIG-c", Profile: "1g.5gb", File: "/dev/nvidia-caps/nvidia-cap84"}}
	if got := gpus[0].Slices; len(got) != 2 || got[0] != want[0] || got[1] != want[1] {
		t.Errorf("slices %+v, want %+v", got, want)
	}
	if _, _, err := listGPUs(mockLibrary(nil, whole), fstest.MapFS{}); err == nil || !strings.Contains(err.Error(), "gpu3/mig/gi7/access") {
		t.Errorf("without the driver's files: %v", err)
	}
}
