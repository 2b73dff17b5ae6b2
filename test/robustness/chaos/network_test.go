package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"muster/test/framework/cluster"
	"muster/test/framework/poll"
)

// networkRig is a cluster under network and process faults, together with the history of its
// clients' operations.
type networkRig struct {
	t             *testing.T
	c             *cluster.Cluster
	proxies       *proxyNetwork
	names         []string // controller names
	rng           *rand.Rand
	nextFaults    []int // fault kinds to inject before any kind repeats
	startTime     time.Time
	stopped       map[string]int  // PIDs of controllers under SIGSTOP, by name
	stoppedNodeds []int           // PIDs of noded processes under SIGSTOP
	dead          map[string]bool // controllers that were killed
	otherBin      string          // binaries of another commit, used for every second restart; optional
	restarts      int
	socket        string   // login agent's socket; the nodes' are in the same directory
	proofFile     string   // file in which jobs record that they ran
	acked         []string // IDs of acknowledged jobs, except the held ones

	faultCounts   map[string]int // injected faults, by name
	numOps        int            // operations checked so far
	numUnknown    int            // checked updates that got no response
	configChanges int            // acknowledged configuration changes

	direct *directClient

	mu           sync.Mutex // guards the fields below
	history      []porcupine.Operation
	lastClientID int      // last client ID used in the history
	heldJobs     []string // IDs of the jobs that the history operates on
	errs         []error
}

// routes returns the outbound and/or inbound routes between one controller and all others.
func (n *networkRig) routes(name string, out, in bool) (list []route) {
	for _, other := range n.names {
		if other == name {
			continue
		}
		if out {
			list = append(list, route{name, other})
		}
		if in {
			list = append(list, route{other, name})
		}
	}
	return list
}

// Fault kinds that tests request by name. faultStopLeader is the highest kind.
const faultDelay, faultStopLeader = 6, 11

// injectFault picks the next fault and returns its name. Process faults take effect at once; for
// network faults it returns the delay and the routes to block, which the caller applies.
func (n *networkRig) injectFault(leader string) (fault string, delay time.Duration, blocked []route) {
	follower := n.names[n.rng.IntN(len(n.names))]
	if len(n.nextFaults) == 0 {
		n.nextFaults = n.rng.Perm(faultStopLeader + 1)
	}
	kind := n.nextFaults[0]
	n.nextFaults = n.nextFaults[1:]
	switch kind {
	case 0:
		return "leader isolated", 0, n.routes(leader, true, true)
	case 1:
		return "leader cannot send", 0, n.routes(leader, true, false)
	case 2:
		return "leader cannot receive", 0, n.routes(leader, false, true)
	case 3:
		return "random controller isolated", 0, n.routes(follower, true, true)
	case 4:
		for _, name := range n.names {
			blocked = append(blocked, n.routes(name, true, false)...)
		}
		return "all controllers isolated", 0, blocked
	case 5:
		return "one route blocked", 0, n.routes(follower, true, false)[:1]
	case faultDelay:
		return "delay", time.Duration(10+n.rng.IntN(60)) * time.Millisecond, nil
	case 7:
		n.kill(n.names...)
		return "all controllers killed", 0, nil
	case 8:
		node := []string{"n1", "n2"}[n.rng.IntN(2)]
		pid := n.c.PID(node)
		n.signal(node, pid, syscall.SIGSTOP)
		n.stoppedNodeds = append(n.stoppedNodeds, pid)
		return "noded stopped", 0, nil
	case 9:
		n.kill(leader)
		return "leader killed", 0, nil
	case 10:
		n.kill(follower)
		return "random controller killed", 0, nil
	}
	if n.dead[leader] {
		return "leader killed", 0, nil // a dead process cannot be stopped
	}
	n.warmConnection(leader)
	pid := n.c.PID(leader)
	n.signal(leader, pid, syscall.SIGSTOP)
	n.stopped[leader] = pid
	return "leader stopped", 0, nil
}

// signal sends sig to a daemon. Like the other operations on daemons, it records a failure as an
// error of the run: the daemon has exited by itself, as a controller does whose state has diverged.
func (n *networkRig) signal(name string, pid int, sig syscall.Signal) {
	if err := syscall.Kill(pid, sig); err != nil {
		n.recordError(fmt.Errorf("signal %s: %w", name, err))
	}
}

// kill kills the named controllers, skipping any that are already dead.
func (n *networkRig) kill(names ...string) {
	for _, name := range names {
		if !n.dead[name] {
			if out, err := n.c.Muster("dev", "kill", "--dir", n.c.Dir, "ctld/"+name); err != nil {
				n.recordError(fmt.Errorf("kill %s: %w: %s", name, err, out))
			}
			n.dead[name] = true
			delete(n.stopped, name)
		}
	}
}

