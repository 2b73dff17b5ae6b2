package training

import (
	"fmt"
	"os"
	"slices"
	"sync"
	"syscall"
	"testing"
)

// firstRun describes the run before any fault. The job's spare is n5, and n6 is idle.
const firstRun = "0.0: n1 n2 n3 n4"

// scenario is a fault in the middle of the training, and its expected consequences.
type scenario struct {
	name         string
	controllers  int      // default 1
	expiresLease bool     // the recovery waits for a lease, so the cluster needs a short lease
	options      []string // override the directives of train.sh
	inject       func(j *trainingJob)
	afterEnd     func(j *trainingJob) // optional

	wantRun       string   // the second run, as described by describeRuns
	wantAttempts  []string // state and failed node; a new spare adds RESIZING
	wantIncidents []string // cause and node
}

// faultScenarios returns the scenarios that run with every trainer.
func faultScenarios(tr trainer) []scenario {
	return []scenario{
		{
			name:          "killed node",
			expiresLease:  true,
			inject:        func(j *trainingJob) { j.Kill("node/n4") },
			wantRun:       "1.0: n1 n2 n3 n5",
			wantAttempts:  []string{"NODE_FAIL n4", "RESIZING", "COMPLETED"},
			wantIncidents: []string{"not_responding n4"},
		},
		{
			name:         "partitioned node",
			expiresLease: true,
			inject:       func(j *trainingJob) { j.Fault("n3", "silent") },
			// The rank that was cut off must not run again when its node returns.
			afterEnd: func(j *trainingJob) {
				j.Fault("n3", "clear")
				j.await("the end of the old rank 2", func() bool { return j.signalRank(2, 0) != nil })
			},
			wantRun:       "1.0: n1 n2 n5 n4",
			wantAttempts:  []string{"NODE_FAIL n3", "RESIZING", "COMPLETED"},
			wantIncidents: []string{"not_responding n3"},
		},
		{
			name:          "node of the script",
			expiresLease:  true,
			inject:        func(j *trainingJob) { j.Kill("node/n1") },
			wantRun:       "1.0: n5 n2 n3 n4",
			wantAttempts:  []string{"NODE_FAIL n1", "RESIZING", "COMPLETED"},
			wantIncidents: []string{"not_responding n1"},
		},
		{
			name:    "stopped rank",
			options: []string{"--hang-timeout=" + tr.hangTimeout},
			inject: func(j *trainingJob) {
				if err := j.signalRank(2, syscall.SIGSTOP); err != nil {
					j.t.Fatal(err)
				}
			},
			wantRun:       "1.0: n1 n2 n3 n4",
			wantAttempts:  []string{"REQUEUED", "COMPLETED"},
			wantIncidents: []string{"hang"},
		},
		{
			name:        "failover during recovery",
			controllers: 3,
			inject: func(j *trainingJob) {
				j.duringRecovery(func() {
					old := j.Leader()
					j.Kill("ctld/" + old)
					j.await("a new leader", func() bool { return j.Leader() != old })
				})
			},
			wantRun:       "1.0: n1 n5 n3 n4",
			wantAttempts:  []string{"NODE_FAIL n2", "RESIZING", "COMPLETED"},
			wantIncidents: []string{"health_check n2"},
		},
		{
			name:          "Xid 79",
			inject:        func(j *trainingJob) { j.Fault("n2", "xid", "--code", "79") },
			wantRun:       "1.0: n1 n5 n3 n4",
			wantAttempts:  []string{"NODE_FAIL n2", "RESIZING", "COMPLETED"},
			wantIncidents: []string{"health_check n2"},
		},
		{
			name:          "planned drain",
			inject:        func(j *trainingJob) { j.command("scontrol", "update", "node=n2", "state=drain", "reason=maintenance") },
			wantRun:       "1.0: n1 n5 n3 n4",
			wantAttempts:  []string{"REQUEUED", "RESIZING", "COMPLETED"},
			wantIncidents: []string{"drain n2"},
		},
		{
			name:          "warning that kills the launcher",
			options:       []string{"--checkpoint-signal=USR1@120"},
			inject:        func(j *trainingJob) { j.command("scontrol", "update", "node=n2", "state=drain", "reason=maintenance") },
			wantRun:       "1.0: n1 n5 n3 n4",
			wantAttempts:  []string{"REQUEUED", "RESIZING", "COMPLETED"},
			wantIncidents: []string{"drain n2"},
		},
		{
			name: "crash before the fault is detected",
			inject: func(j *trainingJob) {
				j.Fault("n2", "nvlink-down")
				j.write(crashFile, "")
			},
			wantRun:       "1.0: n1 n5 n3 n4",
			wantAttempts:  []string{"NODE_FAIL n2", "COMPLETED"},
			wantIncidents: []string{"health_check n2"},
		},
		{
			name:          "unexplained crash",
			options:       []string{"--restart-on-failure"},
			inject:        func(j *trainingJob) { j.write(crashFile, "") },
			wantRun:       "1.0: n1 n2 n3 n4",
			wantAttempts:  []string{"REQUEUED", "COMPLETED"},
			wantIncidents: []string{"crash"},
		},
	}
}

