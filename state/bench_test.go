package state

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"runtime"
	"runtime/debug"
	"sync"
	"syscall"
	"testing"

	"muster/gres"
	"muster/internal/bitset"
	"muster/internal/taskset"
	"muster/job"
	"muster/partition"
)

// benchJobs is the design target: a million jobs with about 25 fields each, from 1,000 users and
// 50 accounts, with 10,000 names and a new blob for every tenth job.
const benchJobs = 1_000_000

const benchBatch = 64

func benchHash(kind string, n int) job.Hash {
	var b [8]byte
	binary.LittleEndian.PutUint64(b[:], uint64(n))
	sum := sha256.Sum256(append([]byte(kind), b[:]...))
	return job.Hash(sum[:16])
}

// benchJob returns the i-th benchmark job. Each run of ten jobs shares its blobs.
func benchJob(i int) NewJob {
	user := i / 10 % 1000
	name := fmt.Sprintf("job-%d", i/10%10_000)
	return NewJob{
		Owner:    job.Owner{UID: uint32(10_000 + user), GID: 100, User: fmt.Sprintf("user%d", user), Group: "users"},
		Account:  fmt.Sprintf("account%d", user%50),
		QOS:      "normal",
		Priority: uint32(1_000_000 + i*7919%100_000),
		Request: job.Request{
			Name: name, Partitions: []string{"main"}, Requeue: true, SubmitLine: "sbatch " + name + ".sh",
			Size:   job.Size{MinNodes: 1, MaxNodes: 1, Tasks: 1, CPUsPerTask: 1, MinCPUs: 1},
			Memory: job.Memory{Per: job.MemoryPerCPU, MB: 2000},
			GRES:   job.GRESRequest{PerNode: gres.Spec{{Name: "gpu", Count: 1}}},
			Timing: job.Timing{Limit: job.Minutes(10 + i/10%600)},
			Batch: job.Batch{Script: benchHash("script", i/10), Environment: benchHash("environment", i/10),
				WorkDir: fmt.Sprintf("/home/user%d/run", user), Stdout: "slurm-%j.out", Command: "/home/" + name + ".sh",
				SubmitDir: fmt.Sprintf("/home/user%d/run", user), SubmitHost: "login1", Umask: 0o22},
		},
	}
}

// benchMachine returns a shared machine with a million jobs, of which 90% have ended and 10% are
// pending.
var benchMachine = sync.OnceValue(func() *Machine {
	m := New()
	c := testCluster()
	for i := range 64 {
		c.Nodes = append(c.Nodes, partition.Node{Name: fmt.Sprintf("n%d", i+1),
			Declared: partition.Hardware{Sockets: 1, CoresPerSocket: 64, CPUs: 64, MemoryMB: 1 << 20}})
	}
	applyEnvelopes(m, NewEnvelope(&Configure{Cluster: c}, Actor{}, RequestID{}))
	for i := range 64 {
		applyEnvelopes(m, NewEnvelope(&NodeRegister{Name: fmt.Sprintf("n%d", i+1), BootID: "b", Journal: "j"}, Actor{}, RequestID{}))
	}
	for i := 0; i < benchJobs; i += 100 {
		submit := make([]Envelope, 0, 100)
		cancel := &Terminate{FinalState: job.Cancelled}
		for k := range 100 {
			submit = append(submit, NewEnvelope(&Submit{Jobs: []NewJob{benchJob(i + k)}}, Actor{}, RequestID{}))
			if k%10 != 0 {
				cancel.Targets = append(cancel.Targets, Target{Job: job.ID(i + k + 1)})
			}
		}
		applyEnvelopes(m, submit...)
		applyEnvelopes(m, NewEnvelope(cancel, Actor{}, RequestID{}))
		_, next := m.Snapshot().OutboxRange()
		applyEnvelopes(m, NewEnvelope(&AckOutbox{Through: next - 1}, Actor{}, RequestID{}))
	}
	return m
})

