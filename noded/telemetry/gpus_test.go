package telemetry

import (
	"fmt"
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	"muster/api/pb"
	"muster/gres"
	"muster/gres/gpumon"
	"muster/noded/host/hostio"
	"muster/noded/host/inventory"
)

func TestGPUTable_MatchesSamples(t *testing.T) {
	byUUID := wholeGPUs("gpu", gres.OtherVendor, "", "")
	byUUID[0].UUID = "b"
	byUUID[1].UUID = "a"
	for _, c := range []struct {
		name     string
		expected []inventory.GPU
		samples  []gpumon.Sample
		want     string // name, GRES indexes and the monitor's index of each GPU
	}{
		{"by order", wholeGPUs("npu", gres.OtherVendor, "", ""), []gpumon.Sample{{Index: 1}, {Index: 0}}, "npu0[0]=0 npu1[1]=1"},
		{"by UUID", byUUID, []gpumon.Sample{{UUID: "a"}, {Index: 1, UUID: "b"}}, "gpu0[0]=1 gpu1[1]=0"},
		{"renumbered after a loss", wholeGPUs("gpu", gres.NVIDIA, "a", "b"), []gpumon.Sample{{BusID: "b"}}, "gpu0[0]=lost gpu1[1]=0"},
		{"no address", wholeGPUs("gpu", gres.NVIDIA, "a", "b"), []gpumon.Sample{{BusID: "a"}, {Index: 1}}, "gpu0[0]=0 gpu1[1]=1"},
		{"none reported", oneGPU(), []gpumon.Sample{}, "gpu0[0]=lost"},
		{"not declared", wholeGPUs("gpu", gres.NVIDIA, "b"), []gpumon.Sample{{BusID: "a"}, {Index: 1, BusID: "b"}}, "gpu0[0]=1 gpu1[]=0"},
	} {
		t.Run(c.name, func(t *testing.T) {
			table := gpuTable{expected: c.expected}
			table.update(c.samples, time.Now())
			var got []string
			for _, gpu := range table.list() {
				index := "lost"
				if gpu.Sample.Lost == "" {
					index = fmt.Sprint(gpu.Sample.Index)
					if name := table.recordEvent(gpumon.Event{Index: gpu.Sample.Index}).Name; name != gpu.Name {
						t.Errorf("an event of %s went to %s", gpu.Name, name)
					}
				}
				got = append(got, fmt.Sprintf("%s%v=%s", gpu.Name, gpu.Indexes, index))
			}
			if text := strings.Join(got, " "); text != c.want {
				t.Errorf("got %s, want %s", text, c.want)
			}
		})
	}
}

func TestCountResets(t *testing.T) {
	var history gpuHistory
	for _, step := range []struct {
		name     string
		reported *uint64
		ours     uint64
		want     uint64
	}{
		{"first sample", new(uint64(4)), 0, 4},
		{"absent", nil, 0, 4},
		{"increase", new(uint64(5)), 0, 5},
		{"monitor restarted", new(uint64(0)), 0, 5},
		{"our reset, not counted by the monitor", new(uint64(0)), 1, 6},
		{"our reset, counted by the monitor", new(uint64(1)), 1, 7},
	} {
		history.pendingResets = step.ours
		if got := history.countResets(step.reported); got != step.want {
			t.Errorf("%s: got %d, want %d", step.name, got, step.want)
		}
	}
}

func TestJobMap(t *testing.T) {
	gpus := []inventory.GPU{
		{Number: 0, Devices: []inventory.Device{{Name: "gpu", Index: 0}}},
		{Number: 2, Devices: []inventory.Device{{Name: "gpu", Index: 1, Parent: "p", Instance: 1}, {Name: "gpu", Index: 2, Parent: "p", Instance: 5}}},
	}
	dir := t.TempDir()
	writeFiles(t, dir, map[string]string{"3": "6", "README": "kept"})
	assignments := append(
		Assign(7, []*pb.AllocatedGres{{Name: "gpu", Index: []uint32{0, 2}}, {Name: "fpga", Index: []uint32{1}}}, gpus),
		Assign(8, []*pb.AllocatedGres{{Name: "gpu", Index: []uint32{0}}}, gpus)...)
	if err := NewJobMap(dir, slog.Default()).write(assignments); err != nil {
		t.Fatal(err)
	}
	entries, _ := os.ReadDir(dir)
	var got string
	for _, entry := range entries {
		got += fmt.Sprintf("%s=%q ", entry.Name(), hostio.Local(dir).Text(entry.Name()))
	}
	if want := `0="7\n8" 2.5="7" README="kept" `; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestGPUTable_DoesNotResetInMIGMode(t *testing.T) {
	for _, isInMIGMode := range []bool{false, true} {
		table := gpuTable{expected: oneGPU()}
		table.update([]gpumon.Sample{{MIG: &isInMIGMode}}, time.Now())
		if _, err := table.monitorIndex("gpu0"); (err != nil) != isInMIGMode || table.list()[0].HasChangedMode() != isInMIGMode {
			t.Errorf("in MIG mode: %t; got %v and %+v", isInMIGMode, err, table.list())
		}
	}
}
