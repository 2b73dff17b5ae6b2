package topo

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"muster/gres"
	"muster/gres/gpumon"
)

// fourGPUs returns NVIDIA cards a to d, whose files are numbered in the opposite order. The last has two MIG slices.
func fourGPUs() []Card {
	var cards []Card
	for i, bus := range []string{"a", "b", "c", "d"} {
		device := gpumon.Device{BusID: bus, UUID: "GPU-" + bus, File: gres.NVIDIA.DeviceFile(3 - i)}
		cards = append(cards, Card{Slot: Slot{BusID: bus}, Vendor: gres.NVIDIA, Use: ForJobs, IsListed: true, Devices: []gpumon.Device{device}})
	}
	cards[3].Devices[0].MIG = true
	cards[3].Devices[0].Slices = []gpumon.Slice{{UUID: "MIG-x", File: "/dev/cap0"}, {UUID: "MIG-y", File: "/dev/cap1"}}
	return cards
}

func TestGrant(t *testing.T) {
	const privileged = "nvidia0 nvidia1 nvidia2 nvidia3 cap0 cap1"
	const nothing = "[] exposed [nvidia0 nvidia1 nvidia2 nvidia3]"
	for name, tc := range map[string]struct {
		env, files, mount string
		isUnlisted        bool
		want, wantErr     string
	}{
		"files":               {files: "nvidia2", want: "[GPU-b] exposed []"},
		"CDI":                 {env: "NVIDIA_VISIBLE_DEVICES=void MUSTER_GPU_COUNT=1", files: "nvidia2", want: "[GPU-b] exposed []"},
		"no files":            {env: "NVIDIA_VISIBLE_DEVICES=all", isUnlisted: true, want: "[] exposed []"},
		"UUIDs":               {env: "NVIDIA_VISIBLE_DEVICES=GPU-a,GPU-c", files: privileged, want: "[GPU-a GPU-c] exposed [nvidia0 nvidia2]"},
		"index":               {env: "NVIDIA_VISIBLE_DEVICES=1", files: privileged, want: "[GPU-b] exposed [nvidia0 nvidia1 nvidia3]"},
		"CDI name":            {env: "NVIDIA_VISIBLE_DEVICES=nvidia.com/gpu=1", files: privileged, want: "[GPU-b] exposed [nvidia0 nvidia1 nvidia3]"},
		"slice":               {env: "NVIDIA_VISIBLE_DEVICES=MIG-y", files: privileged, want: "[MIG-y] exposed [nvidia1 nvidia2 nvidia3]"},
		"mounts":              {env: "NVIDIA_VISIBLE_DEVICES=all", mount: "GPU-c", files: privileged, want: "[GPU-c] exposed [nvidia0 nvidia2 nvidia3]"},
		"whole host":          {env: "MUSTER_GPU_COUNT=5", files: privileged, want: "[GPU-a GPU-b GPU-c MIG-x MIG-y] exposed []"},
		"none":                {env: "NVIDIA_VISIBLE_DEVICES=none", files: privileged, isUnlisted: true, want: nothing},
		"none requested":      {env: "NVIDIA_VISIBLE_DEVICES=all MUSTER_GPU_COUNT=0", files: privileged, isUnlisted: true, want: nothing},
		"unknown share":       {env: "NVIDIA_VISIBLE_DEVICES=void MUSTER_GPU_COUNT=2", files: privileged, want: nothing, wantErr: "can open 5"},
		"unknown request":     {env: "NVIDIA_VISIBLE_DEVICES=all", files: privileged, want: nothing, wantErr: "set MUSTER_GPU_COUNT"},
		"malformed request":   {env: "MUSTER_GPU_COUNT=all", files: privileged, want: nothing, wantErr: "want the number"},
		"unfulfilled request": {env: "MUSTER_GPU_COUNT=1", isUnlisted: true, want: "[] exposed []", wantErr: "has none"},
		"silent driver":       {env: "MUSTER_GPU_COUNT=1", files: "nvidia2", isUnlisted: true, want: "[] exposed []", wantErr: "until their driver"},
	} {
		t.Run(name, func(t *testing.T) {
			env := map[string]string{"KUBERNETES_SERVICE_HOST": "10.0.0.1"}
			for entry := range strings.FieldsSeq(tc.env) {
				key, value, _ := strings.Cut(entry, "=")
				env[key] = value
			}
			root := fstest.MapFS{}
			if tc.mount != "" {
				root[nvidiaListDir+"/"+tc.mount] = &fstest.MapFile{}
			}
			cards := fourGPUs()
			for i := range cards {
				if tc.isUnlisted {
					cards[i].IsListed, cards[i].Devices = false, nil
				}
			}
			g := (&Host{root: root}).Grant(cards, Container{
				Getenv: func(name string) string { return env[name] },
				CanOpen: func(file string) bool {
					return slices.Contains(strings.Fields(tc.files), strings.TrimPrefix(file, "/dev/"))
				},
			})
			if got := describeGrant(g); got != tc.want {
				t.Errorf("got %s, want %s", got, tc.want)
			}
			if (g.Err != nil) != (tc.wantErr != "") || !strings.Contains(fmt.Sprint(g.Err), tc.wantErr) {
				t.Errorf("got error %v, want %q", g.Err, tc.wantErr)
			}
		})
	}
}

func describeGrant(g Grant) string {
	var uuids []string
	for _, c := range g.Cards {
		for _, d := range c.Devices {
			for _, s := range d.Slices {
				uuids = append(uuids, s.UUID)
			}
			if d.Slices == nil {
				uuids = append(uuids, d.UUID)
			}
		}
	}
	return strings.ReplaceAll(fmt.Sprint(uuids, " exposed ", g.Exposed), "/dev/", "")
}

func TestHideForeignNICs(t *testing.T) {
	root := fstest.MapFS{}
	for i, bus := range []string{"a", "b"} {
		root[pciDevices+bus+"/class"] = &fstest.MapFile{Data: []byte("0x020700")}
		root[fmt.Sprint(pciDevices, bus, "/infiniband/mlx5_", i)] = &fstest.MapFile{}
		root[fmt.Sprint(pciDevices, bus, "/infiniband_verbs/uverbs", i)] = &fstest.MapFile{}
	}
	h, err := Scan(root)
	if err != nil {
		t.Fatal(err)
	}
	h.HideForeignNICs(Container{CanOpen: func(file string) bool { return file == "/dev/infiniband/uverbs1" }})
	if nics := h.nics(9); len(nics) != 1 || nics[0].name != "mlx5_1" {
		t.Errorf("got %+v, want only mlx5_1", nics)
	}
}
