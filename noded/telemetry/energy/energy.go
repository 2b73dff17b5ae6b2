// Package energy measures a machine's energy consumption with the RAPL counters of its processors
// and memory, which Linux exposes through powercap.
package energy

import (
	"io/fs"
	"math"
	"strconv"
	"strings"
	"sync"
	"time"
)

// MaxReadInterval is the longest allowed time between two calls of Meter.Joules. The counters wrap
// at about 60,000 J, which takes about ten minutes for memory and five for a processor.
const MaxReadInterval = time.Minute

// Meter sums the energy counters of one machine. It is safe for concurrent use.
type Meter struct {
	sys         fs.FS
	mu          sync.Mutex
	zones       []zone
	microjoules uint64 // microjoules since NewMeter
}

// zone is one powercap counter.
type zone struct {
	file   string
	last   uint64 // last reading, in microjoules
	wrapAt uint64 // value at which the counter wraps
}

// NewMeter returns a meter for the package and DRAM counters under sys, normally /sys. It returns
// nil if none is readable, as on most virtual machines and without root.
func NewMeter(sys fs.FS) *Meter {
	const dir = "class/powercap"
	entries, err := fs.ReadDir(sys, dir)
	if err != nil {
		return nil
	}
	m := &Meter{sys: sys}
	for _, e := range entries {
		zoneDir := dir + "/" + e.Name()
		name, err := fs.ReadFile(sys, zoneDir+"/name")
		// Core and graphics zones are part of their package, and psys counts everything again.
		if err != nil || !strings.HasPrefix(string(name), "package-") && strings.TrimSpace(string(name)) != "dram" {
			continue
		}
		z := zone{file: zoneDir + "/energy_uj", wrapAt: math.MaxUint64}
		if n, ok := m.readUint(zoneDir + "/max_energy_range_uj"); ok {
			z.wrapAt = n
		}
		if n, ok := m.readUint(z.file); ok {
			z.last = n
			m.zones = append(m.zones, z)
		}
	}
	if len(m.zones) == 0 {
		return nil
	}
	return m
}

// Joules returns the energy consumed since NewMeter, or 0 if m is nil. A counter that is
// temporarily unreadable catches up on a later call.
func (m *Meter) Joules() uint64 {
	if m == nil {
		return 0
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for i := range m.zones {
		z := &m.zones[i]
		now, ok := m.readUint(z.file)
		if !ok {
			continue
		}
		if now < z.last {
			m.microjoules += z.wrapAt - z.last
			z.last = 0
		}
		m.microjoules += now - z.last
		z.last = now
	}
	return m.microjoules / 1_000_000
}

func (m *Meter) readUint(file string) (uint64, bool) {
	text, err := fs.ReadFile(m.sys, file)
	if err != nil {
		return 0, false
	}
	n, err := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64)
	return n, err == nil
}
