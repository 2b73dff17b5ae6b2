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

	"muster/test/cluster"
)

// machines is a cluster each of whose daemons has a network of its own.
type machines struct {
	*hosts
	dir, bin, socket   string
	controllers, nodes []string
	chance             *rand.Rand
	proof              string
	acked              []string
	nodesAway          time.Duration // how long nodes are cut off: longer than a node may be silent
}

// machineFile is the cluster file, without its controllers. What is silent is waited for.
const machineFile = `name = "machines"
[[node]]
names = "n[1-%d]"
cpus = 1
memory = "50M"
[[partition]]
name = "main"
nodes = "ALL"
default = true
`

func newMachines(t *testing.T, seed uint64, nodes int) *machines {
	t.Helper()
	m := &machines{controllers: []string{"c1", "c2", "c3"}, chance: rand.New(rand.NewPCG(seed, 3))}
	for i := range nodes {
		m.nodes = append(m.nodes, fmt.Sprintf("n%d", i+1))
	}
	m.hosts = newHosts(t, append(append(slices.Clone(m.controllers), m.nodes...), "login"))
	m.bin = cluster.Bin(t)
	var err error
	m.dir, err = os.MkdirTemp("", "muster-machines-") // a socket's path has to be short
	must(t, err)
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the logs are kept in %s", m.dir)
			return
		}
		os.RemoveAll(m.dir)
	})
	must(t, os.Chmod(m.dir, 0o755))
	m.socket = filepath.Join(m.dir, "login.sock")
	m.proof = filepath.Join(m.dir, "proof")
	m.start()
	return m
}

func (m *machines) path(name string) string { return filepath.Join(m.dir, name) }

func (m *machines) muster(args ...string) {
	m.must(exec.Command(filepath.Join(m.bin, "muster"), args...))
}

// start does what docs/admin/installation.md says, with certificates made in one place.
func (m *machines) start() {
	m.t.Helper()
	text := fmt.Sprintf(machineFile, len(m.nodes))
	addresses := []string{}
	for _, c := range m.controllers {
		text += fmt.Sprintf("[[controller]]\nname = %q\naddresses = [%q]\n", c, m.address(c))
		addresses = append(addresses, fmt.Sprintf("%s:%d", m.address(c), port))
	}
	must(m.t, os.WriteFile(m.path("cluster.toml"), []byte(text), 0o644))
	m.muster("certs", "init", "--cluster", "machines", "--dir", m.path("ca"))
	certs := func(role, name string) string {
		out := m.path(name + "-certs")
		m.muster("certs", "issue", "--ca", m.path("ca"), "--role", role, "--name", name, "--out", out)
		return out
	}
	musterd := filepath.Join(m.bin, "musterd")
	for _, c := range m.controllers {
		m.daemon(m.dir, c, musterd, "ctld", "--name", c, "--config", m.path("cluster.toml"), "--certs", certs("controller", c), "--data", m.path(c), "--allow-root")
	}
	all := strings.Join(addresses, ",")
	for _, n := range m.nodes {
		m.t.Cleanup(func() { m.endShepherd(n) })
		m.daemon(m.dir, n, musterd, "noded", "--name", n, "--certs", certs("compute", n), "--controllers", all, "--data", m.path(n), "--socket", m.path(n+".sock"))
	}
	m.daemon(m.dir, "login", musterd, "noded", "--login", "--name", "login", "--certs", certs("login", "login"), "--controllers", all, "--socket", m.socket)
	m.await("all nodes are idle", func() bool {
		out, ok := m.ask("sinfo", "-h", "-N", "-t", "idle", "-o", "%N")
		return ok && len(strings.Fields(out)) == len(m.nodes)
	})
}

// endShepherd ends what outlives a node's daemon, which has ended by then.
func (m *machines) endShepherd(node string) {
	text, err := os.ReadFile(filepath.Join(m.path(node), "shepherd.pid"))
	if pid, perr := strconv.Atoi(strings.TrimSpace(string(text))); err == nil && perr == nil {
		syscall.Kill(pid, syscall.SIGKILL)
	}
	if spool, err := os.Readlink(filepath.Join(m.path(node), "spool.memory")); err == nil {
		os.RemoveAll(spool)
	}
}

func (m *machines) ask(program string, args ...string) (string, bool) {
	cmd := exec.Command(filepath.Join(m.bin, program), args...)
	cmd.Dir = m.dir
	cmd.Env = append(os.Environ(), "MUSTER_SOCKET="+m.socket, "PROOF="+m.proof)
	cmd.Stdin = strings.NewReader(script)
	out, err := cmd.Output()
	return strings.TrimSpace(string(out)), err == nil
}

func (m *machines) await(what string, ok func() bool) {
	m.t.Helper()
	for deadline := time.Now().Add(2 * time.Minute); !ok(); time.Sleep(100 * time.Millisecond) { // commands have no event to wait for
		if time.Now().After(deadline) {
			m.t.Fatalf("after two minutes still not: %s", what)
		}
	}
}

