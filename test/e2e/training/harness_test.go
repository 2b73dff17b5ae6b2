package training

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	v1 "muster/api/v1"
	"muster/internal/hostlist"
	"muster/test/framework/cluster"
	"muster/test/framework/poll"
)

const (
	guidePath    = "../../../docs/user/fault-tolerant-training.md"
	outputFile   = "train.out"
	eventTimeout = 2 * time.Minute
)

// clusterConfig takes the lease, the path of the epilog and the name of the test's user.
const clusterConfig = `
[timers]
lease = %q
[programs]
epilog = %q
[containers]
insecure_registries = ["127.0.0.1"]
[policy]
administrators = [%q]
[[node]]
names = "n[1-6]"
cpus = 2
memory = 2000
gres = ["gpu:1"]
`

// epilogScript takes the job's directory. A recovery waits for the epilogs, so it cannot finish
// while the file "hold" exists.
const epilogScript = `#!/bin/sh
cd '%s' || exit 0
[ -e hold ] && touch "held.$SLURMD_NODENAME"
while [ -e hold ]; do sleep 0.1; done
`

// trainer is an implementation of "torchrun train.py".
type trainer struct {
	install     func(path string) error // creates the torchrun command
	lease       string                  // short, but safe under the load that the trainer causes
	hangTimeout string
	// containerOptions, if not nil, returns the sbatch options that run a job from dir in a container.
	containerOptions func(dir string) []string
}

// trainingJob is the guide's job on a cluster of its own.
type trainingJob struct {
	*cluster.Cluster
	t       *testing.T
	dir     string
	id      string
	options []string // for every submission of train.sh
}

// newTrainingJob starts a cluster and writes the job's files.
func newTrainingJob(t *testing.T, tr trainer, s scenario) *trainingJob {
	j := &trainingJob{t: t, dir: t.TempDir()}
	j.write("train.sh", guideBlock(t, guidePath, "torchrun", "bash"))
	j.write("train.py", guideBlock(t, guidePath, "torchrun", "python"))
	j.write("epilog", fmt.Sprintf(epilogScript, j.dir))
	if err := tr.install(j.path("torchrun")); err != nil {
		t.Fatal(err)
	}
	if tr.containerOptions != nil {
		j.options = tr.containerOptions(j.dir)
	}
	me, err := user.Current()
	if err != nil {
		t.Fatal(err)
	}
	lease := "1m"
	if s.expiresLease {
		lease = tr.lease
	}
	j.write("cluster.toml", fmt.Sprintf(clusterConfig, lease, j.path("epilog"), me.Username))
	j.Cluster = cluster.Up(t, "--controllers", strconv.Itoa(cmp.Or(s.controllers, 1)), "--conf", j.path("cluster.toml"))
	t.Cleanup(func() {
		if t.Failed() {
			steps := regexp.MustCompile(`(?m)^(step .*\n)+(step .*\n)`)
			t.Logf("output of the job:\n%s", steps.ReplaceAllString(j.read(outputFile), "...\n$2"))
		}
	})
	return j
}

// guideBlock returns the first code block in a language after a heading of a guide.
func guideBlock(t *testing.T, path, heading, language string) string {
	page, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "# "+heading+"\n")
	_, rest, found := strings.Cut(section, "```"+language+"\n")
	if !found {
		t.Fatalf("%s has no %s block", path, language)
	}
	block, _, _ := strings.Cut(rest, "```")
	return block
}

func (j *trainingJob) path(name string) string { return filepath.Join(j.dir, name) }

func (j *trainingJob) write(name, text string) {
	if err := os.WriteFile(j.path(name), []byte(text), 0o755); err != nil {
		j.t.Fatal(err)
	}
}

// read returns the contents of a file in the job's directory, or "" if it does not exist yet.
func (j *trainingJob) read(name string) string {
	text, _ := os.ReadFile(j.path(name))
	return string(text)
}

func (j *trainingJob) remove(name string) {
	if err := os.Remove(j.path(name)); err != nil {
		j.t.Fatal(err)
	}
}

// command runs a command that must succeed, and returns its output without surrounding space.
func (j *trainingJob) command(name string, args ...string) string {
	j.t.Helper()
	return strings.TrimSpace(j.MustRun(j.dir, name, args...))
}

// submit submits train.sh. The options override its directives.
func (j *trainingJob) submit(options ...string) {
	path := strings.Join([]string{j.dir, j.Bin, os.Getenv("PATH")}, ":")
	args := slices.Concat([]string{"--parsable"}, j.options, options, []string{"train.sh"})
	j.id = strings.TrimSpace(j.WithEnv("PATH="+path).MustRun(j.dir, "sbatch", args...))
}

func (j *trainingJob) await(event string, hasHappened func() bool) {
	j.t.Helper()
	if !poll.Happens(eventTimeout, hasHappened) {
		j.t.Fatalf("timed out waiting for %s:\n%s", event, j.command("scontrol", "show", "job"))
	}
}

