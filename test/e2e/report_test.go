package e2e

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"

	"muster/test/framework/cluster"
)

// Reports run as cron would run them, with a minimal environment and two at a time, are complete
// even during a leader failover.
func TestReport_DuringFailover(t *testing.T) {
	t.Parallel()
	c := cluster.Up(t, "--controllers", "3", "--nodes", "1")
	file := filepath.Join(t.TempDir(), "usage.json")
	socket := c.Socket()
	report := func() {
		cmd := exec.Command(filepath.Join(c.Bin, "muster"), "report", "--period", "today", "--format", "json", "-o", file, "usage")
		cmd.Env = []string{"PATH=/usr/bin:/bin", "MUSTER_SOCKET=" + socket}
		cmd.Dir = "/"
		if out, err := cmd.CombinedOutput(); err != nil || len(out) > 0 {
			t.Errorf("muster report: %v: %s", err, out)
		} else if text, err := os.ReadFile(file); err != nil || !json.Valid(text) {
			t.Errorf("report is not valid JSON: %q (%v)", text, err)
		}
	}
	for range 2 {
		c.Kill("ctld/leader")
		for range 3 {
			var wg sync.WaitGroup
			wg.Go(report)
			wg.Go(report)
			wg.Wait()
		}
		c.Start("")
	}
}
