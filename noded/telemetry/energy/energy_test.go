package energy

import (
	"testing"
	"testing/fstest"
)

// machine returns a powercap sysfs with two packages, the first with core and DRAM subzones, and a
// platform counter.
func machine() fstest.MapFS {
	sys := fstest.MapFS{}
	for dir, name := range map[string]string{"intel-rapl:0": "package-0", "intel-rapl:0:0": "core", "intel-rapl:0:1": "dram",
		"intel-rapl:1": "package-1", "intel-rapl:2": "psys"} {
		set(sys, dir, "name", name)
		set(sys, dir, "energy_uj", "5000000")
		set(sys, dir, "max_energy_range_uj", "100000000")
	}
	set(sys, "intel-rapl", "enabled", "1")
	return sys
}

func set(sys fstest.MapFS, dir, file, text string) {
	sys["class/powercap/"+dir+"/"+file] = &fstest.MapFile{Data: []byte(text + "\n")}
}

func TestMeter_CountsPackagesAndDRAM(t *testing.T) {
	sys := machine()
	m := NewMeter(sys)
	if n := m.Joules(); n != 0 {
		t.Errorf("%d J before anything was consumed", n)
	}
	for _, step := range []struct {
		dir, now string
		want     uint64
	}{
		{"intel-rapl:0", "7500000", 2},   // 2.5 J
		{"intel-rapl:0:0", "9000000", 2}, // part of the package, so not counted
		{"intel-rapl:2", "9000000", 2},   // psys, not counted
		{"intel-rapl:0:1", "5500000", 3}, // plus 0.5 J of DRAM
		{"intel-rapl:1", "1000000", 99},  // wraps at 100 J: 95 J before, 1 J after
		{"intel-rapl:1", "not now", 99},
		{"intel-rapl:1", "3000000", 101},
	} {
		set(sys, step.dir, "energy_uj", step.now)
		if n := m.Joules(); n != step.want {
			t.Errorf("%s at %s: %d J, want %d", step.dir, step.now, n, step.want)
		}
	}
}

func TestNewMeter_NoCounters(t *testing.T) {
	locked := machine()
	for name, f := range locked {
		if f.Data[0] == '5' {
			delete(locked, name) // unreadable, as without root
		}
	}
	for _, sys := range []fstest.MapFS{{}, locked} {
		if m := NewMeter(sys); m != nil || m.Joules() != 0 {
			t.Errorf("a meter without counters: %+v", m)
		}
	}
}