func (j *trainingJob) hasEnded() bool { return j.command("squeue", "-h", "-j", j.id) == "" }

func (j *trainingJob) awaitEnd() {
	j.t.Helper()
	j.await("the end of the job", j.hasEnded)
}

// duringRecovery breaks a GPU of n2, and calls disturb after the recovery has begun and before it can
// finish.
func (j *trainingJob) duringRecovery(disturb func()) {
	j.write("hold", "")
	j.Fault("n2", "xid", "--code", "79")
	j.await("the epilogs of n2 and n3", func() bool { return exists(j.path("held.n2")) && exists(j.path("held.n3")) })
	disturb()
	if got := j.command("sacct", "-DXnP", "-j", j.id, "-o", "State"); got != "RUNNING" {
		j.t.Fatalf("attempts during the recovery: got %q, want only the first, RUNNING", got)
	}
	j.remove("hold")
}

// run is one launch of the trainer on all ranks.
type run struct {
	id       string // SLURM_RESTART_COUNT.SLURM_STEP_ID
	nodeList string // SLURM_JOB_NODELIST
	ranks    map[int]rankProcess
}

type rankProcess struct {
	node string
	pid  int
}

// runs reads the presence log. It fails the test if a rank was active after a later run had started.
func (j *trainingJob) runs() []run {
	j.t.Helper()
	var runs []run
	for line := range strings.Lines(j.read(presenceFile)) {
		if !strings.HasSuffix(line, "\n") {
			break // still being written
		}
		var id, nodeList string
		var rank int
		var process rankProcess
		if _, err := fmt.Sscan(line, &id, &rank, &process.node, &process.pid, &nodeList); err != nil {
			j.t.Fatalf("%s: line %q: %v", presenceFile, line, err)
		}
		at := slices.IndexFunc(runs, func(r run) bool { return r.id == id })
		if at < 0 {
			at = len(runs)
			runs = append(runs, run{id: id, nodeList: nodeList, ranks: map[int]rankProcess{}})
		}
		if at < len(runs)-1 {
			j.t.Fatalf("rank %d of run %s was active on %s after run %s had started", rank, id, process.node, runs[at+1].id)
		}
		if earlier, ok := runs[at].ranks[rank]; ok && earlier != process {
			j.t.Fatalf("rank %d of run %s ran twice: %v and %v", rank, id, earlier, process)
		}
		runs[at].ranks[rank] = process
	}
	return runs
}

// describeRuns returns the ID of each run and its nodes in rank order. It checks that the job's node
// list has the same order, because train.sh takes its rendezvous host from it.
func (j *trainingJob) describeRuns() []string {
	var descriptions []string
	for _, r := range j.runs() {
		var nodes []string
		for rank := range len(r.ranks) {
			nodes = append(nodes, r.ranks[rank].node)
		}
		if listed, err := hostlist.Expand(r.nodeList); err != nil || !slices.Equal(listed, nodes) {
			j.t.Errorf("run %s: SLURM_JOB_NODELIST is %s (error: %v), but the ranks ran on %v", r.id, r.nodeList, err, nodes)
		}
		descriptions = append(descriptions, r.id+": "+strings.Join(nodes, " "))
	}
	return descriptions
}

// signalRank sends a signal to a rank of the first run. Signal 0 tests whether the process exists.
func (j *trainingJob) signalRank(rank int, signal syscall.Signal) error {
	process, ok := j.runs()[0].ranks[rank]
	if !ok {
		j.t.Fatalf("rank %d has not started", rank)
	}
	return syscall.Kill(process.pid, signal)
}

// outputValues returns the rest of each output line that begins with prefix.
func (j *trainingJob) outputValues(prefix string) []string {
	var values []string
	for line := range strings.Lines(j.read(outputFile)) {
		if value, ok := strings.CutPrefix(line, prefix); ok {
			values = append(values, strings.TrimSpace(value))
		}
	}
	return values
}

// attempts returns the state and failed node of each accounting record of the job.
func (j *trainingJob) attempts() []string {
	records := j.command("sacct", "-DXnP", "--delimiter= ", "-j", j.id, "-o", "State,FailedNode")
	var attempts []string
	for line := range strings.Lines(records) {
		attempts = append(attempts, strings.TrimSpace(line))
	}
	return attempts
}

// incidents returns the cause and node of each of the job's incidents, sorted.
func (j *trainingJob) incidents() []string {
	var report v1.IncidentList
	if err := json.Unmarshal([]byte(j.command("muster", "incidents", "--json", j.id)), &report); err != nil {
		j.t.Fatalf("muster incidents: %v", err)
	}
	var incidents []string
	for _, incident := range report.Items {
		incidents = append(incidents, strings.TrimSpace(incident.Cause+" "+incident.Node))
	}
	slices.Sort(incidents)
	return incidents
}

func (j *trainingJob) checkEqual(name string, got, want []string) {
	j.t.Helper()
	if !slices.Equal(got, want) {
		j.t.Errorf("%s: got %q, want %q", name, got, want)
	}
}
