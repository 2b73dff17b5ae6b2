package state

import (
	"fmt"
	"maps"
	"reflect"
	"slices"

	"muster/internal/bitset"
	"muster/internal/paged"
	"muster/job"
	"muster/partition"
)

// checkSameDerived compares the derived data of two snapshots: node use, array counts, licenses,
// blobs, node names, CPUs and in-use counts.
func checkSameDerived(t tester, a, b *Snapshot) {
	t.Helper()
	type derived struct {
		Uses     map[uint64]NodeUse
		Arrays   map[uint64]ArrayCounts
		Licenses []job.License
		Blobs    map[job.Hash]int32
		Names    []nodeName
		CPUs     uint64
		SetBytes int
		Held     []string
	}
	of := func(r *Snapshot) derived {
		d := derived{Uses: map[uint64]NodeUse{}, Arrays: map[uint64]ArrayCounts{}, Licenses: r.licenses, Names: r.names, CPUs: r.cpus, SetBytes: r.taskSetBytes, Blobs: r.blobs.refs}
		for n, u := range paged.All(&r.uses) {
			d.Uses[n] = normalizeUse(*u)
		}
		for n, u := range paged.All(&r.arrays) {
			v := *u
			v.LastEnd = 0
			d.Arrays[n] = v
		}
		btreeOf(r.inUse).Scan(func(x *inUseRow) bool {
			d.Held = append(d.Held, fmt.Sprint(x.key, x.use))
			return true
		})
		if len(d.Licenses) == 0 {
			d.Licenses = nil
		}
		if len(d.Names) == 0 {
			d.Names = nil
		}
		return d
	}
	if x, y := of(a), of(b); !reflect.DeepEqual(x, y) {
		t.Fatalf("derived: %+v\nwant %+v", y, x)
	}
}

// normalizeUse returns u in a form that reflect.DeepEqual can compare.
func normalizeUse(u NodeUse) NodeUse {
	u.Cores = bitset.Of(u.Cores.Slice()...)
	u.epoch = 0
	if len(u.GRES) == 0 {
		u.GRES = nil
	}
	return u
}

