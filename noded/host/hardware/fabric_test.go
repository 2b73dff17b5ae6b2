package hardware

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"muster/gres/gpumon"
	"muster/noded/host/inventory"
	"muster/noded/telemetry"
)

func TestNextDomain(t *testing.T) {
	for _, tt := range []struct {
		name, current string
		reported      []string
		want          string
	}{
		{"the fabric comes up", "", []string{"", "a.1"}, "a.1"},
		{"the fabric fails", "a.1", []string{"", ""}, "a.1"},
		{"one GPU strays", "a.1", []string{"a.2", "a.1"}, "a.1"},
		{"the rack is partitioned", "a.1", []string{"a.2", "", "a.2"}, "a.2"},
	} {
		var gpus []telemetry.GPU
		for _, domain := range tt.reported {
			gpus = append(gpus, telemetry.GPU{Sample: gpumon.Sample{Domain: domain}})
		}
		if got := nextDomain(tt.current, gpus); got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}

func TestDetectFabric_OffersNoChannelsThatItCannotCreate(t *testing.T) {
	root := t.TempDir()
	devices := filepath.Join(root, "proc", "devices")
	if err := errors.Join(os.Mkdir(filepath.Dir(devices), 0o755), os.WriteFile(devices, []byte("4001 nvidia-caps-imex-channels\n"), 0o644)); err != nil {
		t.Fatal(err)
	}
	m := newMachine(t, Config{DataDir: t.TempDir(), JobMapDir: t.TempDir(), HostRoot: root, IsDeclared: true, Log: slog.New(slog.DiscardHandler)}, new(inventory.Inventory))
	go m.Sampler.Run(t.Context())
	m.AwaitFirstSnapshot(t.Context(), false) // the host has no /dev
	if got := m.Fabric().IMEX; got != (inventory.IMEX{}) {
		t.Errorf("got %+v, want no channels", got)
	}
}
