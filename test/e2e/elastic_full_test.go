//go:build full

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"muster/test/framework/cluster"
)

// resizeConfig takes the directory of the job.
const resizeConfig = `
[policy]
preempt = "partition_prio"
preempt_mode = "REQUEUE"
resize_interval = "0s"
[programs]
prolog = "%[1]s/starting"
epilog = "%[1]s/stopping"
[scratch]
base = "%[1]s/scratch"
[recovery]
max_backoff = "1s"
[[node]]
names = "n[1-4]"
cpus = 1
memory = 1000
[[partition]]
name = "low"
nodes = "n[1-3]"
grace_time = "1h"
[[partition]]
name = "wide"
nodes = "n[1-4]"
grace_time = "1h"
[[partition]]
name = "high"
nodes = "n[1-4]"
priority_tier = 2
`

// pauseScript is named after a phase of a resize. It keeps the first job in that phase while the file
// "hold.PHASE" exists.
const pauseScript = `#!/bin/sh
[ "$SLURM_JOB_ID" = 1 ] || exit 0
cd "${0%/*}"
phase=${0##*/}
[ -e hold.$phase ] && touch held.$phase
while [ -e hold.$phase ]; do sleep 0.05; done
`

// presentTask appends its attempt to a log for as long as it lives, and saves when it is warned.
const presentTask = `#!/bin/sh
log() { echo "${SLURM_RESTART_COUNT:-0}" >>presence.$SLURM_JOB_ID; }
[ -z "$INPUT" ] || [ -e "$MUSTER_SCRATCH/$INPUT" ] || echo "$SLURMD_NODENAME lacks its input" >>errors
until [ -e "$MUSTER_CHECKPOINT_FILE" ]; do
	log
	[ -e done ] && exit 0
	: >running.$SLURM_JOB_ID.${SLURM_RESTART_COUNT:-0}.$SLURM_NNODES.$SLURM_PROCID
	sleep 0.1
done
[ -e hold.saving ] && touch held.saving
while [ -e hold.saving ]; do log; sleep 0.1; done
exit 75
`

func newResizeSession(t *testing.T, controllers string) *session {
	s := &session{t: t, dir: t.TempDir()}
	s.script("starting", pauseScript)
	s.script("stopping", pauseScript)
	s.script("task", presentTask)
	s.script("out", "")
	if err := os.Mkdir(filepath.Join(s.dir, "scratch"), 0o755); err != nil {
		t.Fatal(err)
	}
	s.Cluster = cluster.Up(t, "--controllers", controllers, "--conf", s.script("cluster.toml", withAdmin(t, fmt.Sprintf(resizeConfig, s.dir))))
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(s.MustRun(s.dir, "sacct", "-DXP", "-o", "JobID,State,NodeList,SystemComment"), s.MustRun(s.dir, "scontrol", "show", "job"), s.read("out"))
		}
	})
	return s
}

func (s *session) submitElastic(args ...string) string {
	return s.submit(append(args, "--elastic", "--ntasks-per-node=1", "-o", "out", "--wrap", "srun -K ./task")...)
}

// awaitSize waits until the current attempt of a job runs a task on each of the given number of nodes.
func (s *session) awaitSize(id string, nodes int) {
	s.t.Helper()
	s.await(fmt.Sprintf("job %s runs on %d nodes", id, nodes), func() bool {
		fields := strings.Fields(s.MustRun(s.dir, "squeue", "-h", "-j", id, "-O", "JobID,RestartCnt"))
		if len(fields) != 2 {
			s.t.Fatalf("job %s has left the queue", id)
		}
		tasks, _ := filepath.Glob(fmt.Sprintf("%s/running.%s.%s.%d.*", s.dir, fields[0], fields[1], nodes)) // the pattern is valid
		return len(tasks) == nodes
	})
}

// finishElastic lets a job end, and checks that it has never left its allocation and that its attempts took turns.
func (s *session) finishElastic(id string) {
	s.t.Helper()
	s.script("done", "")
	s.await("job "+id+" has left the queue", func() bool { return s.MustRun(s.dir, "squeue", "-h", "-j", id) == "" })
	// As in Slurm, the earlier sizes have records even without --duplicates.
	records := s.MustRun(s.dir, "sacct", "-XnP", "-j", id, "-o", "State,ExitCode")
	if !regexp.MustCompile(`^(RESIZING\|.*\n)*COMPLETED\|0:0\n$`).MatchString(records) {
		s.t.Errorf("the job has not completed after its resizes:\n%s", records)
	}
	if events := s.MustRun(s.dir, "muster", "events", "--job", id); strings.Contains(events, "job.requeued") {
		s.t.Errorf("the job was requeued:\n%s", events)
	}
	if s.exists("errors") {
		s.t.Error(s.read("errors"))
	}
	logs, _ := filepath.Glob(s.dir + "/presence.*") // the pattern is valid
	for _, log := range logs {
		var attempts []int
		for _, word := range strings.Fields(s.read(filepath.Base(log))) {
			attempt, err := strconv.Atoi(word)
			if err != nil {
				s.t.Fatal(err)
			}
			attempts = append(attempts, attempt)
		}
		if !slices.IsSorted(attempts) {
			s.t.Errorf("attempts overlap: %v", slices.Compact(attempts))
		}
	}
}

// The job gives up n3 and grows back into it. The fault strikes in the same phase of both resizes.
func TestElastic_SurvivesFaultsDuringResize(t *testing.T) {
	t.Parallel()
	for _, target := range []string{"ctld/leader", "noded/n1", "node/n2", "node/n3"} {
		for _, phase := range []string{"saving", "stopping", "starting"} {
			t.Run(strings.ReplaceAll(target, "/", "-")+" "+phase, func(t *testing.T) {
				t.Parallel()
				controllers := "1"
				if target == "ctld/leader" {
					controllers = "3"
				}
				s := newResizeSession(t, controllers)
				disturb := func(resize func()) {
					s.script("hold."+phase, "")
					resize()
					s.await("the job is "+phase, func() bool { return s.exists("held." + phase) })
					s.Kill(target)
					s.Start("")
					for _, name := range []string{"hold.", "held."} {
						if err := os.Remove(filepath.Join(s.dir, name+phase)); err != nil {
							t.Fatal(err)
						}
					}
				}
				id := s.submitElastic("-p", "low", "-N2-3")
				s.awaitSize(id, 3)
				var other string
				disturb(func() { other = s.submit("-p", "high", "-w", "n3", "--wrap", "sleep 600") })
				s.awaitSize(id, 2)
				disturb(func() { s.MustRun(s.dir, "scancel", other) })
				s.awaitSize(id, 3)
				s.finishElastic(id)
			})
		}
	}
}

func TestElastic_CombinesWithOtherOptions(t *testing.T) {
	t.Parallel()
	for name, options := range map[string][]string{
		"stage-in": {"-p", "low", "--stage-in=task", "--export=ALL,INPUT=task"},
		"spare":    {"-p", "wide", "--spare-nodes=1"},
		"array":    {"-p", "low", "--array=5"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newResizeSession(t, "1")
			id := s.submitElastic(append(options, "-N2-3")...)
			s.awaitSize(id, 3)
			other := s.startGatedJob("other", "-p", "high", "-w", "n3")
			s.awaitSize(id, 2)
			s.MustRun(s.dir, "scancel", other)
			s.awaitSize(id, 3)
			s.finishElastic(id)
			s.wantAttempts(id, "RESIZING RESIZING COMPLETED")
		})
	}
}
