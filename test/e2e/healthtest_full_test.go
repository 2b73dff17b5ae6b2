//go:build full

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"muster/cmd/muster/nodetest"
)

// TestHealthTest_Examples runs the examples for fio and iperf3 with the real programs.
func TestHealthTest_Examples(t *testing.T) {
	t.Parallel()
	for _, program := range []string{"fio", "iperf3", "jq"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skipf("%s is not installed", program)
		}
	}
	examples, err := filepath.Abs("../../examples/health")
	if err != nil {
		t.Fatal(err)
	}
	s := &session{t: t, dir: t.TempDir()}
	disk := t.TempDir()
	s.startWithHealthTests("n[1-2]",
		fmt.Sprintf("name = \"disk\"\nprogram = %q\nargs = [%q, \"16M\"]\nminimum = \"0.1 MB/s\"", examples+"/fio.sh", disk),
		fmt.Sprintf("name = \"no-disk\"\nprogram = %q\nargs = [%q]", examples+"/fio.sh", disk+"/missing"),
		// iperf3 limits the rate, so that the measurement is known.
		fmt.Sprintf("name = \"tcp\"\npair = true\nprogram = %q\nargs = [\"1\", \"--bitrate\", \"200M\"]", examples+"/tcp-bandwidth.sh"))

	s.runHealthTest(0, "n1", "--test", "disk")
	if left, err := os.ReadDir(disk); err != nil || len(left) > 0 {
		t.Errorf("the test left %v behind (error: %v)", left, err)
	}
	if n := s.runHealthTest(0, "n[1-2]", "--test", "tcp").Nodes[0]; n.Value == nil || *n.Value < 0.05 || *n.Value > 0.25 || n.Unit != "Gbit/s" {
		t.Errorf("got %+v, want about 0.2 Gbit/s", n)
	}
	if n := s.runHealthTest(2, "n1", "--test", "no-disk").Nodes[0]; n.Status != nodetest.Failed {
		t.Errorf("got %+v for a missing directory, want a failure", n)
	}
}
