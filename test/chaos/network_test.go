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

	"muster/test/cluster"
)

// network is a cluster whose network is attacked, and what its clients did.
type network struct {
	t       *testing.T
	c       *cluster.Cluster
	links   *links
	names   []string
	chance  *rand.Rand
	kinds   []int // of faults that are to come before any comes again
	begun   time.Time
	stopped map[string]int  // pids of controllers under SIGSTOP
	frozen  []int           // and of nodes' daemons
	dead    map[string]bool // controllers that were killed
	other   string          // directory of another commit's programs, which every other start takes; may be ""
	starts  int
	socket  string   // of the login agent; those of the nodes lie beside it
	proof   string   // where jobs write that they ran
	acked   []string // jobs that were acknowledged, but for the held ones

	count      map[string]int // of faults, by name
	calls      int            // that clients made
	unknown    int            // of them, changes without an answer
	configured int            // how often the cluster got another configuration

	direct *direct

	mu         sync.Mutex
	history    []porcupine.Operation
	lastClient int      // in the history
	held       []string // jobs of the history
	errs       []error
}

// between are the ways between one controller and all others.
func (n *network) between(one string, out, in bool) (ways []way) {
	for _, other := range n.names {
		if other == one {
			continue
		}
		if out {
			ways = append(ways, way{one, other})
		}
		if in {
			ways = append(ways, way{other, one})
		}
	}
	return ways
}

// Kinds of attack that tests ask for; the latter is the last.
const slowLinks, stoppedLeader = 6, 11

// attack chooses a fault: what it cuts, how it delays, and what it is called.
func (n *network) attack(leader string) (what string, delay time.Duration, cut []way) {
	follower := n.names[n.chance.IntN(len(n.names))]
	if len(n.kinds) == 0 {
		n.kinds = n.chance.Perm(stoppedLeader + 1)
	}
	kind := n.kinds[0]
	n.kinds = n.kinds[1:]
	switch kind {
	case 0:
		return "leader alone", 0, n.between(leader, true, true)
	case 1:
		return "leader is not heard", 0, n.between(leader, true, false)
	case 2:
		return "leader does not hear", 0, n.between(leader, false, true)
	case 3:
		return "one alone", 0, n.between(follower, true, true)
	case 4:
		for _, name := range n.names {
			cut = append(cut, n.between(name, true, false)...)
		}
		return "all alone", 0, cut
	case 5:
		return "one way between two", 0, n.between(follower, true, false)[:1]
	case slowLinks:
		return "delay", time.Duration(10+n.chance.IntN(60)) * time.Millisecond, nil
	case 7:
		n.kill(n.names...)
		return "all controllers killed", 0, nil
	case 8:
		node := []string{"n1", "n2"}[n.chance.IntN(2)]
		pid := n.c.PID(node)
		must(n.t, syscall.Kill(pid, syscall.SIGSTOP))
		n.frozen = append(n.frozen, pid)
		return "node's daemon stopped", 0, nil
	case 9:
		n.kill(leader)
		return "leader killed", 0, nil
	case 10:
		n.kill(follower)
		return "one killed", 0, nil
	}
	if n.dead[leader] {
		return "leader killed", 0, nil // it can't be stopped any more
	}
	n.warm(leader)
	pid := n.c.PID(leader)
	must(n.t, syscall.Kill(pid, syscall.SIGSTOP))
	n.stopped[leader] = pid
	return "leader stopped", 0, nil
}

// kill kills controllers that are not dead yet.
func (n *network) kill(names ...string) {
	for _, name := range names {
		if !n.dead[name] {
			n.c.Kill("ctld/" + name)
			n.dead[name] = true
			delete(n.stopped, name)
		}
	}
}

// start brings back what was killed.
func (n *network) start() {
	c := *n.c
	n.starts++
	if n.other != "" && n.starts%2 == 1 {
		c.Bin = n.other
	}
	c.Start("")
	clear(n.dead)
}