func applyEnvelopes(m *Machine, list ...Envelope) []Result {
	return applyEncoded(m, (&Entry{Now: m.Snapshot().Now() + 10, Commands: list}).Encode(nil))
}

// applyEncoded decodes and applies a log entry, as a controller does.
func applyEncoded(m *Machine, coded []byte) []Result {
	e, err := DecodeEntry(coded)
	if err != nil {
		panic(err)
	}
	res, err := m.Apply(m.Snapshot().Index()+1, e)
	if err != nil {
		panic(err)
	}
	return res
}

// BenchmarkApply takes jobs through submit, start and end, with 64 commands per entry and a
// million other jobs in the state. One operation is one transition, including decoding. Garbage
// collections of so large a heap are rare and expensive; use -benchtime 1500000x to include a fair
// share of them.
func BenchmarkApply(b *testing.B) {
	m := benchMachine()
	var log [][]byte
	for round := 0; round*3*benchBatch < b.N; round++ {
		log = append(log, benchRound(m.Snapshot(), round)...)
	}
	b.ReportAllocs()
	b.ResetTimer()
	reportCPU(b, "transition", float64(b.N), func() {
		for i, coded := range log {
			log[i] = nil
			for _, res := range applyEncoded(m, coded) {
				if res.Code != OK || res.Duplicate {
					b.Fatalf("entry %d: %+v", i, res)
				}
			}
		}
	})
}

// benchRound returns the entries that take one batch of jobs from submission to the ledger. round
// is the number of batches that precede it since snapshot r.
func benchRound(r *Snapshot, round int) (log [][]byte) {
	var submits, starts, ends []Envelope
	for i := range benchBatch {
		k := round*benchBatch + i
		id := r.counters.Job + job.ID(k)
		j := benchJob(k)
		n := r.NodeByName(fmt.Sprintf("n%d", i+1))
		submits = append(submits, NewEnvelope(&Submit{Jobs: []NewJob{j}}, Actor{UID: j.Owner.UID}, RequestID(benchHash("request", int(id)))))
		starts = append(starts, NewEnvelope(&Start{Job: id, Task: job.NoTask, Limit: 10, Alloc: job.Allocation{
			Partition: "main", CPUs: 1, BatchNode: n.ID,
			Nodes: []job.Share{{Node: n.ID, Name: n.Name, CPUs: 1, Tasks: 1, MemoryMB: 100, Cores: bitset.Of(0)}}}}, Actor{}, RequestID{}))
		ends = append(ends, NewEnvelope(&AttemptReport{Job: id, Node: n.Name, Ended: true, Released: true}, Actor{}, RequestID{}))
	}
	written := NewEnvelope(&AckOutbox{Through: r.counters.Outbox + uint64((round+1)*benchBatch) - 1}, Actor{}, RequestID{})
	for i, list := range [][]Envelope{submits, starts, ends, {written}} {
		log = append(log, (&Entry{Now: r.Now() + job.Time(40*round+10*i), Commands: list}).Encode(nil))
	}
	return log
}

// reportCPU runs f and reports the CPU time of the process, including garbage collection, divided
// by per. Wall-clock time is unreliable on a shared machine.
func reportCPU(b *testing.B, unit string, per float64, f func()) {
	b.Helper()
	var before, after syscall.Rusage
	syscall.Getrusage(syscall.RUSAGE_SELF, &before)
	f()
	syscall.Getrusage(syscall.RUSAGE_SELF, &after)
	used := after.Utime.Nano() + after.Stime.Nano() - before.Utime.Nano() - before.Stime.Nano()
	b.ReportMetric(float64(used)/1000/per, "cpu-us/"+unit)
}

// BenchmarkSnapshotStall measures how long the machine stalls to publish a snapshot that a reader
// then keeps.
func BenchmarkSnapshotStall(b *testing.B) {
	m := benchMachine()
	var kept *Snapshot
	b.ResetTimer()
	for b.Loop() {
		m.publish()
		kept = m.Snapshot()
	}
	runtime.KeepAlive(kept)
}

