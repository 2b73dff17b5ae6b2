package steps

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"time"

	"muster/api"
	"muster/internal/hostlist"
	"muster/job"
	"muster/slurm"
	"muster/slurm/env"
	"muster/slurm/opt"
)

// restartState is the state that srun carries from an interrupted step to the step that resumes it.
type restartState struct {
	count    uint32              // number of interrupted steps
	latest   job.StepID          // the latest of them
	previous []api.NodeTaskCount // its layout
	elapsed  time.Duration       // total run time of the interrupted steps
	stdin    *sharedInput        // nil until a step reads srun's standard input
}

// enableRestart prepares a step that may be launched again after a node failure. The caller must call
// finish once the step has ended.
func (s *stepRunner) enableRestart() (finish func()) {
	restarts := &s.cmd.restarts
	s.mayHaveSuccessor = true
	s.diagnoser = newDiagnoser(s)
	ended := make(chan struct{})
	if s.input != nil && isStdin(s) {
		if restarts.stdin == nil {
			restarts.stdin = newSharedInput(s.input)
		}
		s.input = restarts.stdin.newReader(ended)
	}
	start := time.Now()
	return func() {
		close(ended)
		restarts.elapsed += time.Since(start)
	}
}

// isStdin reports whether a step's input is srun's standard input instead of a file given with -i.
func isStdin(s *stepRunner) bool {
	value := s.cmd.opts.Job.Batch.Stdin
	_, isTask := s.parseTaskRank(value)
	return isTask || opt.IsAllTasks(value)
}

// shouldRestart reports whether a step that has ended with the given exit code must be launched again.
// If so, it prints the reason and records the step in the command's restartState.
func (s *stepRunner) shouldRestart(code int) bool {
	if s.diagnoser == nil || code == 0 {
		return false
	}
	failed, err := s.diagnoser.conclude()
	if err != nil {
		s.cmd.In.Errorf("Unable to check the nodes of %s, so it is not restarted: %v", s.label(), err)
	}
	if len(failed) == 0 {
		return false
	}
	restarts := &s.cmd.restarts
	restarts.count++
	restarts.latest = s.grant.Step
	restarts.previous = nil
	for _, n := range s.grant.Nodes {
		restarts.previous = append(restarts.previous, api.NodeTaskCount{Node: n.Name, Tasks: uint32(len(n.Tasks))})
	}
	s.closeFiles()
	s.cmd.infof("%s was interrupted by a failure of %s; restarting it once the job has recovered (restart %d)", s.label(), hostlist.Compress(failed), restarts.count)
	return true
}

// closeFiles closes the output files that srun has opened for a step.
func (s *stepRunner) closeFiles() {
	for _, f := range s.files {
		f.Close()
	}
	for _, w := range []io.Writer{s.stdout, s.stderr} {
		if f, ok := w.(*os.File); ok && f != os.Stdout && f != os.Stderr {
			f.Close()
		}
	}
}

// requestRestart requests the step that resumes an interrupted step, and waits for the job's recovery
// even with --immediate. The steps share one time limit.
func (s *stepRunner) requestRestart(request *api.StepRequest) error {
	restarts := &s.cmd.restarts
	request.Interrupted = restarts.latest
	request.Previous = restarts.previous
	request.Immediate = false
	if request.Limit != 0 && request.Limit != job.Unlimited {
		used := job.Minutes(restarts.elapsed / time.Minute)
		request.Limit -= min(used, request.Limit-1)
	}
	err := api.MethodStep.Invoke(s.cmd.Client, request, &s.start.StepReply)
	return err
}

// refreshEnvironment returns environ with the variables that the job's recoveries have changed.
func (s *stepRunner) refreshEnvironment(environ []string) []string {
	changed := s.grant.JobInfo.NodeVariables
	if count := s.cmd.restarts.count; count > 0 {
		changed = append(slices.Clip(changed), "SLURM_RESTART_COUNT="+strconv.FormatUint(uint64(s.grant.Attempt+count), 10))
	}
	if len(changed) == 0 {
		return environ
	}
	return slurm.SplitEnvironment(env.Merge(environ, changed))
}

