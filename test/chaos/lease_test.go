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

// alive is a job that writes all the time that it is there, outside Muster: job, attempt
// and the time in nanoseconds.
const alive = `#!/bin/sh
while :; do
	echo "$SLURM_JOB_ID ${SLURM_RESTART_COUNT:-0} $(date +%s%N)" >> "$PROOF"
	sleep 0.05
done
`

// fenced is a cluster whose partition has leases of two seconds, and jobs that never end.
type fenced struct {
	t      *testing.T
	c      *cluster.Cluster
	links  *links // of nodes to controllers
	nodes  []string
	chance *rand.Rand
	proof  string
	count  map[string]int // of faults, by name
}

var controllers = []string{"c1", "c2", "c3"}

// newFenced starts it. Its nodes begin each connection through links.
func newFenced(t *testing.T, seed uint64) *fenced {
	t.Helper()
	f := &fenced{t: t, nodes: []string{"n1", "n2", "n3"}, chance: rand.New(rand.NewPCG(seed, 3)), links: newLinks(), count: map[string]int{}}
	dir := t.TempDir() // goes after the cluster, whose jobs write into it to the last
	must(t, os.Chmod(dir, 0o777))
	f.c = cluster.Up(t, "--controllers", "3", "--nodes", "3", "--cpus", "4")
	t.Cleanup(f.links.stop)
	f.proof = filepath.Join(dir, "proof")
	text, err := os.ReadFile(filepath.Join(f.c.Dir, "cluster.toml"))
	must(t, err)
	changed := strings.Replace(string(text), "default = true", "default = true\nfence = \"lease\"", 1) +
		"\n[timers]\nlease = \"2s\"\nheartbeat = \"250ms\"\nunresponsive_timeout = \"1s\"\n"
	file := filepath.Join(dir, "leases.toml")
	must(t, os.WriteFile(file, []byte(changed), 0o644))
	f.c.Good(dir, "muster", "conf", "apply", file)
	f.throughLinks(string(text))
	for _, node := range f.nodes {
		f.again(node)
	}
	return f
}

// throughLinks has the nodes' daemons told other addresses when they are started.
func (f *fenced) throughLinks(text string) {
	f.t.Helper()
	changeDaemons(f.t, f.c, func(name string, args []any) {
		i := slices.Index(args, any("--controllers"))
		if i < 0 || !slices.Contains(f.nodes, name) {
			return
		}
		var all []string
		for _, controller := range controllers {
			port := f.links.forward(f.t, name, controller, "127.0.0.1:"+portOf(f.t, text, controller))
			all = append(all, fmt.Sprintf("127.0.0.1:%d", port))
		}
		args[i+1] = strings.Join(all, ",")
	})
}

// again starts the daemon of a node anew: it learned ways around the links.
func (f *fenced) again(node string) {
	f.c.Kill("noded/" + node)
	f.c.Start("")
}

// ways are those between a node and all controllers.
func (f *fenced) ways(node string, out, in bool) (list []way) {
	for _, c := range controllers {
		if out {
			list = append(list, way{node, c})
		}
		if in {
			list = append(list, way{c, node})
		}
	}
	return list
}

