package chaos

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"muster/test/framework/cluster"
)

// heartbeatScript is a job that runs forever and appends its job ID, attempt number and the time
// in nanoseconds to the proof file every 50 ms.
const heartbeatScript = `#!/bin/sh
while :; do
	echo "$SLURM_JOB_ID ${SLURM_RESTART_COUNT:-0} $(date +%s%N)" >> "$PROOF"
	sleep 0.05
done
`

// fencedCluster is a cluster whose jobs have short leases and never finish.
type fencedCluster struct {
	t           *testing.T
	c           *cluster.Cluster
	proxies     *proxyNetwork // proxies from the nodes to the controllers
	nodes       []string
	rng         *rand.Rand
	proofFile   string
	proof       *proof         // nil until the file is first read
	faultCounts map[string]int // injected faults, by name

	script     string     // batch script of all jobs
	jobOptions [][]string // sbatch options of each job
	round      func()     // injects faults and heals them
}

var controllers = []string{"c1", "c2", "c3"}

// newFencedCluster starts a cluster whose partition is fenced by two-second leases. All its jobs fit
// on any one node.
func newFencedCluster(t *testing.T, seed uint64) *fencedCluster {
	t.Helper()
	f := startFencedCluster(t, seed, 3, func(config string) string {
		return strings.Replace(config, "default = true", "default = true\nfence = \"lease\"", 1) +
			"\n[timers]\nlease = \"2s\"\nheartbeat = \"250ms\"\nunresponsive_timeout = \"1s\"\n"
	})
	f.script = heartbeatScript
	f.jobOptions = slices.Repeat([][]string{{"--requeue"}}, 4)
	f.round = f.runRound
	return f
}

// startFencedCluster starts a cluster whose nodes first connect to the controllers through proxies.
// editConfig returns its cluster file, given the default one, and args are passed to `muster dev up`.
func startFencedCluster(t *testing.T, seed uint64, nodes int, editConfig func(string) string, args ...string) *fencedCluster {
	t.Helper()
	f := &fencedCluster{t: t, rng: rand.New(rand.NewPCG(seed, 3)), proxies: newProxyNetwork(), faultCounts: map[string]int{}}
	for i := range nodes {
		f.nodes = append(f.nodes, fmt.Sprint("n", i+1))
	}
	dir := t.TempDir() // removed after the cluster stops, since jobs keep writing to it
	must(t, os.Chmod(dir, 0o777))
	f.c = cluster.Up(t, append([]string{"--controllers", "3", "--nodes", fmt.Sprint(nodes), "--cpus", "4"}, args...)...)
	t.Cleanup(f.proxies.stop)
	f.proofFile = filepath.Join(dir, "proof")
	text, err := os.ReadFile(filepath.Join(f.c.Dir, "cluster.toml"))
	must(t, err)
	file := filepath.Join(dir, "leases.toml")
	must(t, os.WriteFile(file, []byte(editConfig(string(text))), 0o644))
	f.c.MustRun(dir, "muster", "conf", "apply", file)
	f.routeNodesThroughProxies(string(text))
	for _, node := range f.nodes {
		f.restartNoded(node)
	}
	return f
}

// routeNodesThroughProxies gives each noded proxy addresses in place of the controllers',
// effective at its next start. config is the content of cluster.toml.
func (f *fencedCluster) routeNodesThroughProxies(config string) {
	f.t.Helper()
	editDaemonArgs(f.t, f.c, func(name string, args []any) {
		i := slices.Index(args, any("--controllers"))
		if i < 0 || !slices.Contains(f.nodes, name) {
			return
		}
		var all []string
		for _, controller := range controllers {
			port := f.proxies.listen(f.t, name, controller, "127.0.0.1:"+configuredPort(f.t, config, controller))
			all = append(all, fmt.Sprintf("127.0.0.1:%d", port))
		}
		args[i+1] = strings.Join(all, ",")
	})
}

// restartNoded restarts a node's noded, so that it forgets the direct controller addresses it has
// learned, which bypass the proxies.
func (f *fencedCluster) restartNoded(node string) {
	f.c.Kill("noded/" + node)
	f.c.Start("")
}

