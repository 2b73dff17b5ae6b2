//go:build full

package chaos

import (
	"context"
	"errors"
	"os"
	"strings"
	"sync"
	"testing"
	"time"
)

// soakScript is a job that runs for a few seconds. Every third job also runs a step.
const soakScript = `#!/bin/sh
say() { echo "$1 $SLURM_JOB_ID ${SLURM_RESTART_COUNT:-0}" >> "$PROOF"; }
say start
[ $((SLURM_JOB_ID % 3)) != 0 ] || srun sleep 1
sleep $((SLURM_JOB_ID % 5))
say end
`

// soak is a cluster that runs for a long time under periodic faults.
type soak struct {
	*rig
	network *networkRig
	nodes   []string
	usage   *usageTracker

	// Submissions (one per second): all, and those acknowledged within a second.
	submitted, fast int
	maxLatency      time.Duration // longest submission latency
}

func newSoak(t *testing.T, seed uint64) *soak {
	n := newNetworkRig(t, seed)
	s := &soak{network: n, nodes: []string{"n1", "n2"}, usage: newUsageTracker(n.c),
		rig: &rig{t: t, c: n.c, ctx: context.Background(), rng: n.rng, dir: n.c.Dir, proofFile: n.proofFile}}
	for range activeJobs { // needed for the reads queued at a stopped leader
		must(t, n.addHeldJob())
	}
	return s
}

// submitJobs submits one job per second until ctx is done, then waits for the submissions in
// flight.
func (s *soak) submitJobs(ctx context.Context) {
	var clients sync.WaitGroup
	defer clients.Wait()
	for tick := time.NewTicker(time.Second); ; {
		select {
		case <-ctx.Done():
			tick.Stop()
			return
		case <-tick.C:
		}
		clients.Go(func() {
			start := time.Now()
			err := s.submit(s.ctx, soakScript)
			latency := time.Since(start)
			if err != nil {
				s.t.Logf("not acknowledged: %v", err)
			}
			s.mu.Lock()
			defer s.mu.Unlock()
			s.submitted++
			s.maxLatency = max(s.maxLatency, latency)
			if err == nil && latency <= time.Second {
				s.fast++
			}
		})
	}
}

// restartDelay is how long a killed daemon stays down, standing in for the reaction time of a
// service manager or an administrator.
const restartDelay = 10 * time.Second

// injectFault injects and heals the i-th fault and returns its name. Even faults are a networkRig
// round; odd ones kill a daemon or a whole node.
func (s *soak) injectFault(i int) (name string) {
	if i%2 == 0 {
		return s.network.runRound()
	}
	name = []string{"ctld/leader", "noded/n2", "node/n1"}[i/2%3]
	s.c.Kill(name)
	time.Sleep(restartDelay) // duration of the fault
	s.c.Start("")
	return name + " killed"
}

// run injects a fault every interval for the given duration, sampling the daemons' resource usage
// before each.
func (s *soak) run(duration, interval time.Duration) {
	ctx, cancel := context.WithTimeout(s.ctx, duration)
	defer cancel()
	var clients sync.WaitGroup
	clients.Go(func() { s.submitJobs(ctx) })
	defer clients.Wait()
	for i, tick := 0, time.NewTicker(interval); ; i++ {
		select {
		case <-ctx.Done():
			tick.Stop()
			return
		case <-tick.C:
		}
		s.usage.sample(s.usage.daemonPIDs(s.network.names, s.nodes))
		fault := s.injectFault(i)
		loadavg, _ := os.ReadFile("/proc/loadavg")
		s.mu.Lock()
		s.t.Logf("%s: %d of %d submissions acknowledged within a second, slowest %s; load average %s", fault, s.fast, s.submitted, s.maxLatency.Round(time.Millisecond), strings.TrimSpace(string(loadavg)))
		s.mu.Unlock()
	}
}

// TestSoak runs a cluster under load with a fault every two minutes. No acknowledged job may be
// lost and no daemon may leak resources. CHAOS_SOAK sets the duration (default one minute, with
// faults closer together) and CHAOS_SEED the random seed.
func TestSoak(t *testing.T) {
	duration := time.Minute
	if text := os.Getenv("CHAOS_SOAK"); text != "" {
		var err error
		duration, err = time.ParseDuration(text)
		must(t, err)
	}
	s := newSoak(t, uint64(envInt(t, "CHAOS_SEED", 1)))
	s.run(duration, min(2*time.Minute, duration/6))
	s.usage.sample(s.usage.daemonPIDs(s.network.names, s.nodes))
	t.Logf("%d jobs acknowledged; %d of %d submissions within a second; slowest took %s", len(s.acked), s.fast, s.submitted, s.maxLatency)
	s.c.MustRun(s.dir, "scancel", s.network.heldJobs...)
	// Finished jobs stay in memory for five minutes, so a controller's usage should be steady
	// after that.
	err := errors.Join(s.waitForEmptyQueue(), s.checkAccounted(), s.checkRan(), s.network.checkHistory(), s.network.checkControllersRespond(),
		checkNoLeftovers(s.c, s.nodes, s.proofFile), s.usage.checkGrowth(min(6*time.Minute, duration/4), t.Logf))
	if err != nil {
		t.Error(err)
	}
}