// restartKilled restarts all daemons that were killed.
func (n *networkRig) restartKilled() {
	c := *n.c
	n.restarts++
	if n.otherBin != "" && n.restarts%2 == 1 {
		c.Bin = n.otherBin
	}
	if out, err := c.Muster("dev", "start", "--dir", c.Dir); err != nil {
		n.recordError(fmt.Errorf("restart daemons: %w: %s", err, out))
	}
	clear(n.dead)
}

// agentFailoverTime is slightly longer than an agent waits before it tries another controller.
const agentFailoverTime = 5 * time.Second

// runRound injects one or two simultaneous faults for about two seconds, heals them, and returns
// their names joined by " + ".
func (n *networkRig) runRound() string {
	leader := n.waitForLeader()
	fault, delay, blocked := n.injectFault(leader)
	if n.rng.IntN(2) == 0 {
		second, d, more := n.injectFault(leader)
		fault = fault + " + " + second
		delay = max(delay, d)
		blocked = append(blocked, more...)
	}
	n.proxies.setFaults(delay, blocked...)
	duration := time.Duration(1000+n.rng.IntN(1500)) * time.Millisecond
	if len(n.stopped)+len(n.stoppedNodeds) > 0 && n.rng.IntN(2) == 0 {
		duration += agentFailoverTime
	}
	time.Sleep(duration)
	n.heal()
	return fault
}

// heal undoes all faults.
func (n *networkRig) heal() {
	n.proxies.setFaults(0)
	for _, pid := range n.stoppedNodeds { // first, because restarting controllers waits for the nodes
		must(n.t, syscall.Kill(pid, syscall.SIGCONT))
	}
	n.stoppedNodeds = nil
	if len(n.dead) > 0 {
		n.restartKilled()
	}
	for name, pid := range n.stopped {
		reads := n.queueReadsAtStopped(name)
		n.signal(name, pid, syscall.SIGCONT)
		reads.Wait()
		delete(n.stopped, name)
	}
}

// waitForLeader waits up to a minute for a leader and returns its name.
func (n *networkRig) waitForLeader() string {
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(50 * time.Millisecond) {
		out, hasLeader := n.runCommand(n.socket, "scontrol", "ping")
		if _, rest, ok := strings.Cut(out, "(primary) at "); ok && hasLeader {
			if name, _, _ := strings.Cut(rest, " "); name != "" {
				return name
			}
		}
		if time.Now().After(deadline) {
			n.t.Fatal("no leader a minute after the last fault")
		}
	}
}

// warmConnection makes sure that the direct connection to a controller is established.
func (n *networkRig) warmConnection(name string) {
	n.read(context.Background(), name, n.pickJob(n.rng))
}

// queuedReads is how many reads are queued at a stopped leader. On resuming, it handles the first
// of them before it has checked the clock.
const queuedReads = 48

// queueReadsAtStopped commits an update through the other controllers, then sends reads of that
// job to the stopped one. When it resumes, its responses must include the update, although it does
// not know about the new leader yet. The returned group is done when the reads have returned.
func (n *networkRig) queueReadsAtStopped(name string) (reads *sync.WaitGroup) {
	reads = new(sync.WaitGroup)
	id := n.pickJob(n.rng)
	others := slices.DeleteFunc(slices.Clone(n.names), func(s string) bool { return s == name })
	until := time.Now().Add(agentFailoverTime)
	for i := 0; !n.update(context.Background(), others, jobOp{id, "comment", fmt.Sprintf("a%d.%d", n.elapsed(), i)}); i++ {
		if time.Now().After(until) {
			return reads // no other controller became the leader
		}
	}
	for range queuedReads {
		reads.Go(func() { n.read(context.Background(), name, id) })
	}
	time.Sleep(sendDelay) // nothing signals when the requests have been sent
	return reads
}

// sendDelay is long enough for the queued reads to reach the socket of a stopped process.
const sendDelay = 100 * time.Millisecond