// routes returns the outbound and/or inbound routes between a node and all controllers.
func (f *fencedCluster) routes(node string, out, in bool) (list []route) {
	for _, c := range controllers {
		if out {
			list = append(list, route{node, c})
		}
		if in {
			list = append(list, route{c, node})
		}
	}
	return list
}

// injectFault injects a random fault and returns its name and a function that undoes it. The names
// of node faults start with "node", which runRound relies on.
func (f *fencedCluster) injectFault() (fault string, heal func()) {
	node := f.nodes[f.rng.IntN(len(f.nodes))]
	stop := func(name string) func() {
		pid := f.c.PID(name)
		must(f.t, syscall.Kill(pid, syscall.SIGSTOP))
		return func() { must(f.t, syscall.Kill(pid, syscall.SIGCONT)) }
	}
	cut := func(out, in bool) func() {
		f.restartNoded(node)
		f.proxies.setFaults(0, f.routes(node, out, in)...)
		return func() { f.proxies.setFaults(0) }
	}
	switch f.rng.IntN(8) {
	case 0:
		return "node daemon stopped", stop(node)
	case 1:
		f.c.Kill("noded/" + node)
		return "node daemon killed", func() { f.c.Start("") }
	case 2:
		return "node isolated", cut(true, true)
	case 3:
		return "node cannot send", cut(true, false)
	case 4:
		return "node cannot receive", cut(false, true)
	case 5:
		name := f.c.Leader()
		f.c.Kill("ctld/" + name)
		return "leader killed", func() { f.c.Start("") }
	case 6:
		return "leader stopped", stop(f.c.Leader())
	}
	for _, name := range controllers {
		f.c.Kill("ctld/" + name)
	}
	return "all controllers killed", func() { f.c.Start("") }
}

// runRound injects one fault and heals it after up to eight seconds. Half of the node faults are
// followed by killing the leader.
func (f *fencedCluster) runRound() {
	fault, heal := f.injectFault()
	f.faultCounts[fault]++
	time.Sleep(time.Duration(f.rng.IntN(4000)) * time.Millisecond)
	if strings.HasPrefix(fault, "node") && f.rng.IntN(2) == 0 {
		name := f.c.Leader()
		f.c.Kill("ctld/" + name)
		f.faultCounts["leader killed during node fault"]++
		healNode := heal
		heal = func() {
			healNode()
			f.c.Start("")
		}
	}
	time.Sleep(time.Duration(500+f.rng.IntN(3500)) * time.Millisecond)
	heal()
}

// waitForHeartbeats waits up to a minute for each of the jobs to write a new line to the proof
// file.
func (f *fencedCluster) waitForHeartbeats(jobs []string) error {
	since := time.Now().UnixNano()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(100 * time.Millisecond) {
		p, err := f.readProof()
		if err != nil {
			return err
		}
		left := slices.DeleteFunc(slices.Clone(jobs), func(id string) bool { return p.last[id] > since })
		if len(left) == 0 {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("jobs %v are not running a minute after the last fault:\n%s", left, f.c.MustRun(f.c.Dir, "squeue", "-o", "%i %T %r %N"))
		}
	}
}

// span is the interval, in Unix nanoseconds, during which an attempt was seen running.
type span struct {
	job         string
	attempt     int
	first, last int64
}

// proof is the parsed content of the proof file.
type proof struct {
	byJob    map[string][]span
	byDevice map[string][]span
	last     map[string]int64 // time of each job's latest line
	parsed   int64            // bytes of the file
}

// readProof parses the lines that were added to the proof file since the last call.
func (f *fencedCluster) readProof() (*proof, error) {
	if f.proof == nil {
		f.proof = &proof{byJob: map[string][]span{}, byDevice: map[string][]span{}, last: map[string]int64{}}
	}
	p := f.proof
	file, err := os.OpenFile(f.proofFile, os.O_RDONLY|os.O_CREATE, 0o666)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	text, err := io.ReadAll(io.NewSectionReader(file, p.parsed, math.MaxInt32))
	if err != nil {
		return nil, err
	}
	for line := range strings.Lines(string(text)) {
		if !strings.HasSuffix(line, "\n") {
			break // the line is still being written
		}
		p.parsed += int64(len(line))
		var seen span
		if _, err := fmt.Sscan(line, &seen.job, &seen.attempt, &seen.first); err != nil {
			return nil, fmt.Errorf("malformed line in proof file: %q", line)
		}
		seen.last = seen.first
		p.last[seen.job] = max(p.last[seen.job], seen.last)
		p.byJob[seen.job] = mergeSpan(p.byJob[seen.job], seen)
		for _, device := range strings.Fields(line)[3:] {
			p.byDevice[device] = mergeSpan(p.byDevice[device], seen)
		}
	}
	return p, nil
}