// attack injects a fault and returns what takes it back.
func (f *fenced) attack() (what string, heal func()) {
	node := f.nodes[f.chance.IntN(len(f.nodes))]
	stop := func(name string) func() {
		pid := f.c.PID(name)
		must(f.t, syscall.Kill(pid, syscall.SIGSTOP))
		return func() { must(f.t, syscall.Kill(pid, syscall.SIGCONT)) }
	}
	cut := func(out, in bool) func() {
		f.again(node)
		f.links.set(0, f.ways(node, out, in)...)
		return func() { f.links.set(0) }
	}
	switch f.chance.IntN(8) {
	case 0:
		return "node's daemon stopped", stop(node)
	case 1:
		f.c.Kill("noded/" + node)
		return "node's daemon killed", func() { f.c.Start("") }
	case 2:
		return "node cut off", cut(true, true)
	case 3:
		return "node is not heard", cut(true, false)
	case 4:
		return "node does not hear", cut(false, true)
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

// round attacks with one fault, or one after the other with two, for up to three leases.
func (f *fenced) round() {
	what, heal := f.attack()
	f.count[what]++
	time.Sleep(time.Duration(f.chance.IntN(4000)) * time.Millisecond)
	if (strings.HasPrefix(what, "node")) && f.chance.IntN(2) == 0 {
		name := f.c.Leader()
		f.c.Kill("ctld/" + name)
		f.count["and the leader killed"]++
		first := heal
		heal = func() {
			first()
			f.c.Start("")
		}
	}
	time.Sleep(time.Duration(500+f.chance.IntN(3500)) * time.Millisecond)
	heal()
}

// settled waits until all jobs run and have written something since.
func (f *fenced) settled(jobs []string) error {
	since := time.Now().UnixNano()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(100 * time.Millisecond) {
		_, last, err := f.spans()
		if err != nil {
			return err
		}
		left := slices.DeleteFunc(slices.Clone(jobs), func(id string) bool { return last[id] > since })
		if len(left) == 0 {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("a minute after the last fault jobs %v do nothing:\n%s", left, f.c.Good(f.c.Dir, "squeue", "-o", "%i %T %r %N"))
		}
	}
}

// span is when an attempt was seen to run.
type span struct {
	attempt     int
	first, last int64
}

// spans reads what the jobs wrote: their attempts in order, and when each wrote last.
func (f *fenced) spans() (map[string][]span, map[string]int64, error) {
	text, err := os.ReadFile(f.proof)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, nil, err
	}
	byJob := map[string][]span{}
	last := map[string]int64{}
	for line := range strings.Lines(string(text)) {
		w := strings.Fields(line)
		if len(w) != 3 || !strings.HasSuffix(line, "\n") {
			continue // just being written
		}
		attempt, _ := strconv.Atoi(w[1])
		at, err := strconv.ParseInt(w[2], 10, 64)
		if err != nil {
			return nil, nil, fmt.Errorf("a job wrote %q", line)
		}
		last[w[0]] = max(last[w[0]], at)
		list := byJob[w[0]]
		i := slices.IndexFunc(list, func(s span) bool { return s.attempt == attempt })
		if i < 0 {
			byJob[w[0]] = append(list, span{attempt, at, at})
			continue
		}
		list[i].first, list[i].last = min(list[i].first, at), max(list[i].last, at)
	}
	return byJob, last, nil
}

// together tells of attempts of one job that ran at the same time.
func (f *fenced) together() (moved int, err error) {
	byJob, _, err := f.spans()
	if err != nil {
		return 0, err
	}
	var errs []error
	for id, list := range byJob {
		slices.SortFunc(list, func(a, b span) int { return a.attempt - b.attempt })
		moved += len(list) - 1
		for i := 1; i < len(list); i++ {
			if over := list[i-1].last - list[i].first; over >= 0 {
				errs = append(errs, fmt.Errorf("job %s: attempt %d went on for %s after attempt %d had begun",
					id, list[i-1].attempt, time.Duration(over), list[i].attempt))
			}
		}
	}
	return moved, errors.Join(errs...)
}

// leaseJobs is how many jobs run: nodes have room for all of them wherever they are.
const leaseJobs = 4

// campaign attacks for so many rounds, or until something is wrong.
func (f *fenced) campaign(rounds int) (done, moved int, err error) {
	f.t.Helper()
	var jobs []string
	for range leaseJobs {
		o := f.c.Run(f.t.Context(), f.c.Dir, alive, "sbatch", "--parsable", "--requeue", "-o", "/dev/null", "--mem=10", "--export=ALL,PROOF="+f.proof)
		if o.Code != 0 {
			return 0, 0, errors.New(o.Stderr)
		}
		jobs = append(jobs, strings.TrimSpace(o.Stdout))
	}
	if err := f.settled(jobs); err != nil {
		return 0, 0, err
	}
	for done < rounds {
		f.round()
		done++
		late := f.settled(jobs)
		if moved, err = f.together(); err != nil || late != nil {
			return done, moved, errors.Join(err, late)
		}
	}
	return done, moved, nil
}

// No two attempts of a job run at once in a partition with leases, whatever becomes of
// nodes' daemons, of the network between them and the controllers, and of leaders.
// CHAOS_ROUNDS and CHAOS_SEED say how many rounds and which.
func TestLeases(t *testing.T) {
	f := newFenced(t, uint64(number(t, "CHAOS_SEED", 1)))
	rounds, moved, err := f.campaign(number(t, "CHAOS_ROUNDS", 3))
	if err != nil {
		t.Errorf("round %d: %v", rounds, err)
	}
	t.Logf("%d rounds, faults %v, %d attempts moved to another node", rounds, f.count, moved)
}

// changeDaemons changes the arguments with which a throw-away cluster's daemons are started.
func changeDaemons(t *testing.T, c *cluster.Cluster, change func(name string, args []any)) {
	t.Helper()
	path := filepath.Join(c.Dir, "dev.json")
	text, err := os.ReadFile(path)
	must(t, err)
	var dev map[string]any
	d := json.NewDecoder(strings.NewReader(string(text)))
	d.UseNumber() // start times are long numbers
	must(t, d.Decode(&dev))
	for _, one := range dev["Daemons"].([]any) {
		daemon := one.(map[string]any)
		change(daemon["Name"].(string), daemon["Args"].([]any))
	}
	text, err = json.Marshal(dev)
	must(t, err)
	must(t, os.WriteFile(path, text, 0o644))
}
