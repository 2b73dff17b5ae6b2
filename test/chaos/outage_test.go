package chaos

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// lasting is a job that says when it begins and, so many seconds later, when it ends.
const lasting = `#!/bin/sh
say() { echo "$*" >> "$PROOF"; }
say start $SLURM_JOB_ID ${SLURM_RESTART_COUNT:-0}
sleep %d
say end $SLURM_JOB_ID ${SLURM_RESTART_COUNT:-0}
`

const (
	lastingJobs = 8               // that run when the controllers die
	workTime    = 2 * time.Second // of clients before and after
)

// outage has all controllers and a node's daemon gone for so long, while jobs end on both
// nodes and others run on. Clients work until the controllers die and from before they are
// back. rest is called when only waiting is left, and work when that is over.
func (n *network) outage(away time.Duration, rest, work func()) error {
	n.t.Helper()
	if err := n.begin(); err != nil {
		return err
	}
	for range lastingJobs {
		seconds := n.chance.IntN(int(away.Seconds()) + 5)
		o := n.c.Run(n.t.Context(), n.c.Dir, fmt.Sprintf(lasting, seconds), "sbatch", "--parsable", "-J", "short", "-o", "/dev/null", "--mem=10", "--export=ALL,PROOF="+n.proof)
		if o.Code != 0 {
			return fmt.Errorf("sbatch: exit code %d: %s", o.Code, o.Stderr)
		}
		n.acked = append(n.acked, strings.TrimSpace(o.Stdout))
	}
	askers := n.ask()
	submitters := n.load()
	time.Sleep(workTime)
	submitters() // they would give up during the outage
	n.kill(n.names...)
	n.c.Kill([]string{"noded/n1", "noded/n2"}[n.chance.IntN(2)])
	rest()
	askers()
	time.Sleep(away) // the fault itself
	work()
	submitters = n.load()
	n.start()
	askers = n.ask()
	time.Sleep(workTime)
	askers()
	submitters()
	return n.verdict()
}

// All controllers of some clusters are gone for a while, again and again, and a node's daemon
// with each. Nothing that was acknowledged is lost, and no job runs twice. CHAOS_CLUSTERS,
// CHAOS_ROUNDS and CHAOS_SEED say how many clusters, how often, and by what chance; CHAOS_AWAY for
// how many seconds. Clusters without controllers cost nearly nothing, so many can wait at a time
// (go test -parallel).
func TestOutages(t *testing.T) {
	away := time.Duration(number(t, "CHAOS_AWAY", 5)) * time.Second
	rounds := number(t, "CHAOS_ROUNDS", 1)
	seed := number(t, "CHAOS_SEED", 1)
	busy := make(chan struct{}, 2) // clusters that work at a time
	rest := func() { <-busy }
	work := func() { busy <- struct{}{} }
	for i := range number(t, "CHAOS_CLUSTERS", 1) {
		t.Run(fmt.Sprint("cluster ", seed+i), func(t *testing.T) {
			n := newNetwork(t, uint64(seed+i))
			t.Parallel() // goes on when all clusters are there: none takes a dead controller's port
			work()
			defer rest()
			for round := range rounds {
				if err := n.outage(away, rest, work); err != nil {
					t.Errorf("outage %d: %v", round+1, err)
					return
				}
				t.Logf("%d outages of %s, %d jobs, %d calls, of %d the end is not known", round+1, away, len(n.acked), n.calls, n.unknown)
			}
		})
	}
}
