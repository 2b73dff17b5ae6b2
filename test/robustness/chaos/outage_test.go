package chaos

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// sleepScript is the format of a job that records its start, sleeps for %d seconds, and records
// its end.
const sleepScript = `#!/bin/sh
say() { echo "$*" >> "$PROOF"; }
say start $SLURM_JOB_ID ${SLURM_RESTART_COUNT:-0}
sleep %d
say end $SLURM_JOB_ID ${SLURM_RESTART_COUNT:-0}
`

const (
	sleepJobs     = 8               // jobs submitted to be running when the controllers die
	clientRunTime = 2 * time.Second // how long clients run before and after the outage
)

// runOutage keeps all controllers and one noded down for the given duration, while some jobs
// finish on both nodes and others keep running. Clients run until the controllers die, and
// submissions resume before they are back. It calls release when only waiting remains, and acquire
// when the wait is over.
func (n *networkRig) runOutage(duration time.Duration, release, acquire func()) error {
	n.t.Helper()
	if err := n.resetHistory(); err != nil {
		return err
	}
	for range sleepJobs {
		seconds := n.rng.IntN(int(duration.Seconds()) + 5)
		o := n.c.WithEnv("PROOF="+n.proofFile).Run(n.t.Context(), n.c.Dir, fmt.Sprintf(sleepScript, seconds), "sbatch", "--parsable", "-J", "short", "-o", "/dev/null", "--mem=10")
		if o.Code != 0 {
			return fmt.Errorf("sbatch: exit code %d: %s", o.Code, o.Stderr)
		}
		n.acked = append(n.acked, strings.TrimSpace(o.Stdout))
	}
	stopClients := n.startClients()
	stopLoad := n.startLoad()
	time.Sleep(clientRunTime)
	stopLoad() // they would time out during the outage
	n.kill(n.names...)
	n.c.Kill([]string{"noded/n1", "noded/n2"}[n.rng.IntN(2)])
	release()
	stopClients()
	time.Sleep(duration) // duration of the outage
	acquire()
	stopLoad = n.startLoad()
	n.restartKilled()
	stopClients = n.startClients()
	time.Sleep(clientRunTime)
	stopClients()
	stopLoad()
	return n.verify()
}

// TestOutages repeatedly takes down all controllers and one noded, in one or more clusters. No
// acknowledged job may be lost or run twice.
//
// CHAOS_CLUSTERS sets the number of clusters, CHAOS_ROUNDS the number of outages, CHAOS_AWAY their
// length in seconds, and CHAOS_SEED the random seed. A cluster without controllers uses almost no
// resources, so many can wait at the same time (go test -parallel).
func TestOutages(t *testing.T) {
	duration := time.Duration(envInt(t, "CHAOS_AWAY", 5)) * time.Second
	rounds := envInt(t, "CHAOS_ROUNDS", 1)
	seed := envInt(t, "CHAOS_SEED", 1)
	slots := make(chan struct{}, 2) // limits how many clusters are active at once
	release := func() { <-slots }
	acquire := func() { slots <- struct{}{} }
	for i := range envInt(t, "CHAOS_CLUSTERS", 1) {
		t.Run(fmt.Sprint("cluster ", seed+i), func(t *testing.T) {
			n := newNetworkRig(t, uint64(seed+i))
			t.Parallel()
			acquire()
			defer release()
			for round := range rounds {
				if err := n.runOutage(duration, release, acquire); err != nil {
					t.Errorf("outage %d: %v", round+1, err)
					return
				}
				t.Logf("%d outages of %s, %d jobs, %d operations (%d with unknown outcome)", round+1, duration, len(n.acked), n.numOps, n.numUnknown)
			}
		})
	}
}
