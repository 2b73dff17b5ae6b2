//go:build cgo

package main

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
	"github.com/NVIDIA/go-nvml/pkg/nvml/mock"

	"muster/gres/gpumon"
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

// mockLibrary returns an NVML with the given devices that delivers events and then fails. A nil
// device is lost. An optional NVML function is available only if mockGPU implements it.
func mockLibrary(events []nvml.EventData, devices ...*mock.Device) *mock.Interface {
	set := &mock.EventSet{
		WaitFunc: func(uint32) (nvml.EventData, nvml.Return) {
			if len(events) == 0 {
				return nvml.EventData{}, nvml.ERROR_UNINITIALIZED
			}
			e := events[0]
			events = events[1:]
			if e.EventType == 0 {
				return e, nvml.Return(e.EventData)
			}
			return e, nvml.SUCCESS
		},
	}
	extensions := &mock.ExtendedInterface{LookupSymbolFunc: func(name string) error {
		if strings.Contains(name, "NvLink") || strings.Contains(name, "Mig") {
			return nil
		}
		return errors.New("undefined symbol")
	}}
	return &mock.Interface{
		InitFunc:           func() nvml.Return { return nvml.SUCCESS },
		ExtensionsFunc:     func() nvml.ExtendedInterface { return extensions },
		DeviceGetCountFunc: func() (int, nvml.Return) { return len(devices), nvml.SUCCESS },
		EventSetCreateFunc: func() (nvml.EventSet, nvml.Return) { return set, nvml.SUCCESS },
		DeviceGetHandleByIndexFunc: func(i int) (nvml.Device, nvml.Return) {
			if devices[i] == nil {
				return nil, nvml.ERROR_GPU_IS_LOST
			}
			return devices[i], nvml.SUCCESS
		},
	}
}

func hasMIG(function string) bool { return function == "MigMode" }

