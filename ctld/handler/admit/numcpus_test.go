package admit

import "testing"

// As in Slurm, setting NumCPUs on a pending job keeps its task count, and the CPU count survives
// later updates.
func TestNumCPUs(t *testing.T) {
	c := newCore(t)
	id, err := c.Submit(t, 1000, nil)
	if err != nil {
		t.Fatal(err)
	}
	tasks := c.Snapshot().Job(id).Request.Size.Tasks
	for _, change := range []struct {
		name, value string
		want        uint32
	}{{"NumCPUs", "4", 4}, {"NumCPUs", "2", 2}, {"Comment", "x", 2}, {"NumNodes", "1", 2}, {"CPUsPerTask", "3", 3}} {
		if got := updateField(t, c, 0, id, change.name, change.value); got != "" {
			t.Fatalf("%s=%s: %s", change.name, change.value, got)
		}
		if s := &c.Snapshot().Job(id).Request.Size; s.Tasks != tasks || s.MinCPUs != change.want {
			t.Errorf("after %s=%s: got %d tasks and %d CPUs, want %d and %d", change.name, change.value, s.Tasks, s.MinCPUs, tasks, change.want)
		}
	}
}
