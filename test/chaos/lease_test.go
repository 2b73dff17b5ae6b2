package chaos

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"muster/test/cluster"
)

// heartbeatScript is a job that runs forever and appends its job ID, attempt number and the time
// in nanoseconds to the proof file every 50 ms.
const heartbeatScript = `#!/bin/sh
while :; do
	echo "$SLURM_JOB_ID ${SLURM_RESTART_COUNT:-0} $(date +%s%N)" >> "$PROOF"
	sleep 0.05
done
`

// fencedCluster is a cluster whose partition is fenced by two-second leases and whose jobs never
// finish.
type fencedCluster struct {
	t           *testing.T
	c           *cluster.Cluster
	proxies     *proxyNetwork // proxies from the nodes to the controllers
	nodes       []string
	rng         *rand.Rand
	proofFile   string
	faultCounts map[string]int // injected faults, by name
}

var controllers = []string{"c1", "c2", "c3"}

// newFencedCluster starts a cluster whose nodes first connect to the controllers through proxies.
func newFencedCluster(t *testing.T, seed uint64) *fencedCluster {
	t.Helper()
	f := &fencedCluster{t: t, nodes: []string{"n1", "n2", "n3"}, rng: rand.New(rand.NewPCG(seed, 3)), proxies: newProxyNetwork(), faultCounts: map[string]int{}}
	dir := t.TempDir() // removed after the cluster stops, since jobs keep writing to it
	must(t, os.Chmod(dir, 0o777))
	f.c = cluster.Up(t, "--controllers", "3", "--nodes", "3", "--cpus", "4")
	t.Cleanup(f.proxies.stop)
	f.proofFile = filepath.Join(dir, "proof")
	text, err := os.ReadFile(filepath.Join(f.c.Dir, "cluster.toml"))
	must(t, err)
	changed := strings.Replace(string(text), "default = true", "default = true\nfence = \"lease\"", 1) +
		"\n[timers]\nlease = \"2s\"\nheartbeat = \"250ms\"\nunresponsive_timeout = \"1s\"\n"
	file := filepath.Join(dir, "leases.toml")
	must(t, os.WriteFile(file, []byte(changed), 0o644))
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
		_, last, err := f.readSpans()
		if err != nil {
			return err
		}
		left := slices.DeleteFunc(slices.Clone(jobs), func(id string) bool { return last[id] > since })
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
	attempt     int
	first, last int64
}

// readSpans parses the proof file. It returns the spans of each job's attempts and the time of
// each job's latest line, both by job ID.
func (f *fencedCluster) readSpans() (map[string][]span, map[string]int64, error) {
	text, err := os.ReadFile(f.proofFile)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, nil, err
	}
	byJob := map[string][]span{}
	last := map[string]int64{}
	for line := range strings.Lines(string(text)) {
		fields := strings.Fields(line)
		if len(fields) != 3 || !strings.HasSuffix(line, "\n") {
			continue // the line is still being written
		}
		attempt, _ := strconv.Atoi(fields[1])
		at, err := strconv.ParseInt(fields[2], 10, 64)
		if err != nil {
			return nil, nil, fmt.Errorf("malformed line in proof file: %q", line)
		}
		last[fields[0]] = max(last[fields[0]], at)
		list := byJob[fields[0]]
		i := slices.IndexFunc(list, func(s span) bool { return s.attempt == attempt })
		if i < 0 {
			byJob[fields[0]] = append(list, span{attempt, at, at})
			continue
		}
		list[i].first, list[i].last = min(list[i].first, at), max(list[i].last, at)
	}
	return byJob, last, nil
}

// checkNoOverlap returns an error if two attempts of a job ran at the same time. moved is the
// total number of attempts after the first of each job.
func (f *fencedCluster) checkNoOverlap() (moved int, err error) {
	byJob, _, err := f.readSpans()
	if err != nil {
		return 0, err
	}
	var errs []error
	for id, list := range byJob {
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

// leaseJobs is the number of jobs to run. All of them fit on any one node.
const leaseJobs = 4

// runRounds submits the jobs and injects faults for the given number of rounds, or until a check
// fails. It returns the number of rounds run and of attempts moved.
func (f *fencedCluster) runRounds(rounds int) (done, moved int, err error) {
	f.t.Helper()
	var jobs []string
	for range leaseJobs {
		o := f.c.Run(f.t.Context(), f.c.Dir, heartbeatScript, "sbatch", "--parsable", "--requeue", "-o", "/dev/null", "--mem=10", "--export=ALL,PROOF="+f.proofFile)
		if o.Code != 0 {
			return 0, 0, errors.New(o.Stderr)
		}
		jobs = append(jobs, strings.TrimSpace(o.Stdout))
	}
	if err := f.waitForHeartbeats(jobs); err != nil {
		return 0, 0, err
	}
	for done < rounds {
		f.runRound()
		done++
		waitErr := f.waitForHeartbeats(jobs)
		if moved, err = f.checkNoOverlap(); err != nil || waitErr != nil {
			return done, moved, errors.Join(err, waitErr)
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