// mergeSpan adds s to list, which has one span for each attempt of a job.
func mergeSpan(list []span, s span) []span {
	i := slices.IndexFunc(list, func(other span) bool { return other.job == s.job && other.attempt == s.attempt })
	if i < 0 {
		return append(list, s)
	}
	list[i].first = min(list[i].first, s.first)
	list[i].last = max(list[i].last, s.last)
	return list
}

// checkNoOverlap returns an error if two attempts of a job ran at the same time. moved is the
// total number of attempts after the first of each job.
func (f *fencedCluster) checkNoOverlap() (moved int, err error) {
	p, err := f.readProof()
	if err != nil {
		return 0, err
	}
	var errs []error
	for id, list := range p.byJob {
		slices.SortFunc(list, func(a, b span) int { return a.attempt - b.attempt })
		moved += len(list) - 1
		for i := 1; i < len(list); i++ {
			if overlap := list[i-1].last - list[i].first; overlap >= 0 {
				errs = append(errs, fmt.Errorf("job %s: attempt %d kept running for %s after attempt %d started",
					id, list[i-1].attempt, time.Duration(overlap), list[i].attempt))
			}
		}
	}
	return moved, errors.Join(errs...)
}

// runRounds submits the jobs and injects faults for the given number of rounds, or until a check
// fails. It returns the number of rounds run and of attempts moved.
func (f *fencedCluster) runRounds(rounds int) (done, moved int, err error) {
	f.t.Helper()
	var jobs []string
	for _, options := range f.jobOptions {
		args := append([]string{"--parsable", "--open-mode=append", "--mem=100"}, options...)
		o := f.c.WithEnv("PROOF="+f.proofFile).Run(f.t.Context(), f.c.Dir, f.script, "sbatch", args...)
		if o.Code != 0 {
			return 0, 0, errors.New(o.Stderr)
		}
		jobs = append(jobs, strings.TrimSpace(o.Stdout))
	}
	if err := f.waitForHeartbeats(jobs); err != nil {
		return 0, 0, err
	}
	for done < rounds {
		f.round()
		done++
		waitErr := f.waitForHeartbeats(jobs)
		moved, err = f.checkNoOverlap()
		err = errors.Join(err, f.checkDevices(), waitErr)
		if err != nil {
			return done, moved, err
		}
	}
	return done, moved, nil
}

// TestLeases checks that two attempts of a job never run at the same time in a partition with
// leases, under faults of noded, of the network between nodes and controllers, and of the leader.
// CHAOS_ROUNDS sets the number of rounds and CHAOS_SEED the random seed.
func TestLeases(t *testing.T) {
	f := newFencedCluster(t, uint64(envInt(t, "CHAOS_SEED", 1)))
	rounds, moved, err := f.runRounds(envInt(t, "CHAOS_ROUNDS", 3))
	if err != nil {
		t.Errorf("round %d: %v", rounds, err)
	}
	t.Logf("%d rounds, faults %v, %d attempts moved to another node", rounds, f.faultCounts, moved)
}

// editDaemonArgs lets edit modify, in place, the arguments with which each daemon of a test
// cluster is next started.
func editDaemonArgs(t *testing.T, c *cluster.Cluster, edit func(name string, args []any)) {
	t.Helper()
	path := filepath.Join(c.Dir, "dev.json")
	text, err := os.ReadFile(path)
	must(t, err)
	var dev map[string]any
	d := json.NewDecoder(strings.NewReader(string(text)))
	d.UseNumber() // start times are too large for a float64
	must(t, d.Decode(&dev))
	for _, entry := range dev["Daemons"].([]any) {
		daemon := entry.(map[string]any)
		edit(daemon["Name"].(string), daemon["Args"].([]any))
	}
	text, err = json.Marshal(dev)
	must(t, err)
	must(t, os.WriteFile(path, text, 0o644))
}