// silence is a little more than what an agent waits for before it asks another controller.
const silence = 5 * time.Second

// round injects one fault or two at once for about two seconds, then heals all.
func (n *network) round() string {
	leader := n.leader()
	what, delay, cut := n.attack(leader)
	if n.chance.IntN(2) == 0 {
		also, d, more := n.attack(leader)
		what = what + " + " + also
		delay = max(delay, d)
		cut = append(cut, more...)
	}
	n.links.set(delay, cut...)
	lasts := time.Duration(1000+n.chance.IntN(1500)) * time.Millisecond
	if len(n.stopped)+len(n.frozen) > 0 && n.chance.IntN(2) == 0 {
		lasts += silence
	}
	time.Sleep(lasts)
	n.heal()
	return what
}

// heal takes all faults back.
func (n *network) heal() {
	n.links.set(0)
	for _, pid := range n.frozen { // before controllers are started, which waits for the nodes
		must(n.t, syscall.Kill(pid, syscall.SIGCONT))
	}
	n.frozen = nil
	if len(n.dead) > 0 {
		n.start()
	}
	for name, pid := range n.stopped {
		asked := n.askAsleep(name)
		must(n.t, syscall.Kill(pid, syscall.SIGCONT))
		asked.Wait()
		delete(n.stopped, name)
	}
}

// leader waits until a controller leads.
func (n *network) leader() string {
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(50 * time.Millisecond) {
		out, _ := n.call(n.socket, "scontrol", "ping")
		if _, rest, ok := strings.Cut(out, "(primary) at "); ok {
			if name, _, _ := strings.Cut(rest, " "); name != "" {
				return name
			}
		}
		if time.Now().After(deadline) {
			n.t.Fatal("no controller leads a minute after the last fault")
		}
	}
}

// warm has the test's connection to a controller made.
func (n *network) warm(name string) {
	n.read(context.Background(), name, n.choose(n.chance))
}

// wakers is how many reads wait for a stopped leader: it goes on with the first of them
// before it has looked at the time.
const wakers = 48

// askAsleep has the others make a change and then asks a stopped controller for it. What
// it says when it wakes must include the change, though it knows nothing yet of the
// new leader that made it.
func (n *network) askAsleep(name string) (asked *sync.WaitGroup) {
	asked = new(sync.WaitGroup)
	id := n.choose(n.chance)
	others := slices.DeleteFunc(slices.Clone(n.names), func(s string) bool { return s == name })
	until := time.Now().Add(silence)
	for i := 0; !n.change(context.Background(), others, step{id, "comment", fmt.Sprintf("a%d.%d", n.since(), i)}); i++ {
		if time.Now().After(until) {
			return asked // no other leads
		}
	}
	for range wakers {
		asked.Go(func() { n.read(context.Background(), name, id) })
	}
	time.Sleep(sendTime) // nobody says when the questions have left this process
	return asked
}

// sendTime is enough for some questions to get into the socket of a stopped process.
const sendTime = 100 * time.Millisecond

// TestNetwork cuts and delays what controllers say to each other, and stops leaders for
// longer than their lease, while clients write and read. What they saw must have one order
// in which each read gives the write before it, also across a change of leader; what was
// submitted must run once, and no node may be down. CHAOS_ROUNDS and CHAOS_SEED set
// how many rounds and which. CHAOS_OTHER_BIN may name programs of another commit: what was
// killed is started with these and with ours in turns, as in an upgrade that takes long.
func TestNetwork(t *testing.T) {
	n := newNetwork(t, uint64(number(t, "CHAOS_SEED", 1)))
	n.other = os.Getenv("CHAOS_OTHER_BIN")
	if i, err := n.campaign(number(t, "CHAOS_ROUNDS", 4)); err != nil {
		t.Errorf("by round %d: %v", i, err)
	}
	t.Logf("faults %v, %d jobs, %d calls, of %d the end is not known, %d configurations", n.count, len(n.acked), n.calls, n.unknown, n.configured)
}