func BenchmarkSnapshotWrite(b *testing.B) {
	r := benchMachine().Snapshot()
	n := &countingWriter{}
	b.ResetTimer()
	reportCPU(b, "snapshot", float64(b.N), func() {
		for range b.N {
			n.bytes = 0
			if err := r.WriteSnapshot(n); err != nil {
				b.Fatal(err)
			}
		}
	})
	b.ReportMetric(float64(n.bytes)/1e6, "MB")
}

type countingWriter struct{ bytes int }

func (c *countingWriter) Write(b []byte) (int, error) {
	c.bytes += len(b)
	return len(b), nil
}

// BenchmarkRestore restores a million jobs. Garbage collection is disabled, as it is in a
// restoring controller; it would otherwise also scan the source machine.
func BenchmarkRestore(b *testing.B) {
	var buf bytes.Buffer
	if err := benchMachine().Snapshot().WriteSnapshot(&buf); err != nil {
		b.Fatal(err)
	}
	runtime.GC()
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	b.ResetTimer()
	reportCPU(b, "restore", float64(b.N), func() {
		for range b.N {
			if err := New().RestoreParallel(bytes.NewReader(buf.Bytes()), runConcurrently); err != nil {
				b.Fatal(err)
			}
		}
	})
}

// BenchmarkDiff compares two snapshots that differ in 64 jobs.
func BenchmarkDiff(b *testing.B) {
	m := benchMachine()
	old := m.Snapshot()
	var list []Envelope
	for i := range benchBatch {
		list = append(list, NewEnvelope(&Reprioritize{List: []JobPriority{{Job: job.ID(1 + i*10_000), Priority: uint32(5 + i)}}}, Actor{}, RequestID{}))
	}
	applyEnvelopes(m, list...)
	b.ResetTimer()
	for b.Loop() {
		n := 0
		for range m.Snapshot().DiffJobs(old) {
			n++
		}
		if n == 0 {
			b.Fatal("no difference")
		}
	}
}

// BenchmarkHugeArray starts tasks of a million-task array, 64 per entry. The meta record must not
// be copied for each task.
func BenchmarkHugeArray(b *testing.B) {
	m := New()
	c := testCluster()
	c.Nodes = []partition.Node{{Name: "n1", Declared: partition.Hardware{Sockets: 1, CoresPerSocket: 64, CPUs: 64, MemoryMB: 1 << 20}}}
	applyEnvelopes(m, NewEnvelope(&Configure{Cluster: c}, Actor{}, RequestID{}))
	applyEnvelopes(m, NewEnvelope(&NodeRegister{Name: "n1", BootID: "b", Journal: "j"}, Actor{}, RequestID{}))
	n := benchJob(0)
	n.Tasks = taskset.Range(0, 1_000_000)
	id := applyEnvelopes(m, NewEnvelope(&Submit{Jobs: []NewJob{n}}, Actor{}, RequestID{}))[0].Jobs[0]
	b.ReportAllocs()
	b.ResetTimer()
	for task := 0; task < b.N; {
		var starts []Envelope
		for core := range min(benchBatch, b.N-task) {
			starts = append(starts, NewEnvelope(&Start{Job: id, Task: uint32(task), Alloc: job.Allocation{Partition: "main",
				Nodes: []job.Share{{Node: 1, Name: "n1", CPUs: 1, Cores: bitset.Of(core)}}}}, Actor{}, RequestID{}))
			task++
		}
		var ends []Envelope
		for _, r := range applyEnvelopes(m, starts...) {
			if r.Code != OK {
				b.Fatal(r.Text)
			}
			ends = append(ends, NewEnvelope(&AttemptReport{Job: r.Jobs[0], Node: "n1", Ended: true, Released: true}, Actor{}, RequestID{}))
		}
		applyEnvelopes(m, ends...)
	}
}