func TestRun_PrintsInventoryAndSamplesThenEvents(t *testing.T) {
	a := mockGPU(0, "NVIDIA A100", 1)
	b := mockGPU(1, "NVIDIA V100", 0, 16, 16)
	xid := nvml.EventData{Device: b, EventType: nvml.EventTypeXidCriticalError, EventData: 13}
	timeout := nvml.EventData{EventData: uint64(nvml.ERROR_TIMEOUT)}
	proc := fstest.MapFS{}
	for _, bus := range []string{"10", "20", "30"} {
		proc["driver/nvidia/gpus/0000:"+bus+":00.0/information"] = &fstest.MapFile{}
	}
	m := &monitor{lib: mockLibrary([]nvml.EventData{timeout, xid, xid}, a, b, nil), proc: proc, interval: time.Hour}
	var out bytes.Buffer
	if err := m.run(&out, false); err == nil || !strings.Contains(err.Error(), "wait for GPU errors") {
		t.Errorf("got %v, want the library's failure", err)
	}
	want := `{"inventory":[{"bus_id":"0000:10:00.0","uuid":"GPU-a","file":"/dev/nvidia0","model":"NVIDIA A100","peers":[{"lanes":1}]},` +
		`{"bus_id":"0000:20:00.0","uuid":"GPU-b","file":"/dev/nvidia1","model":"NVIDIA V100","peers":[{"bus_id":"0000:10:00.0","lanes":2}]}],` +
		`"samples":[{"index":0,"uuid":"GPU-a","bus_id":"0000:10:00.0","model":"NVIDIA A100","resets":0,"links":[{"index":0,"up":true}]},` +
		`{"index":1,"uuid":"GPU-b","bus_id":"0000:20:00.0","model":"NVIDIA V100","resets":0,"links":[{"index":0,"up":true,"peer":"0000:10:00.0"},{"index":1,"up":true,"peer":"0000:10:00.0"}]},` +
		`{"index":2,"bus_id":"0000:30:00.0","lost":"ERROR_GPU_IS_LOST"}]}
{"event":{"index":1,"xid":13}}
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
	m := &monitor{lib: lib, proc: fstest.MapFS{}, interval: time.Hour}
	if err := m.run(&shortPipe{lines: 1, err: closed}, false); !errors.Is(err, closed) {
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

func TestPoll_HungGPU(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hung := mockGPU(0, "A100", 0)
		release := make(chan struct{})
		hung.GetPciInfoFunc = func() (nvml.PciInfo, nvml.Return) {
			<-release
			return nvml.PciInfo{}, nvml.SUCCESS
		}
		var pollers []*poller
		for i, device := range []nvml.Device{hung, mockGPU(1, "A100", 0)} {
			pollers = append(pollers, newPoller(&gpu{index: i, device: device, has: func(string) bool { return false }}))
		}
		m := &monitor{hangTimeout: 30 * time.Second}
		if s := m.poll(pollers, time.Second); s[0].Lost != "" || s[1].Resets == nil {
			t.Errorf("after a second: %+v; want no lost GPU, and readings of GPU 1", s)
		}
		if s := m.poll(pollers, m.hangTimeout); s[0].Lost != "" || !strings.Contains(s[0].Unresponsive, "30s") || s[1].Failure() != "" {
			t.Errorf("after the timeout: %+v; want only GPU 0 unresponsive, and none lost", s)
		}
		close(release)
		if s := m.poll(pollers, time.Second); s[0].Failure() != "" {
			t.Errorf("after the query returned: %+v; want no lost GPU", s)
		}
	})
}

func TestSample_Recovery(t *testing.T) {
	device := mockGPU(0, "H100", 0)
	g := &gpu{device: device, has: func(name string) bool { return name == "FieldValues" }}
	for i, step := range []struct {
		action nvml.DeviceGpuRecoveryAction
		want   gpumon.Recovery
		resets uint64
	}{
		{nvml.GPU_RECOVERY_ACTION_NONE, "", 0},
		{nvml.GPU_RECOVERY_ACTION_DRAIN_P2P, "", 0},
		{nvml.GPU_RECOVERY_ACTION_NONE, "", 0},
		{nvml.GPU_RECOVERY_ACTION_GPU_RESET, gpumon.RecoveryReset, 0},
		{nvml.GPU_RECOVERY_ACTION_NONE, "", 1},
		{nvml.GPU_RECOVERY_ACTION_NODE_REBOOT, gpumon.RecoveryReboot, 1},
	} {
		device.GetFieldValuesFunc = func(fields []nvml.FieldValue) nvml.Return {
			for k := range fields {
				fields[k].ValueType = uint32(nvml.VALUE_TYPE_UNSIGNED_INT)
				binary.NativeEndian.PutUint32(fields[k].Value[:], uint32(step.action))
			}
			return nvml.SUCCESS
		}
		if s := g.sample(); s.Recovery != step.want || *s.Resets != step.resets {
			t.Errorf("step %d: recovery %q after %d resets, want %q after %d", i, s.Recovery, *s.Resets, step.want, step.resets)
		}
	}
}

func TestSample_Errors(t *testing.T) {
	for _, c := range []struct {
		memory, temperature nvml.Return
		isLost              bool
	}{
		{nvml.ERROR_NOT_SUPPORTED, nvml.ERROR_NOT_SUPPORTED, false},
		{nvml.SUCCESS, nvml.ERROR_UNKNOWN, false},
		{nvml.ERROR_UNKNOWN, nvml.ERROR_UNKNOWN, true},
		{nvml.SUCCESS, nvml.ERROR_GPU_IS_LOST, true},
	} {
		device := mockGPU(0, "H100", 0)
		device.GetMemoryInfoFunc = func() (nvml.Memory, nvml.Return) { return nvml.Memory{}, c.memory }
		device.GetTemperatureFunc = func(nvml.TemperatureSensors) (uint32, nvml.Return) { return 0, c.temperature }
		g := &gpu{device: device, has: func(name string) bool { return name == "MemoryInfo" || name == "Temperature" }}
		if s := g.sample(); (s.Lost != "") != c.isLost {
			t.Errorf("%v and %v: lost = %q", c.memory, c.temperature, s.Lost)
		}
	}
}

func TestWatchLostGPUs(t *testing.T) {
	m := &monitor{lib: mockLibrary(nil, nil, mockGPU(1, "H100", 0)), interval: time.Microsecond}
	if err := m.watchLostGPUs(t.Context(), []*gpu{{index: 0}, {index: 1}}); !strings.Contains(err.Error(), "GPU 1 responds again") {
		t.Errorf("got %v, want an exit because of GPU 1", err)
	}
}

func TestThrottleReasons(t *testing.T) {
	for mask, want := range map[uint64]string{1: "[]", 8: "[hardware]", 8 | 64: "[thermal]", 4 | 32: "[power_cap software_thermal]", 8 | 128: "[power_brake]"} {
		if got := fmt.Sprint(throttleReasons(&mask)); got != want {
			t.Errorf("mask %#x: got %s, want %s", mask, got, want)
		}
	}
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
	_, gpus, err := listGPUs(mockLibrary(nil, whole), hasMIG, proc)
	if err != nil {
		t.Fatal(err)
	}
	want := []gpumon.Slice{{UUID: "MIG-a", Instance: 7, Profile: "1g.5gb", File: "/dev/nvidia-caps/nvidia-cap66"}, {UUID: "MIG-c", Instance: 9, Profile: "1g.5gb", File: "/dev/nvidia-caps/nvidia-cap84"}}
	if got := gpus[0].Slices; len(got) != 2 || got[0] != want[0] || got[1] != want[1] {
		t.Errorf("slices %+v, want %+v", got, want)
	}
	if _, gpus, err := listGPUs(mockLibrary(nil, whole), hasMIG, fstest.MapFS{}); err != nil || !gpus[0].LacksSlices() {
		t.Errorf("without the driver's files: %+v, %v; want only that GPU out of service", gpus, err)
	}
}