func newNetwork(t *testing.T, seed uint64) *network {
	t.Helper()
	n := &network{t: t, begun: time.Now(), stopped: map[string]int{}, dead: map[string]bool{}, count: map[string]int{}, chance: rand.New(rand.NewPCG(seed, 2))}
	var ports map[string]string
	n.c, n.links, n.names, ports = linked(t, 3)
	n.direct = newDirect(t, n.c, ports)
	n.socket = n.c.Socket()
	dir := t.TempDir()
	must(t, os.Chmod(dir, 0o777))
	n.proof = filepath.Join(dir, "proof")
	must(t, twoConfigurations(n.c))
	return n
}

// batchRounds is how many rounds go by between two looks at what the clients saw.
const batchRounds = 10

// campaign attacks for so many rounds, or until something is wrong; it returns how many
// it did.
func (n *network) campaign(rounds int) (int, error) {
	n.t.Helper()
	for done := 0; done < rounds; {
		some := min(batchRounds, rounds-done)
		if err := n.batch(some); err != nil {
			return done + some, err
		}
		done += some
	}
	return rounds, nil
}

// batch attacks for some rounds while clients work, and then judges.
func (n *network) batch(rounds int) error {
	n.t.Helper()
	if err := n.begin(); err != nil {
		return err
	}
	askers := n.ask()
	submitters := n.load()
	for range rounds {
		for what := range strings.SplitSeq(n.round(), " + ") {
			n.count[what]++
		}
	}
	askers()
	submitters()
	return n.verdict()
}

// begin begins a new history, with some jobs to change and to read.
func (n *network) begin() error {
	n.history = nil
	n.held = nil
	n.errs = nil
	for range heldJobs {
		if err := n.add(); err != nil {
			return err
		}
	}
	return nil
}

// ask has clients change and read jobs until end is called. They take it that nobody answers.
func (n *network) ask() (end func()) {
	// Each through an agent of its own: agents believe in different leaders for a while.
	var clients []func(context.Context)
	for id, agent := range []string{"login", "n1", "n2"} {
		socket := filepath.Join(filepath.Dir(n.socket), agent+".sock")
		clients = append(clients, func(ctx context.Context) { n.client(ctx, id, socket) }, func(ctx context.Context) { n.pinned(ctx, id) })
	}
	return n.together(clients...)
}

// load has jobs submitted and the configuration changed until end is called. A submit that
// gets no answer within a minute is a finding.
func (n *network) load() (end func()) {
	return n.together(n.submit, n.turnover, func(ctx context.Context) { n.configured += reconfigure(ctx, n.c) })
}

// together runs some until end is called, which returns when they have ended, or until the test ends.
func (n *network) together(clients ...func(context.Context)) (end func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var all sync.WaitGroup
	for _, client := range clients {
		all.Go(func() { client(ctx) })
	}
	end = func() {
		cancel()
		all.Wait()
	}
	n.t.Cleanup(end)
	return end
}

// verdict is what is wrong with what clients saw since the history began, and with the jobs.
func (n *network) verdict() error {
	n.t.Helper()
	if err := errors.Join(n.errs...); err != nil {
		return err
	}
	n.c.Good(n.c.Dir, "scancel", n.held...)
	return errors.Join(n.ranOnce(), n.judge(), n.allAnswer())
}

// withGPU says besides which device of which node the job has.
const withGPU = `#!/bin/sh
say() { echo "$*" >> "$PROOF"; }
say start $SLURM_JOB_ID ${SLURM_RESTART_COUNT:-0}
say take $SLURMD_NODENAME $SLURM_JOB_GPUS
say leave $SLURMD_NODENAME $SLURM_JOB_GPUS
say end $SLURM_JOB_ID ${SLURM_RESTART_COUNT:-0}
`

