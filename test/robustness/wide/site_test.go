package wide

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/procfs"

	"muster/conf"
	"muster/health"
	"muster/test/framework/cluster"
	"muster/test/framework/fakenodes/swarm"
	"muster/test/framework/poll"
)

const (
	ranksPerNode = 8
	phaseTimeout = 3 * time.Minute
)

var controllers = []string{"c1", "c2", "c3"}

// site is a development cluster of three controllers and the nodes n1, n2 and so on. n1, which runs the scripts, is always real.
type site struct {
	t     *testing.T
	c     *cluster.Cluster
	dir   string       // the jobs' working directory
	swarm *swarm.Swarm // nil if all nodes are real
	file  *conf.File
	cpu   map[int]float64 // seconds, by PID, at the last call of takeCPU
}

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func nodeTable(first, last int) string {
	return fmt.Sprintf("\n[[node]]\nnames = \"n[%d-%d]\"\ncores = %d\nmemory = 64000\ngres = [\"gpu:h100:%[3]d\"]\n", first, last, ranksPerNode)
}

// newSite starts a cluster with nodes of which the first real ones have daemons.
func newSite(t *testing.T, nodes, real int) *site {
	s := &site{t: t, dir: cluster.SharedDir(t)}
	initial := filepath.Join(s.dir, "cluster.toml")
	settings := fmt.Sprintf("[timers]\nlease = %q\n[[partition]]\nname = \"main\"\nnodes = \"ALL\"\ndefault = true\n", *lease)
	s.must(os.WriteFile(initial, []byte(settings+nodeTable(1, real)), 0o644))
	s.must(os.CopyFS(s.dir, os.DirFS("testdata")))
	s.must(syscall.Mkfifo(filepath.Join(s.dir, "idle"), 0o600))
	s.c = cluster.Up(t, "--conf", initial, "--controllers", "3")
	path := filepath.Join(s.c.Dir, "cluster.toml")
	text, err := os.ReadFile(path)
	s.must(err)
	if real < nodes {
		s.must(os.WriteFile(path, append(text, nodeTable(real+1, nodes)...), 0o644))
		s.run("muster", "conf", "apply", path)
	}
	s.file, err = conf.Load(path)
	s.must(err)
	if real < nodes {
		s.swarm, err = swarm.New(s.c.Dir, s.file.Cluster.Nodes[real:], func(swarm.Launch) {})
		s.must(err)
		s.must(s.swarm.ServeSteps(t.Context()))
		go s.swarm.Run(t.Context(), 128)
	}
	s.await("idle nodes", func() bool { return s.run("sinfo", "-h", "-o%T") == "idle" })
	return s
}

func (s *site) run(name string, args ...string) string {
	s.t.Helper()
	return strings.TrimSpace(s.c.MustRun(s.dir, name, args...))
}

func (s *site) await(event string, happened func() bool) {
	s.t.Helper()
	if !poll.Happens(phaseTimeout, happened) {
		unusual := strings.NewReplacer(swarm.StartedLine, "", swarm.FencedLine, "", "step\n", "").Replace(s.output())
		s.t.Fatalf("timed out waiting for %s\n%s\n%.3000s", event, s.run("squeue"), unusual)
	}
}

// output returns what the jobs have printed.
func (s *site) output() string {
	text, _ := os.ReadFile(filepath.Join(s.dir, "out")) // it does not exist before the first launch
	return string(text)
}

// awaitLines does something, and waits until the jobs have printed a line that many more times.
func (s *site) awaitLines(line string, count int, do func()) {
	s.t.Helper()
	count += strings.Count(s.output(), line)
	do()
	s.await(fmt.Sprintf("%d lines %q", count, line), func() bool { return strings.Count(s.output(), line) >= count })
}

func (s *site) breakGPU(node string) {
	if s.swarm == nil {
		s.c.Fault(node, "xid", "--code", "79")
		return
	}
	s.swarm.Fail(s.t.Context(), node, health.Finding{
		Check: health.CheckXid, ErrorCode: 79, Device: "gpu0", GRES: "gpu", Indexes: []uint32{0},
		Severity: health.SeverityBroken, Summary: "Xid 79: GPU has fallen off the bus",
	})
}

// cost is what a phase has used.
type cost struct {
	elapsed        time.Duration
	cpu            cpuSeconds
	bytes, entries uint64 // on the loopback interface, and in the Raft log
}

// cpuSeconds omits the processes that have ended.
type cpuSeconds struct{ controllers, nodes, srun, simulation float64 }

func (s *site) measure(phase func()) cost {
	s.t.Helper()
	entries, bytes := s.raftIndex(), s.loopbackBytes()
	s.takeCPU()
	began := time.Now()
	phase()
	return cost{time.Since(began), s.takeCPU(), s.loopbackBytes() - bytes, s.raftIndex() - entries}
}

// takeCPU returns the CPU time since the last call.
func (s *site) takeCPU() (used cpuSeconds) {
	processes, err := procfs.AllProcs()
	s.must(err)
	before := s.cpu
	s.cpu = map[int]float64{}
	for _, p := range processes {
		args, _ := p.CmdLine() // the process may have ended
		dir, _ := p.Cwd()
		stat, err := p.Stat()
		if err != nil {
			continue
		}
		s.cpu[p.PID] = stat.CPUTime()
		seconds := stat.CPUTime() - before[p.PID]
		switch isDaemon := strings.Contains(strings.Join(args, " "), s.c.Dir); {
		case p.PID == os.Getpid():
			used.simulation += seconds
		case stat.Comm == "srun" && dir == s.dir:
			used.srun += seconds
		case isDaemon && slices.Contains(args, "ctld"):
			used.controllers += seconds
		case isDaemon:
			used.nodes += seconds
		}
	}
	return used
}

func (s *site) loopbackBytes() uint64 {
	self, err := procfs.Self()
	s.must(err)
	devices, err := self.NetDev()
	s.must(err)
	return devices["lo"].RxBytes
}

func (s *site) raftIndex() uint64 {
	leader := s.file.Controllers[slices.Index(controllers, s.c.Leader())]
	response, err := http.Get(fmt.Sprintf("http://127.0.0.1:%d/metrics", leader.HTTPPort))
	s.must(err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	s.must(err)
	_, rest, _ := strings.Cut(string(text), "\nmuster_raft_commit_index ")
	var index float64
	_, err = fmt.Sscan(rest, &index)
	s.must(err)
	return uint64(index)
}
