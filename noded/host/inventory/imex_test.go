package inventory

import (
	"testing"
	"testing/fstest"

	"muster/noded/host/hostio"
)

func TestDetectIMEX(t *testing.T) {
	const older = "Character devices:\n  1 mem\n195 nvidia\n238 nvidia-caps\n"
	const newer = older + "237 nvidia-caps-imex-channels\n\nBlock devices:\n  7 loop\n"
	for _, tt := range []struct {
		devices, params string
		want            IMEX
		highest         uint32
	}{
		{older, "", IMEX{}, 0},
		{newer, "", IMEX{237, 2048}, 2047},
		{newer, "ResmanDebugLevel: 4294967295\nImexChannelCount: 64\nCreateImexChannel0: 1\n", IMEX{237, 64}, 63},
	} {
		files := fstest.MapFS{"proc/devices": {Data: []byte(tt.devices)}, "proc/driver/nvidia/params": {Data: []byte(tt.params)}}
		if got := DetectIMEX(hostio.Host{FS: files}); got != tt.want || got.HighestChannel() != tt.highest {
			t.Errorf("%q, %q: got %+v, want %+v with channels up to %d", tt.devices, tt.params, got, tt.want, tt.highest)
		}
	}
}