// submit adds jobs that write what they do, until ctx ends.
func (n *network) submit(ctx context.Context) {
	for ctx.Err() == nil {
		o := n.c.Run(context.Background(), n.c.Dir, withGPU, "sbatch", "--parsable", "-J", "short", "--gres=gpu:1", "-o", "/dev/null", "--mem=10", "--export=ALL,PROOF="+n.proof)
		if o.Code != 0 {
			n.wrong(fmt.Errorf("sbatch: exit code %d: %s", o.Code, o.Stderr)) // it tries for a minute
			return
		}
		n.acked = append(n.acked, strings.TrimSpace(o.Stdout))
		select {
		case <-ctx.Done():
		case <-time.After(submitEvery):
		}
	}
}

// submitEvery is the pause between two jobs, so that the queue stays short.
const submitEvery = 50 * time.Millisecond

// ranOnce waits until no job is left but the held ones, and compares what jobs wrote with
// what was acknowledged.
func (n *network) ranOnce() error {
	n.t.Helper()
	for deadline := time.Now().Add(time.Minute); n.c.Good(n.c.Dir, "squeue", "-h", "-n", "short", "-o", "%i") != ""; time.Sleep(100 * time.Millisecond) {
		if time.Now().After(deadline) {
			return errors.New("after a minute jobs are left that take a moment")
		}
	}
	text, err := os.ReadFile(n.proof)
	must(n.t, err)
	seen := map[string]int{}
	taken := map[string]bool{}
	errs := []error(nil)
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSpace(line)
		switch what, device, _ := strings.Cut(line, " "); what {
		case "take":
			if taken[device] || len(strings.Fields(device)) != 2 {
				errs = append(errs, fmt.Errorf("two jobs at once have device %q", device))
			}
			taken[device] = true
		case "leave":
			taken[device] = false
		default:
			seen[line]++
		}
	}
	for _, id := range n.acked {
		if begun, ended := seen["start "+id+" 0"], seen["end "+id+" 0"]; begun != 1 || ended != 1 {
			errs = append(errs, fmt.Errorf("job %s began %d times and ended %d times, want once", id, begun, ended))
		}
	}
	if len(seen) != 2*len(n.acked) {
		errs = append(errs, fmt.Errorf("%d lines of jobs, want %d: a job was made twice, or nobody knows it", len(seen), 2*len(n.acked)))
	}
	return errors.Join(errs...)
}

// allAnswer waits until each controller answers, and takes changes: one that has found
// its state to be another than that of the others does neither.
func (n *network) allAnswer() error {
	n.t.Helper()
	for _, name := range n.names {
		for deadline := time.Now().Add(20 * time.Second); ; {
			ctx, cancel := context.WithTimeout(context.Background(), tryTime)
			_, err := n.direct.read(ctx, name, n.held[0])
			cancel()
			if err == nil {
				break
			}
			if time.Now().After(deadline) {
				return fmt.Errorf("controller %s does not answer long after the last fault: %w", name, err)
			}
		}
	}
	return nil
}

// errUndecided finds nothing, whether something is wrong or not.
var errUndecided = errors.New("a minute was not enough to look for an order in what the clients saw")

// judge looks for an order that explains what the clients saw, and for nodes that are down.
func (n *network) judge() error {
	n.t.Helper()
	for _, o := range n.history {
		n.calls++
		if o.Return == never {
			n.unknown++
		}
	}
	if len(n.history) == 0 {
		return errors.New("no call was answered: nothing was tried")
	}
	for _, h := range byJob(telling(n.history)) {
		switch porcupine.CheckOperationsTimeout(jobs(), h, time.Minute) {
		case porcupine.Illegal:
			n.t.Log("this has no order:\n" + written(h))
			return errors.New("what the clients saw has no order")
		case porcupine.Unknown:
			return errUndecided
		}
	}
	if out := n.c.Good(n.c.Dir, "sinfo", "-h", "-N", "-o", "%N %t"); strings.Contains(out, "down") {
		return fmt.Errorf("nodes are down:\n%s", out)
	}
	return nil
}
