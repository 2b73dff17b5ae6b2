package schedules

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"muster/job"
)

var (
	firstSeed = flag.Uint64("seed", 1, "the first seed of TestRandomSchedules")
	seedCount = flag.Uint64("schedules", 16, "the number of its seeds")
)

const (
	warmUp = 5 * time.Second
	// coolDown is how long jobs are still submitted after the last fault.
	coolDown = 10 * time.Second
)

func TestRandomSchedules(t *testing.T) {
	for seed := *firstSeed; seed < *firstSeed+*seedCount; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			runSchedule(t, seed, bound, randomFaults(rand.New(rand.NewPCG(seed, 0)))...)
		})
	}
}

// TestSingleFaults aims each kind of fault at the leader, for longer than any timeout of a command.
func TestSingleFaults(t *testing.T) {
	for _, kind := range faultKinds {
		t.Run(kind.name, func(t *testing.T) {
			t.Parallel()
			runSchedule(t, 1, bound, &fault{kind: kind, start: 15 * time.Second, length: 80 * time.Second})
		})
	}
}

func TestHungDiskOfLeader_DelaysCommandsForLessThanALease(t *testing.T) {
	t.Parallel()
	runSchedule(t, 2, 15*time.Second, &fault{kind: kindNamed("disk hangs"), start: 10 * time.Second, length: 40 * time.Second})
}

func TestOutageOfControllers_MayOutlastNodeTimeout(t *testing.T) {
	t.Parallel()
	runSchedule(t, 3, bound, &fault{kind: kindNamed("all controllers off"), start: 15 * time.Second, length: 20 * time.Minute})
}

func TestSlowDisksEverywhere_StillLetJobsRun(t *testing.T) {
	t.Parallel()
	slow := &faultKind{name: "slow disks", apply: func(w *world, _ target) { w.diskLatency = 8 * time.Second }}
	const length = 5 * time.Minute
	j := runSchedule(t, 4, time.Hour, &fault{kind: slow, start: 10 * time.Second, length: length})
	during, started := j.timeline[1], 0
	for _, runs := range j.runs {
		if at := runs[0].from; at.After(during.from.Add(length/2)) && at.Before(during.to) {
			started++
		}
	}
	if started == 0 {
		t.Error("no job has started in the second half of the fault")
	}
}

// syncBuffer is a bytes.Buffer that is safe for concurrent use.
type syncBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (b *syncBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

// save writes the text to a file that outlives the test, and returns its name.
func (b *syncBuffer) save() (string, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	f, err := os.CreateTemp("", "muster-schedule-*.log")
	if err != nil {
		return "", err
	}
	defer f.Close()
	_, err = f.Write(b.text.Bytes())
	return f.Name(), err
}

// runSchedule runs a workload through the faults, and fails the test if a rule is broken. limit takes the place of bound.
func runSchedule(t *testing.T, seed uint64, limit time.Duration, faults ...*fault) (j *judge) {
	synctest.Test(t, func(t *testing.T) {
		var log syncBuffer
		drain, endScripts := context.WithCancel(context.Background())
		w := &workload{seed: seed, drain: drain, runs: map[job.ID][]*run{}}
		c := newCluster(t, newLog(&log), w.launch)
		w.cluster = c
		for _, host := range allHosts {
			c.start(host)
		}
		time.Sleep(warmUp)

		submitting, stopSubmitting := context.WithCancel(context.Background())
		w.commands.Go(func() { w.submitUntil(submitting) })
		j = &judge{workload: w, timeline: direct(c, faults), bound: limit}
		time.Sleep(coolDown)
		stopSubmitting()
		endScripts()
		// A requeued job waits for two minutes.
		for deadline := time.Now().Add(nodeTimeout); !w.isIdle() && time.Now().Before(deadline); {
			time.Sleep(time.Second)
		}
		j.timeline[len(j.timeline)-1].to = time.Now()

		w.mu.Lock()
		j.checkAll()
		w.mu.Unlock()
		t.Logf("%v: %d jobs, slowest call %.1f s, latest wait %.1f s", faults, len(w.runs), j.slowestCall.Seconds(), j.latestWait.Seconds())
		if len(j.findings) > 0 {
			t.Errorf("%d findings:\n%s", len(j.findings), strings.Join(j.findings[:min(len(j.findings), 8)], "\n"))
		}
		if t.Failed() {
			name, err := log.save()
			t.Logf("the log is in %s (%v)", name, err)
		}
		c.shutDown()
		w.commands.Wait()
	})
	return j
}