// survivorsExitCode returns the highest exit code on the remaining nodes of a step that has lost nodes
// with --on-node-fail=continue. ok is false for other steps, and if no node ran its tasks to their end.
func (s *stepRunner) survivorsExitCode() (code int, ok bool) {
	if s.grant.OnNodeFail != job.NodeFailContinue || !s.start.NoKill || len(s.failedNodes) == 0 || s.ranOutOfMemory() {
		return 0, false
	}
	for i, n := range s.grant.Nodes {
		if s.failedNodes[uint32(i)] {
			continue
		}
		if slices.ContainsFunc(n.Tasks, func(rank uint32) bool { return !s.exited[rank] }) {
			return 0, false
		}
		code = max(code, s.nodeExitCodes[i])
		ok = true
	}
	return code, ok
}

// diagnoser asks the controller whether a node is the reason that a step's tasks fail. It asks at the
// first failure, because the other tasks may hang, and because a silent node may return before the
// step ends. All methods but conclude accept a nil receiver. Only cancel may be called concurrently.
type diagnoser struct {
	step     *stepRunner
	canceled context.Context // done once the user or the controller has asked the step to end
	stop     context.CancelFunc

	first       chan diagnosisResult // receives the answer about the first failure; nil before it
	lastFailure time.Time            // time of the latest failure after the first; zero if there is none
}

// diagnosisResult is the outcome of one step.diagnose call.
type diagnosisResult struct {
	failedNodes []string
	err         error
}

func newDiagnoser(s *stepRunner) *diagnoser {
	d := &diagnoser{step: s}
	d.canceled, d.stop = context.WithCancel(context.Background())
	return d
}

// cancel prevents the step from being restarted.
func (d *diagnoser) cancel() {
	if d != nil {
		d.stop()
	}
}

// recordExit records the exit of a task. Tasks that stop after saving a checkpoint have not failed.
func (d *diagnoser) recordExit(x *api.TaskExit) {
	isFailure := x.Status != 0 || x.Signal != 0 || x.Failure != ""
	if x.Signal == job.OOMSignal { // no node is to blame, nor for the tasks that fail next
		d.cancel()
	}
	if d != nil && isFailure && d.step.exitCode != job.ExitSaved {
		d.recordFailure()
	}
}

// recordFailure records that a task has failed or a node was lost. If a node turns out to have caused
// the first failure, the remaining tasks are killed.
func (d *diagnoser) recordFailure() {
	switch {
	case d == nil || d.canceled.Err() != nil:
	case d.first != nil:
		d.lastFailure = time.Now()
	default:
		d.first = make(chan diagnosisResult, 1)
		go func() {
			result := d.diagnose(0)
			if len(result.failedNodes) > 0 && d.canceled.Err() == nil {
				d.step.kill(0)
			}
			d.first <- result
		}()
	}
}

// conclude returns the nodes that interrupted a step that has ended, or nil if it must not be restarted.
func (d *diagnoser) conclude() ([]string, error) {
	if d.first == nil || d.canceled.Err() != nil {
		return nil, nil
	}
	var result diagnosisResult
	select {
	case result = <-d.first:
	case <-d.canceled.Done(): // the diagnosis may wait for a fault to pass
		return nil, nil
	}
	isExplained := len(result.failedNodes) > 0
	if isExplained || d.lastFailure.IsZero() && result.err == nil {
		return result.failedNodes, nil
	}
	result = d.diagnose(time.Since(d.lastFailure))
	return result.failedNodes, result.err
}

// diagnose calls step.diagnose, on a separate connection, for a failure that occurred age ago.
func (d *diagnoser) diagnose(age time.Duration) diagnosisResult {
	client, err := d.step.cmd.newClient()
	if err != nil {
		return diagnosisResult{err: fmt.Errorf("connect to the agent: %w", err)}
	}
	defer client.Close()
	g := d.step.grant
	request := &api.DiagnoseStepRequest{
		Job: g.Job, Attempt: g.Attempt, Step: g.Step, Generation: g.JobInfo.Generation, AgeMS: uint32(min(age, time.Hour).Milliseconds()),
	}
	var reply api.DiagnoseStepReply
	err = api.MethodDiagnoseStep.Invoke(client, request, &reply)
	return diagnosisResult{reply.FailedNodes, err}
}
