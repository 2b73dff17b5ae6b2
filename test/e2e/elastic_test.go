package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	v1 "muster/api/v1"
	"muster/test/framework/cluster"
	"muster/test/framework/poll"
)

// elasticConfig has a partition for each test, and one whose jobs preempt them.
const elasticConfig = `
[timers]
kill_wait = "1s"
[policy]
preempt = "partition_prio"
preempt_mode = "REQUEUE"
resize_interval = "0s"
def_mem_per_node = 900 # so that no two jobs share a node
[[node]]
names = "n[1-7]"
cpus = 2
memory = 1000
[[partition]]
name = "restart"
nodes = "n[1-3]"
grace_time = "1h"
[[partition]]
name = "ignore"
nodes = "n[4-5]"
grace_time = "1s"
[[partition]]
name = "continue"
nodes = "n[6-7]"
grace_time = "2s"
[[partition]]
name = "high"
nodes = "n[1-7]"
priority_tier = 2
`

// elasticScript logs the environment of each attempt and the nodes of its tasks. It then waits for the file "done",
// or for a warning and the file "save.ATTEMPT".
const elasticScript = `#!/bin/sh
attempt=${SLURM_RESTART_COUNT:-0}
tasks=$(srun printenv SLURMD_NODENAME | sort | xargs)
echo "$attempt: $SLURM_JOB_NODELIST $SLURM_NODELIST $SLURM_NNODES $SLURM_JOB_NUM_NODES $SLURM_NTASKS $SLURM_TASKS_PER_NODE $SLURM_JOB_CPUS_PER_NODE, $tasks" >>sizes
until [ -e "$MUSTER_CHECKPOINT_FILE" ]; do
	[ -e done ] && exit 0
	sleep 0.05
done
cp "$MUSTER_CHECKPOINT_FILE" new && mv new notice.$attempt
until [ -e save.$attempt ]; do
	[ -e done ] && exit 0
	sleep 0.05
done
exit 75
`

// awaitFile waits until a file has the given contents.
func (s *session) awaitFile(name, want string) {
	s.t.Helper()
	var got []byte
	hasText := func() bool {
		got, _ = os.ReadFile(filepath.Join(s.dir, name)) // it may not exist yet
		return string(got) == want
	}
	if !poll.Happens(poll.Timeout, hasText) {
		s.t.Fatalf("%s: got %q, want %q\n%s", name, got, want, s.MustRun(s.dir, "scontrol", "show", "job"))
	}
}

// awaitOutput waits until the output of a command matches a regular expression.
func (s *session) awaitOutput(pattern, name string, args ...string) {
	s.t.Helper()
	var got string
	matches := func() bool {
		got = s.MustRun(s.dir, name, args...)
		return regexp.MustCompile(pattern).MatchString(got)
	}
	if !poll.Happens(poll.Timeout, matches) {
		s.t.Fatalf("%s %q does not match %q:\n%s", name, args, pattern, got)
	}
}

// wantTimeline checks the attempts and the past milestones on a job's page.
func (s *session) wantTimeline(id string, want ...string) {
	s.t.Helper()
	request, err := http.NewRequestWithContext(s.t.Context(), http.MethodGet, s.URL()+"/api/v1/jobs/"+id, nil)
	if err != nil {
		s.t.Fatal(err)
	}
	request.Header.Set("Authorization", "Bearer "+s.Token(s.t, cluster.OrdinaryUser(s.t)))
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		s.t.Fatal(err)
	}
	defer response.Body.Close()
	var page v1.Job
	if err := json.NewDecoder(response.Body).Decode(&page); err != nil || response.StatusCode != http.StatusOK {
		s.t.Fatalf("job page: %s, error %v", response.Status, err)
	}
	var got []string
	for _, a := range page.Attempts {
		got = append(got, fmt.Sprintf("attempt %d %s %s", a.Number, a.State, a.Nodes))
	}
	for _, m := range page.Timeline {
		if m.Kind != "eligible" {
			got = append(got, strings.TrimSpace(m.Title+" "+m.Detail))
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		s.t.Errorf("job page (-want +got):\n%s", diff)
	}
}

// Verifies: sbatch option elastic
func TestElastic(t *testing.T) {
	t.Parallel()
	s := &session{t: t, dir: t.TempDir()}
	c := cluster.Up(t, "--controllers", "1", "--conf", s.script("cluster.toml", withAdmin(t, elasticConfig)))
	for name, test := range map[string]func(*session){
		"restarts at each size": testElasticRestarts,
		"ignores the warning":   testElasticIgnoresWarning,
		"continues":             testElasticContinues,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(&session{Cluster: c, t: t, dir: t.TempDir()})
		})
	}
}

