package placement

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"muster/gres"
	"muster/job"
	"muster/partition"
)

// withFreeGPUs returns nodes of 32 CPUs and 8 GPUs, of which the given numbers are free.
func withFreeGPUs(free ...int) []Candidate {
	var cands []Candidate
	for i, count := range free {
		n := &partition.Node{State: partition.NodeUp, Declared: partition.Hardware{CPUs: 32, MemoryMB: 100}}
		for index := range 8 {
			n.GRES.Devices = append(n.GRES.Devices, gres.Device{Name: "gpu", Index: index})
		}
		cands = append(cands, Candidate{Host: NewHost(n), Position: i, Free: Resources{Cores: 32, Devices: []int64{int64(count)}}})
	}
	return cands
}

// placeGPUs returns the GPUs and tasks that a request gets on each candidate.
func placeGPUs(r *job.Request, cands []Candidate) (gpus, tasks []int) {
	placed, _, _ := new(Placer).Place(NewRequirements(r, &partition.Partition{}, &partition.Policy{}), cands)
	gpus = make([]int, len(cands))
	tasks = make([]int, len(cands))
	for _, a := range placed {
		gpus[a.Candidate] = int(a.Devices[0])
		tasks[a.Candidate] = a.Tasks
	}
	return gpus, tasks
}

func TestPlace_BalancesGPUs(t *testing.T) {
	total := func(count uint64) job.GRESRequest { return job.GRESRequest{PerJob: spec("gpu", "", count)} }
	perTask := job.GRESRequest{PerTask: spec("gpu", "", 1)}
	for _, c := range []struct {
		name        string
		size        job.Size
		gres        job.GRESRequest
		free        []int
		adjust      func([]Candidate)
		gpus, tasks []int // tasks is not checked if nil
	}{
		{name: "fewest nodes", gres: total(16), free: []int{5, 5, 8, 8}, gpus: []int{0, 0, 8, 8}},
		{name: "per task", size: job.Size{Tasks: 16}, gres: perTask, free: []int{5, 5, 8, 8}, gpus: []int{0, 0, 8, 8}},
		{name: "per task, equal", size: job.Size{Tasks: 12}, gres: perTask, free: []int{8, 8}, gpus: []int{6, 6}},
		{name: "used nodes with room first", size: job.Size{MinNodes: 2, MaxNodes: 2}, gres: total(8), free: []int{3, 5, 5, 8}, gpus: []int{0, 4, 4, 0}},
		{name: "odd total", gres: total(9), free: []int{4, 5, 8}, gpus: []int{4, 5, 0}},
		{name: "fewest before equal", gres: total(12), free: []int{4, 4, 4, 8}, gpus: []int{4, 0, 0, 8}},
		{name: "unequal rather than pending", gres: total(16), free: []int{5, 5, 8}, gpus: []int{5, 5, 6}},
		{name: "a range takes the most nodes", size: job.Size{MinNodes: 2, MaxNodes: 3}, gres: total(12), free: []int{2, 5, 8, 8}, gpus: []int{0, 4, 4, 4}},
		{name: "tasks follow equal shares", size: job.Size{Tasks: 16}, gres: total(16), free: []int{8, 8}, gpus: []int{8, 8}, tasks: []int{8, 8}},
		{name: "tasks follow unequal shares", size: job.Size{Tasks: 24}, gres: total(12), free: []int{4, 8}, gpus: []int{4, 8}, tasks: []int{8, 16}},
		{name: "CPUs decide the node count", size: job.Size{Tasks: 64}, gres: total(8), free: []int{2, 8, 8}, gpus: []int{0, 4, 4}, tasks: []int{0, 32, 32}},
		{name: "required node", gres: total(10), free: []int{8, 8, 5}, gpus: []int{5, 0, 5},
			adjust: func(c []Candidate) { c[2].Required = true }},
		{name: "weight before fewest nodes", gres: total(12), free: []int{4, 4, 4, 8}, gpus: []int{4, 4, 4, 0},
			adjust: func(c []Candidate) { c[3].Host.Rank = 2 }},
		{name: "preference before fewest nodes", gres: total(12), free: []int{4, 4, 4, 8}, gpus: []int{4, 4, 4, 0},
			adjust: func(c []Candidate) { c[3].Fallback = true }},
	} {
		t.Run(c.name, func(t *testing.T) {
			cands := withFreeGPUs(c.free...)
			if c.adjust != nil {
				c.adjust(cands)
			}
			gpus, tasks := placeGPUs(&job.Request{Size: c.size, GRES: c.gres}, cands)
			if !slices.Equal(gpus, c.gpus) || c.tasks != nil && !slices.Equal(tasks, c.tasks) {
				t.Errorf("got GPUs %v and tasks %v, want %v and %v", gpus, tasks, c.gpus, c.tasks)
			}
		})
	}
}

// No subset of the nodes holds the job on fewer nodes, or on as many with a smaller largest share.
func TestPlace_BalanceIsOptimal(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		free := rapid.SliceOfN(rapid.IntRange(0, 8), 1, 6).Draw(t, "free")
		total := rapid.IntRange(1, 30).Draw(t, "total")
		r := &job.Request{GRES: job.GRESRequest{PerJob: spec("gpu", "", uint64(total))}}
		if rapid.Bool().Draw(t, "per task") {
			r = &job.Request{Size: job.Size{Tasks: uint32(total)}, GRES: job.GRESRequest{PerTask: spec("gpu", "", 1)}}
		}
		want := []int{0, 0} // nodes, largest share
		for subset := range 1 << len(free) {
			for largest := 1; largest <= 8; largest++ {
				nodes, sum := 0, 0
				for i, count := range free {
					nodes += subset >> i & 1
					sum += subset >> i & 1 * min(count, largest)
				}
				if cost := []int{nodes, largest}; sum >= total && (want[0] == 0 || slices.Compare(cost, want) < 0) {
					want = cost
				}
			}
		}
		gpus, _ := placeGPUs(r, withFreeGPUs(free...))
		used := slices.DeleteFunc(slices.Clone(gpus), func(n int) bool { return n == 0 })
		if got := []int{len(used), slices.Max(gpus)}; !slices.Equal(got, want) {
			t.Fatalf("got %v, want %d nodes with at most %d GPUs", gpus, want[0], want[1])
		}
	})
}
