//go:build full

package chaos

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"muster/test/framework/cluster"
	"muster/test/framework/poll"
)

// multiHostCluster is a cluster in which each daemon has its own network namespace.
type multiHostCluster struct {
	*hostNetwork
	dir, bin, socket   string
	controllers, nodes []string
	rng                *rand.Rand
	proofFile          string
	acked              []string
	nodeOutage         time.Duration // how long nodes are cut off; longer than the heartbeat timeout
}

// multiHostConfig is the format of the cluster.toml, without the controllers. It keeps the default
// node_timeout, so the cluster waits for unresponsive nodes.
const multiHostConfig = `name = "machines"
[[node]]
names = "n[1-%d]"
cpus = 1
memory = "50M"
[[partition]]
name = "main"
nodes = "ALL"
default = true
`

func newMultiHostCluster(t *testing.T, seed uint64, nodes int) *multiHostCluster {
	t.Helper()
	m := &multiHostCluster{controllers: []string{"c1", "c2", "c3"}, rng: rand.New(rand.NewPCG(seed, 3))}
	for i := range nodes {
		m.nodes = append(m.nodes, fmt.Sprintf("n%d", i+1))
	}
	m.hostNetwork = newHostNetwork(t, append(append(slices.Clone(m.controllers), m.nodes...), "login"))
	m.bin = cluster.BinDir(t)
	var err error
	m.dir, err = os.MkdirTemp("", "muster-machines-") // socket paths must be short
	must(t, err)
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("logs kept in %s", m.dir)
			return
		}
		os.RemoveAll(m.dir)
	})
	must(t, os.Chmod(m.dir, 0o755))
	m.socket = filepath.Join(m.dir, "login.sock")
	m.proofFile = filepath.Join(m.dir, "proof")
	m.start()
	return m
}

func (m *multiHostCluster) path(name string) string { return filepath.Join(m.dir, name) }

func (m *multiHostCluster) muster(args ...string) {
	m.mustRun(exec.Command(filepath.Join(m.bin, "muster"), args...))
}

// start sets up the cluster as docs/admin/certificates.md describes, issuing all certificates in
// one place.
func (m *multiHostCluster) start() {
	m.t.Helper()
	text := fmt.Sprintf(multiHostConfig, len(m.nodes))
	addresses := []string{}
	for _, c := range m.controllers {
		text += fmt.Sprintf("[[controller]]\nname = %q\naddresses = [%q]\n", c, m.address(c))
		addresses = append(addresses, fmt.Sprintf("%s:%d", m.address(c), controllerPort))
	}
	must(m.t, os.WriteFile(m.path("cluster.toml"), []byte(text), 0o644))
	m.muster("certs", "init", "--cluster", "machines", "--output", m.path("ca"))
	certs := func(role, name string) string {
		out := m.path(name + "-certs")
		m.muster("certs", "issue", "--ca", m.path("ca"), "--role", role, "--name", name, "--output", out)
		return out
	}
	musterd := filepath.Join(m.bin, "musterd")
	for _, c := range m.controllers {
		m.startDaemon(m.dir, c, musterd, "ctld", "--name", c, "--conf", m.path("cluster.toml"), "--certs", certs("controller", c), "--data", m.path(c), "--allow-root")
	}
	all := strings.Join(addresses, ",")
	for _, n := range m.nodes {
		m.t.Cleanup(func() { m.killShepherd(n) })
		m.startDaemon(m.dir, n, musterd, "noded", "--name", n, "--certs", certs("compute", n), "--controllers", all, "--data", m.path(n), "--socket", m.path(n+".sock"))
	}
	m.startDaemon(m.dir, "login", musterd, "noded", "--login", "--name", "login", "--certs", certs("login", "login"), "--controllers", all, "--socket", m.socket)
	poll.UntilWithin(m.t, 2*time.Minute, "all nodes are idle", func() bool {
		out, ok := m.runCommand("sinfo", "-h", "-N", "-t", "idle", "-o", "%N")
		return ok && len(strings.Fields(out)) == len(m.nodes)
	})
}

// killShepherd kills a node's shepherd, which outlives noded. It runs after noded has exited.
func (m *multiHostCluster) killShepherd(node string) {
	text, err := os.ReadFile(filepath.Join(m.path(node), "shepherd.pid"))
	if pid, perr := strconv.Atoi(strings.TrimSpace(string(text))); err == nil && perr == nil {
		syscall.Kill(pid, syscall.SIGKILL)
	}
}

// runCommand runs a client command with jobScript as its input. It returns the trimmed standard
// output and whether the command succeeded.
func (m *multiHostCluster) runCommand(program string, args ...string) (string, bool) {
	cmd := exec.Command(filepath.Join(m.bin, program), args...)
	cmd.Dir = m.dir
	cmd.Env = append(os.Environ(), "MUSTER_SOCKET="+m.socket, "PROOF="+m.proofFile)
	cmd.Stdin = strings.NewReader(jobScript)
	out, err := cmd.Output()
	return strings.TrimSpace(string(out)), err == nil
}

func (m *multiHostCluster) waitForLeader() (name string) {
	m.t.Helper()
	poll.UntilWithin(m.t, 2*time.Minute, "a leader is elected", func() bool {
		out, hasLeader := m.runCommand("scontrol", "ping")
		_, rest, _ := strings.Cut(out, "(primary) at ")
		name, _, _ = strings.Cut(rest, " ")
		return hasLeader && name != ""
	})
	return name
}

