package job

import (
	"strings"
	"testing"

	"muster/gres"
	"muster/internal/wire"
)

// Several counts of one GRES describe the same devices, and the per-job count takes precedence.
func TestLeastCPUs_CountsEachGPUOnce(t *testing.T) {
	gpus := func(n uint64) gres.Spec { return gres.Spec{{Name: "gpu", Count: n}} }
	for want, g := range map[uint32]GRESRequest{
		20: {PerNode: gpus(2), PerJob: gpus(2)}, 60: {PerNode: gpus(3)}, 80: {PerTask: gpus(2), PerSocket: gpus(1)}, 40: {PerSocket: gpus(2)}, 4: {},
	} {
		g.CPUsPerGPU = 10
		if got := (&Request{Size: Size{Tasks: 4}, GRES: g}).LeastCPUs(2); got != want {
			t.Errorf("%+v: got %d CPUs, want %d", g, got, want)
		}
	}
}

func TestWithoutArrayList(t *testing.T) {
	list := strings.Repeat("12345,", 4000) + "7"
	q := &Request{SubmitLine: "sbatch -a " + list + " run.sh", Invocation: &Invocation{Options: []string{"--array=" + list, "--mem=1"}}}
	task := (&Job{ID: 6, Array: Array{JobID: 5}, Request: q}).WithoutArrayList()
	if size := len(wire.Encode(nil, task)); size > 300 || !strings.HasSuffix(task.Request.SubmitLine, "... run.sh") || task.Request.Invocation.Options[0] != "--mem=1" {
		t.Errorf("a task has %d bytes and the command line %.300q", size, task.Request.SubmitLine)
	}
	if own := (&Job{ID: 5, Array: Array{JobID: 5}, Request: q}).WithoutArrayList(); own.Request.Invocation.Options[0] != "--array="+list {
		t.Error("the array's own record has lost the list")
	}
}
