package builtin

import (
	"context"
	"io/fs"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/google/go-cmp/cmp"

	"muster/gres"
	"muster/gres/gpumon"
	"muster/noded/host/hostio"
	"muster/noded/host/inventory"
)

func TestHygon_FallsBackToItsTool(t *testing.T) {
	const card = `{"card0": {"Card Series": "K100", "": "", "DCU use (%)": "97", "Average Graphics Package Power (W)": "250.5",
		"Temperature (Sensor junction) (C)": "61.0", "Temperature (Sensor mem) (C)": "N/A",
		"vram Total Memory (MiB)": "4", "vram Total Used Memory (MiB)": "1"}}`
	installed := "rocm-smi"
	read := func(output string, busIDs ...string) gpumon.Sample {
		run := func(_ context.Context, tool string, _ ...string) ([]byte, error) {
			if tool != installed {
				return nil, fs.ErrNotExist
			}
			return []byte(output), nil
		}
		var gpus []inventory.GPU
		for i, busID := range busIDs {
			gpus = append(gpus, inventory.GPU{Number: i, BusID: busID})
		}
		return Read(t.Context(), hostio.Host{FS: fstest.MapFS{}, Run: run}, gres.Hygon, gpus)[0]
	}
	want := gpumon.Sample{
		BusID: "0000:05:00.0", Model: "K100", Utilization: new(uint64(97)), Power: new(uint64(250_500)), Temperature: new(uint64(61)),
		MemoryTotal: new(uint64(4 << 20)), MemoryUsed: new(uint64(1 << 20)),
	}
	if diff := cmp.Diff(want, read(card, "0000:05:00.0")); diff != "" {
		t.Errorf("sample (-want +got):\n%s", diff)
	}
	installed = "hy-smi"
	if diff := cmp.Diff(want, read(strings.ReplaceAll(card, "DCU", "HCU"), "0000:05:00.0")); diff != "" {
		t.Errorf("sample of hy-smi (-want +got):\n%s", diff)
	}
	for reason, sample := range map[string]gpumon.Sample{
		"printed an unknown format":   read(`{"card0": {"VRAM": "4"}}`, "0000:05:00.0"),
		"hy-smi printed an unknown":   read(strings.ReplaceAll(card, "DCU", "XCU"), "0000:05:00.0"),
		"does not list the 2 devices": read(card, "0000:05:00.0", "0000:06:00.0"),
	} {
		if !strings.Contains(sample.Unmonitored, reason) || sample.Lost != "" {
			t.Errorf("got %+v, want it unmonitored because the tool %s", sample, reason)
		}
	}
}