// TestNetworkFaults partitions and delays traffic between controllers, and stops leaders for
// longer than their lease, while clients write and read. The history must be linearizable, also
// across failovers; every submitted job must run once; and no node may be marked down.
//
// CHAOS_ROUNDS sets the number of rounds and CHAOS_SEED the random seed. If CHAOS_OTHER_BIN names
// a directory with the binaries of another commit, killed daemons are restarted alternately with
// those and with the current ones, as in a long rolling upgrade.
func TestNetworkFaults(t *testing.T) {
	n := newNetworkRig(t, uint64(envInt(t, "CHAOS_SEED", 1)))
	n.otherBin = os.Getenv("CHAOS_OTHER_BIN")
	if i, err := n.runRounds(envInt(t, "CHAOS_ROUNDS", 4)); err != nil {
		t.Errorf("by round %d: %v", i, err)
	}
	t.Logf("faults %v, %d jobs, %d operations (%d with unknown outcome), %d configuration changes", n.faultCounts, len(n.acked), n.numOps, n.numUnknown, n.configChanges)
}

func newNetworkRig(t *testing.T, seed uint64) *networkRig {
	t.Helper()
	n := &networkRig{t: t, startTime: time.Now(), stopped: map[string]int{}, dead: map[string]bool{}, faultCounts: map[string]int{}, rng: rand.New(rand.NewPCG(seed, 2))}
	var ports map[string]string
	n.c, n.proxies, n.names, ports = startProxiedCluster(t, 3)
	n.direct = newDirectClient(t, n.c, ports)
	n.socket = n.c.Socket()
	dir := t.TempDir()
	must(t, os.Chmod(dir, 0o777))
	n.proofFile = filepath.Join(dir, "proof")
	must(t, applySecondConfig(n.c))
	return n
}

// batchRounds is the number of rounds between two checks of the history.
const batchRounds = 10

// runRounds injects faults for the given number of rounds, or until a check fails, and returns the
// number of rounds run.
func (n *networkRig) runRounds(rounds int) (int, error) {
	n.t.Helper()
	for done := 0; done < rounds; {
		batchSize := min(batchRounds, rounds-done)
		if err := n.runBatch(batchSize); err != nil {
			return done + batchSize, err
		}
		done += batchSize
	}
	return rounds, nil
}

// runBatch injects faults for the given number of rounds while clients run, then verifies the
// outcome.
func (n *networkRig) runBatch(rounds int) error {
	n.t.Helper()
	if err := n.resetHistory(); err != nil {
		return err
	}
	stopClients := n.startClients()
	stopLoad := n.startLoad()
	for range rounds {
		for fault := range strings.SplitSeq(n.runRound(), " + ") {
			n.faultCounts[fault]++
		}
		if n.hasErrors() {
			break
		}
	}
	stopClients()
	stopLoad()
	return n.verify()
}

// resetHistory starts a new history and submits the jobs for the clients to operate on.
func (n *networkRig) resetHistory() error {
	n.history = nil
	n.heldJobs = nil
	n.errs = nil
	for range activeJobs {
		if err := n.addHeldJob(); err != nil {
			return err
		}
	}
	return nil
}

// startClients starts clients that update and read jobs until stop is called. They tolerate
// getting no response.
func (n *networkRig) startClients() (stop func()) {
	// Use several agents, since they can disagree about the leader for a while.
	var clients []func(context.Context)
	for id, agent := range []string{"login", "n1", "n2"} {
		socket := filepath.Join(filepath.Dir(n.socket), agent+".sock")
		clients = append(clients, func(ctx context.Context) { n.runAgentClient(ctx, id, socket) }, func(ctx context.Context) { n.runDirectClient(ctx, id) })
	}
	return n.startWorkers(clients...)
}

// startLoad submits jobs and changes the configuration until stop is called. A submission that
// gets no response within a minute fails the test.
func (n *networkRig) startLoad() (stop func()) {
	return n.startWorkers(n.submitJobs, n.rotateJobs, func(ctx context.Context) { n.configChanges += toggleConfig(ctx, n.c) })
}

// startWorkers runs each function in a goroutine until stop is called or the test ends. stop waits
// for them to return.
func (n *networkRig) startWorkers(clients ...func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	for _, client := range clients {
		wg.Go(func() { client(ctx) })
	}
	stop = func() {
		cancel()
		wg.Wait()
	}
	n.t.Cleanup(stop)
	return stop
}

// verify returns all errors found in the current history and in the jobs' runs.
func (n *networkRig) verify() error {
	n.t.Helper()
	if err := errors.Join(n.errs...); err != nil {
		return err
	}
	n.c.MustRun(n.c.Dir, "scancel", n.heldJobs...)
	return errors.Join(n.checkRanOnce(), n.checkHistory(), n.checkControllersRespond())
}