func (m *machines) leader() (name string) {
	m.t.Helper()
	m.await("a controller leads", func() bool {
		out, _ := m.ask("scontrol", "ping")
		_, rest, _ := strings.Cut(out, "(primary) at ")
		name, _, _ = strings.Cut(rest, " ")
		return name != ""
	})
	return name
}

// cut is what a host does not hear: others, and so many percent of all packets.
type cut struct {
	from []string
	loss int
}

// attack adds one kind of fault to the cuts, and says what it is and for how long it lasts.
func (m *machines) attack(kind int, leader string, cuts map[string]cut) (what string, lasts time.Duration) {
	others := slices.DeleteFunc(slices.Clone(m.controllers), func(c string) bool { return c == leader })
	everybody := append(slices.Clone(m.controllers), m.nodes...)
	third := m.nodes[:len(m.nodes)*3/10]
	deafen := func(who, from []string, loss int) {
		for _, name := range who {
			c := cuts[name]
			cuts[name] = cut{append(c.from, from...), max(c.loss, loss)}
		}
	}
	lasts = time.Duration(2000+m.chance.IntN(2000)) * time.Millisecond
	switch kind {
	case 0:
		deafen(others, []string{leader}, 0)
		return "followers do not hear the leader", lasts
	case 1:
		deafen([]string{leader}, others, 0)
		return "the leader does not hear the followers", lasts
	case 2:
		deafen([]string{leader}, append(everybody, "login"), 0)
		return "the leader hears nobody", lasts
	case 3:
		deafen(everybody, nil, 5+m.chance.IntN(20))
		return "packets are lost", lasts
	case 4:
		deafen(third, m.controllers, 0)
		return "30 % of the nodes hear no controller", m.nodesAway
	}
	deafen(m.controllers, third, 0)
	return "30 % of the nodes are not heard", m.nodesAway
}

// round has one kind of fault, in turns, and in every other round another one at once, and
// then heals all.
func (m *machines) round(i int, count map[string]int) {
	leader := m.leader()
	cuts := map[string]cut{}
	kinds := []int{i % 6}
	if m.chance.IntN(2) == 0 {
		kinds = append(kinds, (i+1+m.chance.IntN(5))%6)
	}
	var longest time.Duration
	for _, kind := range kinds {
		what, lasts := m.attack(kind, leader, cuts)
		longest = max(longest, lasts)
		count[what]++
	}
	for name, c := range cuts {
		m.deaf(name, c.from, c.loss)
	}
	time.Sleep(longest) // the fault itself
	for name := range cuts {
		m.deaf(name, nil, 0)
	}
}

// submit adds jobs until stop is closed. A job that is refused is no loss, one of which
// nobody knows whether it was taken is none either: it has no number.
func (m *machines) submit(stop <-chan struct{}) {
	for {
		if id, ok := m.ask("sbatch", "--parsable", "-o", "/dev/null", "--mem=10", "--no-requeue"); ok {
			m.acked = append(m.acked, id)
		}
		select {
		case <-stop:
			return
		case <-time.After(m.nodesAway / 160): // as many in each round, however long it is
		}
	}
}

// ranOnce compares what jobs wrote with what was acknowledged.
func (m *machines) ranOnce() error {
	m.await("no job is left", func() bool {
		out, ok := m.ask("squeue", "-h")
		return ok && out == ""
	})
	text, err := os.ReadFile(m.proof)
	if err != nil {
		return err
	}
	seen := map[string]int{}
	for line := range strings.Lines(string(text)) {
		seen[strings.TrimSpace(line)]++
	}
	var errs []error
	for _, id := range m.acked {
		if begun, ended := seen["start "+id+" 0"], seen["end "+id+" 0"]; begun != 1 || ended != 1 {
			errs = append(errs, fmt.Errorf("job %s began %d times and ended %d times, want once", id, begun, ended))
		}
	}
	if bad, ok := m.ask("sinfo", "-h", "-N", "-t", "down,drain,fail", "-o", "%N %T"); bad != "" || !ok {
		errs = append(errs, fmt.Errorf("nodes are marked down: %q", bad))
	}
	return errors.Join(errs...)
}

// TestMachines gives each daemon a network of its own and has packets lost, one way or
// both, between controllers and between them and a third of the nodes, under load. Each job
// that was acknowledged runs once and no node is marked down. CHAOS_ROUNDS and CHAOS_SEED
// set how many rounds and which, CHAOS_AWAY for how many seconds nodes are cut off.
func TestMachines(t *testing.T) {
	m := newMachines(t, uint64(number(t, "CHAOS_SEED", 1)), 10)
	m.nodesAway = time.Duration(number(t, "CHAOS_AWAY", 8)) * time.Second
	stop := make(chan struct{})
	var client sync.WaitGroup
	client.Go(func() { m.submit(stop) })
	count := map[string]int{}
	for i := range number(t, "CHAOS_ROUNDS", 6) {
		m.round(i, count)
	}
	close(stop)
	client.Wait()
	if err := m.ranOnce(); err != nil {
		t.Error(err)
	}
	t.Logf("faults %v, %d jobs acknowledged", count, len(m.acked))
	if len(m.acked) == 0 {
		t.Error("no job was acknowledged: nothing was tried")
	}
}
