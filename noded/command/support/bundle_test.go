package support

import (
	"context"
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/google/go-cmp/cmp"

	"muster/gres"
	"muster/health"
	"muster/noded/health/checks"
	"muster/noded/host/hostio"
	"muster/noded/host/inventory"
	"muster/noded/telemetry"
)

// TestReplay replays each bundle in testdata. Its interpretation is the expected result, except for the keys that
// have been removed from it.
func TestReplay(t *testing.T) {
	files, _ := filepath.Glob("testdata/*.json")
	if len(files) == 0 {
		t.Fatal("testdata has no bundle")
	}
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			data, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			want := decode[map[string]any](t, data)["interpretation"]
			got := decode[any](t, encode(t, decode[*Bundle](t, data).Replay(t.Context())))
			if diff := cmp.Diff(want, withKeysOf(got, want)); diff != "" {
				t.Errorf("interpretation (-recorded +replayed):\n%s", diff)
			}
		})
	}
}

// withKeysOf removes the keys from the objects in a JSON value that the same objects in model lack.
func withKeysOf(value, model any) any {
	switch value := value.(type) {
	case map[string]any:
		object, _ := model.(map[string]any)
		for key := range value {
			if _, ok := object[key]; ok {
				value[key] = withKeysOf(value[key], object[key])
			} else if object != nil {
				delete(value, key)
			}
		}
	case []any:
		list, _ := model.([]any)
		for i := range min(len(value), len(list)) {
			value[i] = withKeysOf(value[i], list[i])
		}
	}
	return value
}

func encode(t *testing.T, value any) []byte {
	t.Helper()
	data, err := json.Marshal(value)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func decode[T any](t *testing.T, data []byte) (value T) {
	t.Helper()
	if err := json.Unmarshal(data, &value); err != nil {
		t.Fatal(err)
	}
	return value
}

// newSource returns a node with one accelerator, whose tools print the given outputs.
func newSource(vendor gres.Vendor, outputs map[string]string) *Source {
	const address = "0000:18:00.0"
	files := fstest.MapFS{}
	for name, content := range map[string]string{
		"sys/bus/pci/devices/" + address + "/class":  "0x120000",
		"sys/bus/pci/devices/" + address + "/vendor": vendor.PCIID(),
		"sys/class/infiniband/mlx5_0/ports/1/state":  "4: ACTIVE",
		"sys/class/infiniband/mlx5_0/device/vendor":  "0x15b3",
		"sys/class/infiniband/mlx5_0/device/vpd":     "\x82\xff\x00",
		"sys/devices/system/edac/mc/mc0/ue_count":    "1",
		"proc/cmdline": "hunter2",
	} {
		files[name] = &fstest.MapFile{Data: []byte(content)}
	}
	run := func(_ context.Context, tool string, args ...string) ([]byte, error) {
		if output, ok := outputs[tool+" "+strings.Join(args, " ")]; ok {
			return []byte(output), nil
		}
		return nil, fs.ErrNotExist
	}
	setup := &telemetry.Setup{Monitored: []inventory.GPU{{BusID: address, Vendor: vendor, GRES: "gpu", Devices: []inventory.Device{{Name: "gpu"}}}}}
	if vendor != gres.NVIDIA {
		setup.BuiltIn = vendor
	}
	return &Source{Host: hostio.Host{FS: files, Run: run}, Site: checks.Site{Checks: health.DefaultCheckConfig()}, Telemetry: setup}
}

func TestRecord_ReplaysTheSame(t *testing.T) {
	src := newSource(gres.Ascend, map[string]string{"npu-smi info": "a new format"})
	src.KernelLog = []string{"NVRM: Xid (PCI:0000:18:00): 79, GPU has fallen off the bus."}
	recorded := Record(t.Context(), src, time.Now())
	var found []string
	for _, f := range recorded.Interpretation.Findings {
		found = append(found, fmt.Sprint(f.Check, " ", f.Device))
	}
	if diff := cmp.Diff([]string{"edac mc0", "unmonitored gpu0", "xid gpu0"}, found); diff != "" {
		t.Errorf("findings (-want +got):\n%s", diff)
	}
	decoded := decode[*Bundle](t, encode(t, recorded))
	if diff := cmp.Diff(recorded.Input.Host, decoded.Input.Host); diff != "" {
		t.Errorf("raw readings (-recorded +decoded):\n%s", diff)
	}
	if diff := cmp.Diff(recorded.Interpretation, decoded.Replay(t.Context())); diff != "" {
		t.Errorf("interpretation (-recorded +replayed):\n%s", diff)
	}
}

func TestRecord_LeavesOutSecrets(t *testing.T) {
	for vendor, outputs := range map[gres.Vendor]map[string]string{
		gres.NVIDIA:    {"nvidia-smi -q -x": "<gpu><processes>\n<name>hunter2</name>\n</processes>kept</gpu>"},
		gres.Ascend:    {"npu-smi info": "kept\n| NPU Chip | Process id | Process name |\n| 0 0 | 7 | hunter2 |\n"},
		gres.Cambricon: {"cnmon info": "Card 0\n    Processes   :\n        Process : 0\n\n            cmdline : a hunter2\nCUDA=hunter2\nCard 1\n    kept : 1\n"},
	} {
		src := newSource(vendor, outputs)
		src.KernelLog = []string{"Kernel command line: hunter2", "mlx5_core 0000:01:00.0: kept"}
		src.DaemonLog = []string{
			`level=WARN msg="launch failed" job=7 err=hunter2`,
			`level=DEBUG msg=request body=hunter2`,
			`level=WARN msg=kept url=https://bob:hunter2@example.com/x?sig=hunter2 join_token=hunter2 password="a hunter2"`,
		}
		text := string(encode(t, Record(t.Context(), src, time.Now())))
		if strings.Contains(text, "hunter2") || strings.Count(text, "kept") != 3 {
			t.Errorf("%s: the bundle has a secret, or lacks a harmless line:\n%s", vendor, text)
		}
	}
}
