package noded

import (
	"os"
	"path/filepath"
	"testing"
)

// The energy consumed while a job is on the node appears in its final report.
func TestReport_IncludesEnergy(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	zone := filepath.Join(dir, "class/powercap/intel-rapl:0")
	if err := os.MkdirAll(zone, 0o755); err != nil {
		t.Fatal(err)
	}
	write := func(name, text string) {
		t.Helper()
		if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	counter := filepath.Join(zone, "energy_uj")
	write(filepath.Join(zone, "name"), "package-0\n")
	write(filepath.Join(zone, "max_energy_range_uj"), "262143328850\n")
	write(counter, "262143000000\n")
	declare := filepath.Join(dir, "declare.json")
	write(declare, `{"sockets":1,"cores_per_socket":4,"threads":1,"memory_mb":1000,"counters":"`+dir+`"}`)
	s := newTestNode(t, func(c *Config) { c.InventoryFile = declare })
	s.launch(1, "echo yes >began; while [ -e began ]; do sleep 0.05; done", stdout("o"))
	s.waitForOutput("began", "yes")
	write(counter, "41671150\n") // the counter wrapped: 0.32885 J before, 41.67115 J after
	if err := os.Remove(filepath.Join(s.work, "began")); err != nil {
		t.Fatal(err)
	}
	s.waitReleased(1)
	joules := uint64(0)
	s.mu.Lock()
	for _, r := range s.reports {
		joules += r.Joules
	}
	s.mu.Unlock()
	if joules != 42 {
		t.Errorf("reported %d J, want 42", joules)
	}
}