// checkInvariants checks what must hold in every snapshot: no resource is allocated twice, the
// derived counts match the job records, and the outbox has no gaps.
func checkInvariants(t tester, r *Snapshot) {
	t.Helper()
	cores := map[job.NodeID]*bitset.Set{}
	memory := map[job.NodeID]uint64{}
	devices := map[job.NodeID]*bitset.Set{}
	counts := map[job.NodeID]uint64{}
	licenses := map[string]uint32{}
	cpus := uint64(0)
	for n := range r.Nodes() {
		cpus += uint64(n.Size().CPUs)
	}
	if cpus != r.TotalCPUs() {
		t.Fatalf("nodes have %d CPUs, but the snapshot's total is %d", cpus, r.TotalCPUs())
	}
	tasks := map[job.ID]uint32{}
	for j := range r.Jobs() {
		if j.Array.JobID != 0 {
			tasks[j.Array.JobID] += r.jobs.Get(uint64(j.ID)).tasks
		}
		checkRecord(t, j)
		checkSteps(t, r, j)
		if j.Alloc == nil {
			continue
		}
		checkConfiguring(t, r, j)
		checkRecovery(t, j)
		checkShares(t, j)
		for i := range j.Alloc.Nodes {
			s := &j.Alloc.Nodes[i]
			if s.Released {
				continue
			}
			if cores[s.Node] == nil {
				cores[s.Node] = bitset.Of()
				devices[s.Node] = bitset.Of()
			}
			if !s.PreemptSuspended {
				if cores[s.Node].Overlaps(s.Cores) {
					t.Fatalf("job %d holds cores of node %d that another job holds", j.ID, s.Node)
				}
				cores[s.Node].Union(s.Cores)
			}
			memory[s.Node] += s.MemoryMB
			for _, d := range s.GRES {
				if d.Index == nil {
					counts[s.Node] += d.Count
					continue
				}
				if devices[s.Node].Overlaps(d.Index) {
					t.Fatalf("job %d holds devices of node %d that another job holds", j.ID, s.Node)
				}
				devices[s.Node].Union(d.Index)
			}
		}
		if j.Alloc.HoldsNodes() {
			for _, l := range j.Alloc.Licenses {
				licenses[l.Name] += l.Count
			}
		}
	}
	for id, c := range cores {
		u := r.NodeUse(id)
		if u == nil || !slices.Equal(u.Cores.Slice(), c.Slice()) || u.MemoryMB != memory[id] {
			t.Fatalf("use of node %d is %+v, the jobs hold cores %v and %d MB", id, u, c.Slice(), memory[id])
		}
		if u.MemoryMB > 8000 || counts[id] > 10 {
			t.Fatalf("node %d is overcommitted: %d MB and %d scratch are allocated", id, u.MemoryMB, counts[id])
		}
	}
	if r.uses.Len() != len(cores) {
		t.Fatalf("%d nodes are in use, the jobs hold %d", r.uses.Len(), len(cores))
	}
	for _, name := range slices.Sorted(maps.Keys(licenses)) {
		if n := licenses[name]; n > 3 || r.LicenseUse(name) != n {
			t.Fatalf("jobs hold %d licenses, but the count is %d", n, r.LicenseUse(name))
		}
	}
	for id, n := range tasks {
		if u := r.ArrayCounts(id); u.total() != n {
			t.Fatalf("array %d has %d tasks, counted as %+v", id, n, u)
		}
	}
	first, next := r.OutboxRange()
	for n := range r.Outbox(0) {
		if n != first {
			t.Fatalf("the outbox has number %d after %d", n, first-1)
		}
		first++
	}
	if first != next {
		t.Fatalf("the outbox ends before %d, want %d", first, next)
	}
}

// checkConfiguring checks that a job is CONFIGURING exactly while it is active and waits for a
// node to power up, reboot or stage in.
func checkConfiguring(t tester, r *Snapshot, j *job.Job) {
	t.Helper()
	waits := slices.ContainsFunc(j.Alloc.Nodes, func(s job.Share) bool {
		if s.Released || s.Leaving {
			return false
		}
		n := r.Node(s.Node)
		return s.Staging || j.IsBooting() && (n.Flags&partition.NodeRebootIssued != 0 || j.Alloc.AwaitsPower && n.IsOff())
	})
	if is := j.Flags&job.Configuring != 0; is && !j.State.IsActive() || j.State.IsActive() && is != waits {
		t.Fatalf("job %d is %s, and waits for a node: %t", j.ID, job.StateName(j.State, j.Flags, false), waits)
	}
}

// checkRecord checks the invariants of a single job record.
func checkRecord(t tester, j *job.Job) {
	t.Helper()
	switch {
	case j.State.IsActive() && !j.Alloc.HoldsNodes():
		t.Fatalf("job %d is %s and holds nothing", j.ID, j.State)
	case j.State == job.Pending && j.Alloc.HoldsNodes():
		t.Fatalf("job %d is pending but holds nodes", j.ID)
	case j.IsTerminal() && (j.Alloc.HoldsNodes() || j.Times.End == 0 || j.Attempt.Cancel != nil):
		t.Fatalf("terminal job %d is inconsistent: %+v", j.ID, j)
	case j.Times.Resized != 0 && j.Times.Resized < j.Times.Start:
		t.Fatalf("job %d was resized before it started: %+v", j.ID, j.Times)
	case j.State.HasEnded() && j.Alloc != nil && j.Times.End < max(j.Times.Start, j.Times.Resized):
		t.Fatalf("the record of job %d ends before it starts: %+v", j.ID, j.Times)
	case (j.Priority == 0) != j.Hold.IsHeld() && j.State == job.Pending:
		t.Fatalf("job %d has priority %d and hold %d", j.ID, j.Priority, j.Hold)
	}
}