// variantScenarios returns the scenarios that run only with the stand-in.
func variantScenarios() []scenario {
	return []scenario{
		{
			name:          "restart-step",
			options:       []string{"--on-node-fail=restart-step"},
			inject:        func(j *trainingJob) { j.Fault("n2", "xid") },
			wantRun:       "1.1: n1 n5 n3 n4", // the second step of the same script
			wantAttempts:  []string{"RESIZING", "RESIZING", "COMPLETED"},
			wantIncidents: []string{"health_check n2"},
		},
		{
			name: "noded restart during recovery",
			inject: func(j *trainingJob) {
				j.duringRecovery(func() {
					j.Kill("noded/n3")
					j.Start("noded/n3")
				})
			},
			wantRun:       "1.0: n1 n5 n3 n4",
			wantAttempts:  []string{"NODE_FAIL n2", "RESIZING", "COMPLETED"},
			wantIncidents: []string{"health_check n2"},
		},
		{
			name:          "second failure during recovery",
			expiresLease:  true,
			inject:        func(j *trainingJob) { j.duringRecovery(func() { j.Kill("node/n3") }) },
			wantRun:       "1.0: n1 n5 n6 n4",
			wantAttempts:  []string{"NODE_FAIL n2", "COMPLETED"},
			wantIncidents: []string{"health_check n2", "not_responding n3"},
		},
		{
			name:          "shrink without a spare",
			options:       []string{"--nodes=3-4", "--spare-nodes=0", "--spare-wait=1s", "--exclude=n[5-6]"},
			inject:        func(j *trainingJob) { j.Fault("n2", "xid") },
			wantRun:       "1.0: n1 n3 n4",
			wantAttempts:  []string{"NODE_FAIL n2", "COMPLETED"},
			wantIncidents: []string{"health_check n2"},
		},
		{
			name:    "requeue at the head without a spare",
			options: []string{"--spare-nodes=0", "--spare-wait=1s", "--exclude=n6", "--nice=1000"},
			inject: func(j *trainingJob) {
				j.command("scontrol", "update", "node=n5", "state=drain", "reason=maintenance")
				// This job has a higher priority, and would block the training if it started first.
				j.command("sbatch", "--nodes=4", "--exclusive", "--exclude=n6", "--wrap=sleep 600")
				j.Fault("n2", "xid")
				j.await("the requeue", func() bool { return j.command("squeue", "-h", "-j", j.id, "-o", "%T") == "PENDING" })
				j.command("scontrol", "update", "node=n5", "state=resume")
			},
			wantRun:       "1.0: n1 n3 n4 n5",
			wantAttempts:  []string{"NODE_FAIL n2", "COMPLETED"},
			wantIncidents: []string{"health_check n2"},
		},
	}
}

// startTraining submits the job and returns once it has saved a checkpoint and trained past it.
func (j *trainingJob) startTraining(options ...string) {
	j.write(throttleFile, "")
	j.submit(options...)
	j.await("the first checkpoint", func() bool { return len(j.outputValues(fmt.Sprintf("step %d:", fullSpeedSteps))) > 0 })
}

// runScenario checks that the job resumes from a checkpoint after the fault and ends with wantWeights.
func runScenario(t *testing.T, tr trainer, s scenario, wantWeights string) {
	j := newTrainingJob(t, tr, s)
	j.startTraining(s.options...)
	s.inject(j)
	j.await("the second run", func() bool { return len(j.runs()) > 1 })
	j.remove(throttleFile)
	j.awaitEnd()
	if s.afterEnd != nil {
		s.afterEnd(j)
	}

	j.checkEqual("weights", j.outputValues("weights "), []string{wantWeights})
	j.checkEqual("runs", j.describeRuns(), []string{firstRun, s.wantRun})
	j.checkEqual("attempts", j.attempts(), s.wantAttempts)
	j.checkEqual("incidents", j.incidents(), s.wantIncidents)
	if starts := j.outputValues("starting after step "); len(starts) != 2 || starts[1] == "0" {
		t.Errorf("the runs started after the steps %q, want a second run that resumes from a checkpoint", starts)
	}
}

// runUndisturbed returns the final weights of a job without a fault.
func runUndisturbed(t *testing.T, tr trainer) string {
	var weights []string
	t.Run("undisturbed", func(t *testing.T) {
		j := newTrainingJob(t, tr, scenario{})
		j.submit()
		j.awaitEnd()
		j.checkEqual("runs", j.describeRuns(), []string{firstRun})
		j.checkEqual("attempts", j.attempts(), []string{"COMPLETED"})
		j.checkEqual("incidents", j.incidents(), nil)
		weights = j.outputValues("weights ")
	})
	if len(weights) != 1 {
		t.Fatalf("got the weights %q, want one value; a -run pattern must include the subtest undisturbed", weights)
	}
	return weights[0]
}

func newStandIn(t *testing.T) trainer {
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	return trainer{
		install:     func(path string) error { return os.Symlink(self, path) },
		lease:       "5s",
		hangTimeout: "4s",
	}
}

func TestStandIn_SurvivesFaults(t *testing.T) {
	t.Parallel()
	tr := newStandIn(t)
	weights := runUndisturbed(t, tr)
	// The scenarios mostly wait for timeouts, so more of them run at once than t.Parallel would allow.
	slots := make(chan struct{}, 4)
	var wg sync.WaitGroup
	for _, s := range slices.Concat(faultScenarios(tr), variantScenarios()) {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			t.Run(s.name, func(t *testing.T) { runScenario(t, tr, s, weights) })
		})
	}
	wg.Wait()
}

func TestStandIn_ProgramFailureIsNotRetried(t *testing.T) {
	t.Parallel()
	j := newTrainingJob(t, newStandIn(t), scenario{})
	j.startTraining()
	j.write(crashFile, "")
	j.awaitEnd()
	j.checkEqual("runs", j.describeRuns(), []string{firstRun})
	j.checkEqual("attempts", j.attempts(), []string{"FAILED"})
	j.checkEqual("incidents", j.incidents(), nil)
}