func testElasticRestarts(s *session) {
	const (
		first  = "0: n[1-3] n[1-3] 3 3 6 2(x3) 2(x3), n1 n1 n2 n2 n3 n3\n"
		second = "1: n[1-2] n[1-2] 2 2 4 2(x2) 2(x2), n1 n1 n2 n2\n"
		third  = "2: n[1-3] n[1-3] 3 3 6 2(x3) 2(x3), n1 n1 n2 n2 n3 n3\n"
		shrank = "shrank from 3 to 2 nodes because nodes were preempted"
		grew   = "grew from 2 to 3 nodes because nodes were idle"
	)
	id := s.submit("-p", "restart", "-N2-3", "--ntasks-per-node=2", "--elastic", "--max-restarts=0", "-o", "out", s.script("job", elasticScript))
	s.awaitFile("sizes", first)

	other := s.submit("-p", "high", "-w", "n3", "--wrap", "sleep 600")
	s.wantWarning("resize", time.Hour)
	s.awaitOutput("has to give up n3 by .*, because nodes were preempted", "muster", "why", id)
	s.awaitOutput("Elastic=2-3 ReturningNodes=n3", "scontrol", "show", "job", id)
	s.script("save.0", "")
	s.awaitFile("sizes", first+second)
	s.awaitOutput(`^RUNNING 2 4 n\[1-2\]\n$`, "squeue", "-h", "-j", id, "-o", "%T %D %C %N")
	s.awaitOutput("^RUNNING\n$", "squeue", "-h", "-j", other, "-o", "%T")
	s.awaitOutput(`(?s)NodeList=n\[1-2\].*NumNodes=2 NumCPUs=4 NumTasks=4 `, "scontrol", "show", "job", id)
	s.awaitOutput("(?s)"+shrank+".*between 2 and 3 nodes, and has 2", "muster", "why", id)

	s.MustRun(s.dir, "scancel", other)
	if got, want := s.awaitNotice("1"), (checkpointNotice{Reason: "resize"}); got != want {
		s.t.Errorf("the warning to grow is %+v, want %+v", got, want)
	}
	s.script("save.1", "")
	s.awaitFile("sizes", first+second+third)
	s.script("done", "")
	s.wantAttempts(id, "RESIZING RESIZING COMPLETED")

	s.awaitOutput(`^3\|`+shrank+`\n2\|`+grew+`\n3\|\n$`, "sacct", "-DXnP", "-j", id, "-o", "NNodes,SystemComment")
	s.awaitOutput(`(?s)\.0\|6\|.*\.0\|4\|.*\.0\|6\|`, "sacct", "-DnP", "-j", id, "-o", "JobID,NTasks,State")
	s.awaitOutput("(?s)"+shrank+".*"+grew, "muster", "why", id)
	s.awaitOutput("(?s)job.resized .*"+shrank+".*job.resized .*"+grew, "muster", "events", "--job", id)
	s.awaitOutput("(?s)State: COMPLETED.*Nodes: 3.*"+shrank+".*"+grew, "seff", id)
	s.wantTimeline(id,
		"attempt 1 RESIZING n[1-3]", "attempt 2 RESIZING n[1-2]", "attempt 3 COMPLETED n[1-3]",
		"Submitted", "Started on n[1-3]",
		"Resized from 3 to 2 nodes Because nodes were preempted", "Attempt 2 started on n[1-2]",
		"Resized from 2 to 3 nodes Because nodes were idle", "Attempt 3 started on n[1-3]",
		"Completed exit code 0")
}

// The job loses its node after the grace time, and is not restarted to get it back.
func testElasticIgnoresWarning(s *session) {
	const (
		first  = "0: n[4-5] n[4-5] 2 2 2 1(x2) 1(x2), n4 n5\n"
		second = "1: n4 n4 1 1 1 1 1, n4\n"
	)
	id := s.submit("-p", "ignore", "-N1-2", "--ntasks-per-node=1", "--elastic", "-o", "out", s.script("job", elasticScript))
	s.awaitFile("sizes", first)
	s.awaitRecord(s.submit("-p", "high", "-w", "n5", "--wrap", "true"), "COMPLETED|0:0")
	s.awaitNotice("1")
	s.awaitOutput("was asked to save a checkpoint, in order to restart on more nodes", "muster", "why", id)
	s.awaitRecord(s.submit("-p", "ignore", "-w", "n5", "--wrap", "true"), "COMPLETED|0:0")
	s.script("done", "")
	s.wantAttempts(id, "RESIZING COMPLETED")
	s.awaitFile("sizes", first+second)
}

// continuingScript logs its node list at the start and after each signal. It runs a step on each listed node.
const continuingScript = `#!/bin/sh
trap changed=1 USR1
changed=1
until [ -e done ]; do
	if [ -n "$changed" ]; then
		changed=
		nodes=$(xargs <"$MUSTER_NODELIST_FILE")
		ran=$(for node in $nodes; do srun -N1 -n1 -w $node printenv SLURMD_NODENAME; done | xargs)
		echo "${SLURM_RESTART_COUNT:-0}: $nodes, $ran" >>sizes
	fi
	sleep 0.05
done
`

func testElasticContinues(s *session) {
	const (
		both = "0: n6 n7, n6 n7\n"
		one  = "0: n6, n6\n"
	)
	id := s.submit("-p", "continue", "-N1-2", "--elastic", "--on-node-fail=continue", "--node-change-signal=B:USR1", "-o", "out",
		s.script("job", continuingScript))
	s.awaitFile("sizes", both)
	other := s.startGatedJob("other", "-p", "high", "-w", "n7")
	s.awaitFile("sizes", both+one)
	s.awaitOutput("^RUNNING 1 n6\n$", "squeue", "-h", "-j", id, "-o", "%T %D %N")
	s.MustRun(s.dir, "scancel", other)
	s.awaitFile("sizes", both+one+both)
	s.script("done", "")
	s.wantAttempts(id, "RESIZING RESIZING COMPLETED")
	s.awaitOutput(`^2\|shrank from 2 to 1 .*\n1\|grew from 1 to 2 .*\n2\|\n$`, "sacct", "-DXnP", "-j", id, "-o", "NNodes,SystemComment")
	s.awaitOutput("(?s)shrank from 2 to 1.*grew from 1 to 2", "muster", "why", id)
	s.wantTimeline(id,
		"attempt 1 COMPLETED n[6-7]",
		"Submitted", "Started on n[6-7]",
		"Resized from 2 to 1 nodes Because nodes were preempted",
		"Resized from 1 to 2 nodes Because nodes were idle",
		"Completed exit code 0")
}