// dropRule describes the incoming packets that a host drops.
type dropRule struct {
	from        []string // hosts whose packets are all dropped
	lossPercent int      // share of the remaining packets that is dropped
}

// addFault adds the drop rules for one kind of fault (0 to 5) to rules, which is keyed by host. It
// returns the fault's name and duration.
func (m *multiHostCluster) addFault(kind int, leader string, rules map[string]dropRule) (fault string, duration time.Duration) {
	others := slices.DeleteFunc(slices.Clone(m.controllers), func(c string) bool { return c == leader })
	daemons := append(slices.Clone(m.controllers), m.nodes...)
	someNodes := m.nodes[:len(m.nodes)*3/10]
	drop := func(receivers, from []string, lossPercent int) {
		for _, name := range receivers {
			c := rules[name]
			rules[name] = dropRule{append(c.from, from...), max(c.lossPercent, lossPercent)}
		}
	}
	duration = time.Duration(2000+m.rng.IntN(2000)) * time.Millisecond
	switch kind {
	case 0:
		drop(others, []string{leader}, 0)
		return "followers drop packets from the leader", duration
	case 1:
		drop([]string{leader}, others, 0)
		return "leader drops packets from the followers", duration
	case 2:
		drop([]string{leader}, append(daemons, "login"), 0)
		return "leader drops all packets", duration
	case 3:
		drop(daemons, nil, 5+m.rng.IntN(20))
		return "random packet loss", duration
	case 4:
		drop(someNodes, m.controllers, 0)
		return "30% of the nodes drop packets from the controllers", m.nodeOutage
	}
	drop(m.controllers, someNodes, 0)
	return "controllers drop packets from 30% of the nodes", m.nodeOutage
}

// runRound injects the i-th kind of fault, in half of the rounds together with a second kind, and
// then heals the network. It tallies the faults by name in count.
func (m *multiHostCluster) runRound(i int, count map[string]int) {
	leader := m.waitForLeader()
	rules := map[string]dropRule{}
	kinds := []int{i % 6}
	if m.rng.IntN(2) == 0 {
		kinds = append(kinds, (i+1+m.rng.IntN(5))%6)
	}
	var longest time.Duration
	for _, kind := range kinds {
		fault, duration := m.addFault(kind, leader, rules)
		longest = max(longest, duration)
		count[fault]++
	}
	for name, c := range rules {
		m.setFilter(name, c.from, c.lossPercent)
	}
	time.Sleep(longest) // duration of the fault
	for name := range rules {
		m.setFilter(name, nil, 0)
	}
}

// submitJobs submits jobs until stop is closed. Only acknowledged jobs are tracked: a submission
// that is rejected or has an unknown outcome yields no job ID and does not count as lost.
func (m *multiHostCluster) submitJobs(stop <-chan struct{}) {
	for {
		if id, ok := m.runCommand("sbatch", "--parsable", "-o", "/dev/null", "--mem=10", "--no-requeue"); ok {
			m.acked = append(m.acked, id)
		}
		select {
		case <-stop:
			return
		case <-time.After(m.nodeOutage / 160): // same number of jobs per round, whatever its length
		}
	}
}

// checkRanOnce waits for the queue to drain, then checks that each acknowledged job ran exactly
// once and that no node is marked down.
func (m *multiHostCluster) checkRanOnce() error {
	poll.UntilWithin(m.t, 2*time.Minute, "the queue is empty", func() bool {
		out, ok := m.runCommand("squeue", "-h")
		return ok && out == ""
	})
	text, err := os.ReadFile(m.proofFile)
	if err != nil {
		return err
	}
	seen := map[string]int{}
	for line := range strings.Lines(string(text)) {
		seen[strings.TrimSpace(line)]++
	}
	var errs []error
	for _, id := range m.acked {
		if started, ended := seen["start "+id+" 0"], seen["end "+id+" 0"]; started != 1 || ended != 1 {
			errs = append(errs, fmt.Errorf("job %s started %d times and ended %d times, want once each", id, started, ended))
		}
	}
	if bad, ok := m.runCommand("sinfo", "-h", "-N", "-t", "down,drain,fail", "-o", "%N %T"); bad != "" || !ok {
		errs = append(errs, fmt.Errorf("nodes are marked down: %q", bad))
	}
	return errors.Join(errs...)
}

// TestPacketLoss drops packets under load, in one or both directions, between the controllers and
// between them and 30% of the nodes. Every acknowledged job must run once and no node may be
// marked down. CHAOS_ROUNDS sets the number of rounds, CHAOS_SEED the random seed, and CHAOS_AWAY
// the number of seconds for which nodes are cut off.
func TestPacketLoss(t *testing.T) {
	m := newMultiHostCluster(t, uint64(envInt(t, "CHAOS_SEED", 1)), 10)
	m.nodeOutage = time.Duration(envInt(t, "CHAOS_AWAY", 8)) * time.Second
	stop := make(chan struct{})
	var client sync.WaitGroup
	client.Go(func() { m.submitJobs(stop) })
	count := map[string]int{}
	for i := range envInt(t, "CHAOS_ROUNDS", 6) {
		m.runRound(i, count)
	}
	close(stop)
	client.Wait()
	if err := m.checkRanOnce(); err != nil {
		t.Error(err)
	}
	t.Logf("faults %v, %d jobs acknowledged", count, len(m.acked))
	if len(m.acked) == 0 {
		t.Error("no job was acknowledged, so the test checked nothing")
	}
}
