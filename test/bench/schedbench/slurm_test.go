package schedbench

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestExportSlurm checks that the exported files cover the whole World. If SCHEDBENCH_SLURM is
// set, it also writes them to that directory.
func TestExportSlurm(t *testing.T) {
	s := sizeFromEnv()
	s.IdlePercent = 0 // Slurm assigns job IDs without gaps
	w, err := New(s)
	if err != nil {
		t.Fatal(err)
	}
	files := w.ExportSlurm()
	for name, want := range map[string]int{"pending": s.Pending, "running": len(w.running), "reservations": s.Reservations,
		"partitions.conf": len(partitions()), "topology.conf": s.Nodes/nodesPerBlock + 1} {
		if got := len(files[name]); got != want {
			t.Errorf("%s has %d lines, want %d", name, got, want)
		}
	}
	for i, id := range w.running {
		if int(id) != i+1 || !strings.HasPrefix(files["running"][i], sbatchArgs(w.Snapshot().Job(id))) {
			t.Fatalf("line %d of the running jobs is not job %d, so dependencies would refer to the wrong jobs", i+1, id)
		}
	}
	for name, parts := range map[string][]string{
		"nodes.conf": {"NodeName=n[00001-", "RealMemory=2000000", "Gres=gpu:h100:8", "Gres=gpu:a100:4"},
		"pending": {"--partition=cpu,batch ", " --ntasks-per-node=", " --mem=", " --gres=gpu:h100:", " --licenses=", " --constraint=ib|rome",
			" --exclusive", " --exclude=n", " --array=0-9%2", " --dependency=afterok:"},
	} {
		text := strings.Join(files[name], "\n")
		for _, part := range parts {
			if !strings.Contains(text, part) {
				t.Errorf("no line of %s has %q", name, part)
			}
		}
	}
	if dir := os.Getenv("SCHEDBENCH_SLURM"); dir != "" {
		for name, lines := range files {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(strings.Join(lines, "\n")+"\n"), 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
}