// gpuJobScript is like jobScript, but also records when it takes and releases its GPU, by node and
// index.
const gpuJobScript = `#!/bin/sh
say() { echo "$*" >> "$PROOF"; }
say start $SLURM_JOB_ID ${SLURM_RESTART_COUNT:-0}
say take $SLURMD_NODENAME $SLURM_JOB_GPUS
say leave $SLURMD_NODENAME $SLURM_JOB_GPUS
say end $SLURM_JOB_ID ${SLURM_RESTART_COUNT:-0}
`

// submitJobs submits gpuJobScript repeatedly until ctx is done.
func (n *networkRig) submitJobs(ctx context.Context) {
	for ctx.Err() == nil {
		o := n.c.WithEnv("PROOF="+n.proofFile).Run(context.Background(), n.c.Dir, gpuJobScript, "sbatch", "--parsable", "-J", "short", "--gres=gpu:1", "-o", "/dev/null", "--mem=10")
		if o.Code != 0 {
			n.recordError(fmt.Errorf("sbatch: exit code %d: %s", o.Code, o.Stderr)) // sbatch has already retried for a minute
			return
		}
		n.acked = append(n.acked, strings.TrimSpace(o.Stdout))
		select {
		case <-ctx.Done():
		case <-time.After(submitInterval):
		}
	}
}

// submitInterval spaces submissions so that the queue stays short.
const submitInterval = 50 * time.Millisecond

// checkRanOnce waits until only the held jobs remain, then checks in the proof file that each
// acknowledged job ran exactly once, that no other job ran, and that no two jobs had the same GPU
// at once.
func (n *networkRig) checkRanOnce() error {
	n.t.Helper()
	if !poll.Happens(poll.Timeout, func() bool { return n.c.MustRun(n.c.Dir, "squeue", "-h", "-n", "short", "-o", "%i") == "" }) {
		return errors.New("short jobs are still queued after a minute")
	}
	text, err := os.ReadFile(n.proofFile)
	must(n.t, err)
	seen := map[string]int{}
	taken := map[string]bool{}
	errs := []error(nil)
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSpace(line)
		switch mark, device, _ := strings.Cut(line, " "); mark {
		case "take":
			if taken[device] || len(strings.Fields(device)) != 2 {
				errs = append(errs, fmt.Errorf("GPU %q was allocated to two jobs at once", device))
			}
			taken[device] = true
		case "leave":
			taken[device] = false
		default:
			seen[line]++
		}
	}
	for _, id := range n.acked {
		if started, ended := seen["start "+id+" 0"], seen["end "+id+" 0"]; started != 1 || ended != 1 {
			errs = append(errs, fmt.Errorf("job %s started %d times and ended %d times, want once each", id, started, ended))
		}
	}
	if len(seen) != 2*len(n.acked) {
		errs = append(errs, fmt.Errorf("proof file has %d distinct job lines, want %d: a job was duplicated or ran unacknowledged", len(seen), 2*len(n.acked)))
	}
	return errors.Join(errs...)
}

// checkControllersRespond waits until every controller serves a read. A controller that has found
// its state to diverge from the others' serves neither reads nor updates.
func (n *networkRig) checkControllersRespond() error {
	n.t.Helper()
	for _, name := range n.names {
		for deadline := time.Now().Add(20 * time.Second); ; {
			ctx, cancel := context.WithTimeout(context.Background(), rpcTimeout)
			_, err := n.direct.read(ctx, name, n.heldJobs[0])
			cancel()
			if err == nil {
				break
			}
			if time.Now().After(deadline) {
				return fmt.Errorf("controller %s is still unresponsive after the last fault: %w", name, err)
			}
		}
	}
	return nil
}

// errCheckTimeout means that the linearizability check was inconclusive.
var errCheckTimeout = errors.New("linearizability check timed out after a minute")

// checkHistory checks that the history is linearizable and that no node is down.
func (n *networkRig) checkHistory() error {
	n.t.Helper()
	for _, o := range n.history {
		n.numOps++
		if o.Return == neverReturned {
			n.numUnknown++
		}
	}
	if len(n.history) == 0 {
		return errors.New("the history is empty, so the test checked nothing")
	}
	for _, h := range partitionByJob(pruneHistory(n.history)) {
		switch porcupine.CheckOperationsTimeout(jobModel(), h, time.Minute) {
		case porcupine.Illegal:
			n.t.Log("non-linearizable history:\n" + formatHistory(h))
			return errors.New("history is not linearizable")
		case porcupine.Unknown:
			return errCheckTimeout
		}
	}
	if out := n.c.MustRun(n.c.Dir, "sinfo", "-h", "-N", "-o", "%N %t"); strings.Contains(out, "down") {
		return fmt.Errorf("nodes are down:\n%s", out)
	}
	return nil
}
