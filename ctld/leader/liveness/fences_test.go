package liveness

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"muster/api/pb"
	"muster/conf/settings"
	"muster/ctld/leader/task"
	"muster/internal/clock"
	"muster/internal/version"
	"muster/job"
	"muster/partition"
	"muster/state"
	"muster/test/framework/statetest"
)

// fleet is a cluster with the default timers, whose nodes answer the leader at once unless they are cut off.
type fleet struct {
	*statetest.Cluster
	start time.Time

	mu      sync.Mutex
	cutAt   map[string]time.Time
	serials map[string]uint64    // of the nodes that are cut off
	vouched map[string]time.Time // when a node last vouched
}

func newFleet(t *testing.T, nodes int) *fleet {
	c := statetest.NewCluster(t, nodes, func(c *settings.Cluster) {
		c.Timers = settings.Timers{NodeTimeout: 300, HeartbeatInterval: 1000, NotRespondingTimeout: 4}
	})
	c.MustApply(&state.RaiseVersion{To: version.Newest})
	f := &fleet{Cluster: c, start: time.Now(), cutAt: map[string]time.Time{}, serials: map[string]uint64{}, vouched: map[string]time.Time{}}
	for i := range nodes {
		f.register(fmt.Sprint("n", i+1))
	}
	return f
}

func (f *fleet) register(name string) {
	f.MustApply(&state.NodeRegister{Name: name, BootID: "b", Journal: "j", NewestVersion: version.Newest})
}

// monitor runs the leader's tasks until the witnesses are chosen, and returns a job that runs on n1.
func (f *fleet) monitor(t *testing.T) job.ID {
	m := &Monitor{Env: &task.Env{Core: f, Clock: clock.System{}, Log: slog.New(slog.DiscardHandler), Commit: f.Commit}, Nodes: f}
	go m.WatchHeartbeats(t.Context())
	go m.ChooseWitnesses(t.Context())
	id := f.Run(job.Request{Requeue: true}, 1, 1)
	time.Sleep(time.Minute)
	return id
}

func (f *fleet) cut(names ...string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, name := range names {
		f.cutAt[name] = time.Now()
		f.serials[name] = f.Snapshot().Witnesses().Serial
	}
}

// mend reconnects nodes that have vouched for the others until now.
func (f *fleet) mend(names ...string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, name := range names {
		delete(f.cutAt, name)
		f.vouched[name] = time.Now()
		f.register(name)
	}
}

func (f *fleet) LastHeard(name string) time.Time {
	f.mu.Lock()
	defer f.mu.Unlock()
	if at, isCut := f.cutAt[name]; isCut {
		return at
	}
	return time.Now()
}

func (f *fleet) WitnessSerial(name string) uint64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	if _, isCut := f.cutAt[name]; isCut {
		return f.serials[name]
	}
	return f.Snapshot().Witnesses().Serial
}

func (f *fleet) SendCommand(_ context.Context, name string, _ *pb.NodeCommand) (*pb.NodeCommandResult, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if _, isCut := f.cutAt[name]; isCut {
		return nil, errors.New("not connected")
	}
	since := time.Since(laterOf(f.start, f.vouched[name]))
	return &pb.NodeCommandResult{Result: &pb.NodeCommandResult_SinceVouchMs{SinceVouchMs: since.Milliseconds()}}, nil
}

func (f *fleet) ConfigSerial(string) (uint64, bool) { return 0, false }
func (f *fleet) RevokedLease(string) uint32         { return 0 }
func (f *fleet) RestoreLease(string, uint64)        {}

func (f *fleet) RevokeLease(name string, _ uint32, silence time.Duration) bool {
	return time.Since(f.LastHeard(name)) >= silence
}

// wantRequeuedAfter checks that the job keeps its node for the given time, and no longer.
func (f *fleet) wantRequeuedAfter(t *testing.T, id job.ID, wait time.Duration) {
	t.Helper()
	time.Sleep(wait - 2*time.Second)
	if j := f.Snapshot().Job(id); j.State == job.Pending {
		t.Fatalf("requeued before %v", wait)
	}
	time.Sleep(4 * time.Second)
	if j := f.Snapshot().Job(id); j.State != job.Pending {
		t.Fatalf("the job is %s after %v, want PENDING", j.State, wait)
	}
}

func TestFence_JobOfOneSilentNodeIsRequeuedAfterNodeTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 3)
		id := f.monitor(t)
		f.cut("n1")
		f.wantRequeuedAfter(t, id, 5*time.Minute)
	})
}

func TestFence_JobOfASilentRackIsRequeuedAfterTheMassOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 10)
		id := f.monitor(t)
		f.cut("n1", "n2", "n3", "n4")
		f.wantRequeuedAfter(t, id, 50*time.Minute)
	})
}

// The silent half keeps running its jobs. It must go on counting, although its nodes are down.
func TestFence_HalfOfTheNodesSilentNeedsProof(t *testing.T) {
	for _, silent := range [][]string{{"n1"}, {"n1", "n2"}} {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(t, 2*len(silent))
			id := f.monitor(t)
			f.cut(silent...)
			time.Sleep(2 * time.Hour)
			if j := f.Snapshot().Job(id); j.State != job.NodeFail || !j.Alloc.HoldsNodes() {
				t.Fatalf("with %v silent, the job is %s", silent, j.State)
			}
			if len(silent) > 1 { // n1 freezes its job only now
				f.mend("n2")
				f.wantRequeuedAfter(t, id, 5*time.Minute)
			}
		})
	}
}

func TestFence_CanceledJobWaitsForNoProof(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2)
		id := f.monitor(t)
		f.cut("n1")
		time.Sleep(10 * time.Minute)
		f.Cancel(id)
		time.Sleep(5 * time.Second)
		if j := f.Snapshot().Job(id); j.Alloc.HoldsNodes() {
			t.Errorf("the job is %s, and still holds its node", j.State)
		}
		if got := f.Snapshot().Witnesses().Current; !slices.Equal(got, []string{"n2"}) {
			t.Errorf("witnesses %v, want only the running node", got)
		}
	})
}

func TestSampleNodes_SpreadsOverALargeCluster(t *testing.T) {
	const nodes, rack = 1000, 100
	f := newFleet(t, nodes)
	sample := sampleNodes(f.Snapshot())
	perRack := map[job.NodeID]int{}
	for _, name := range sample {
		perRack[(f.Snapshot().NodeByName(name).ID-1)/rack]++
	}
	if len(sample) != partition.MaxWitnesses || len(perRack) < 6 {
		t.Errorf("%d witnesses in the racks %v", len(sample), perRack)
	}
	f.MustApply(&state.NodeUnresponsive{Nodes: []job.NodeID{f.Snapshot().NodeByName(sample[0]).ID}, Down: true})
	if next := sampleNodes(f.Snapshot()); slices.Contains(next, sample[0]) || len(slices.DeleteFunc(next, func(n string) bool { return slices.Contains(sample, n) })) != 1 {
		t.Errorf("the loss of %s should replace only that witness", sample[0])
	}
}
