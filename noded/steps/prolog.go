package steps

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"muster/noded/shepherd"
)

// userEpilogTimeout is how long the --task-epilog program may run.
const userEpilogTimeout = 5 * time.Second

// AddTaskPrologs rewrites s to run the site's TaskProlog (slurm.conf(5)) and the user's
// --task-prolog first. Either may be "". program is the path of muster-shepherd, which runs them.
func AddTaskPrologs(s *shepherd.Spec, program, site, user string) {
	var list []shepherd.Prolog
	if site != "" {
		list = append(list, shepherd.Prolog{Name: "TaskProlog", Path: site})
	}
	if user != "" {
		list = append(list, shepherd.Prolog{Name: "--task-prolog", Path: user})
	}
	if len(list) == 0 {
		return
	}
	s.Args = shepherd.TaskPrologArgs(program, list, append([]string{s.Path}, s.Args[1:]...))
	s.Path = program
	s.SearchPath = false
	s.IsWrapped = true
}

// EpilogSpec returns the launch specification of an epilog for the process s, with the same user,
// cgroups and directory. number becomes its Key.Epilog.
func EpilogSpec(s *shepherd.Spec, number uint32, path string) *shepherd.Spec {
	e := *s
	e.Key.Epilog = number
	e.Path = path
	e.Args = []string{path}
	e.StepArgs = false
	e.SearchPath = false
	e.HoldIn = ""
	e.HoldOut = nil
	e.ControlSocket = ""
	e.Stdin = ""
	e.Stdout = os.DevNull
	e.Stderr = ""
	e.Append = true
	e.Terminal = false
	e.Banner = ""
	e.Env = append(e.Env[:len(e.Env):len(e.Env)], "SLURM_SCRIPT_CONTEXT=epilog_task\x00"...)
	return &e
}

// RunEpilog runs an epilog, killing it after limit, and returns its exit code or, as Slurm reports
// it, its signal number. It blocks and must not be called on the event loop.
func (r *Runner) RunEpilog(ctx context.Context, s *shepherd.Spec, limit time.Duration) (status uint32) {
	status, err := r.RunProcess(ctx, s, limit)
	if err != nil && ctx.Err() == nil {
		return statusNotRun
	}
	return status
}

// processResult is the outcome of a process started by RunProcess.
type processResult struct {
	status  uint32
	failure *shepherd.Failure // set if it was not started or its status is lost
}

// RunProcess is like RunEpilog but returns an error if the process could not be started or ctx is
// canceled. s.Key.Epilog must not be 0.
func (r *Runner) RunProcess(ctx context.Context, s *shepherd.Spec, limit time.Duration) (status uint32, err error) {
	ended := make(chan processResult, 1)
	r.host.Post(ctx, func() {
		r.epilogs[s.Key] = ended
		r.host.Shepherd().Launch(s)
	})
	timeout := time.AfterFunc(limit, func() {
		r.host.Post(ctx, func() {
			if r.epilogs[s.Key] == ended {
				r.host.Shepherd().Signal(&shepherd.Signal{Key: s.Key, Number: uint32(unix.SIGKILL), Group: true})
			}
		})
	})
	defer timeout.Stop()
	select {
	case result := <-ended:
		if result.failure != nil {
			return 0, errors.New(result.failure.Text)
		}
		return result.status, nil
	case <-ctx.Done():
		return 0, ctx.Err()
	}
}

// AwaitsProcess reports whether a call of RunProcess is waiting for the shepherd.
func (r *Runner) AwaitsProcess() bool { return len(r.epilogs) > 0 }

// AdoptProcess records a running epilog or helper of a step that a previous noded process started.
func (r *Runner) AdoptProcess(k shepherd.Key) { r.epilogs[k] = make(chan processResult, 1) }

// killProcesses kills the step's helpers and waits until the shepherd has forgotten them, so that their keys can be used
// again.
func (st *step) killProcesses(ctx context.Context) error {
	r := st.runner
	ctx, cancel := context.WithTimeout(ctx, killTimeout)
	defer cancel()
	done := make(chan struct{})
	r.host.Post(ctx, func() {
		var exits []chan processResult
		for k, ended := range r.epilogs {
			if k.AttemptKey() == st.attemptKey() && k.Step == st.taskKey(0).Step {
				r.host.Shepherd().Signal(&shepherd.Signal{Key: k, Number: uint32(unix.SIGKILL), Group: true})
				exits = append(exits, ended)
			}
		}
		go func() {
			for _, ended := range exits {
				select {
				case <-ended:
				case <-ctx.Done():
					return
				}
			}
			close(done)
		}()
	})
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("kill its helper processes: %w", ctx.Err())
	}
}

// waitForEpilog waits for an epilog or MPI helper started by a previous noded process to exit.
func (r *Runner) waitForEpilog(ctx context.Context, k shepherd.Key) {
	ended := make(chan processResult, 1)
	r.host.Post(ctx, func() { r.epilogs[k] = ended })
	select {
	case <-ended:
	case <-ctx.Done():
	}
}

// statusNotRun is the exit code of an epilog that could not be started.
const statusNotRun = 127

// handleEpilogEvent processes a shepherd event about an epilog. It returns false for any other
// event.
func (r *Runner) handleEpilogEvent(e *shepherd.Event) bool {
	k := e.Key()
	if k.Epilog == 0 {
		return false
	}
	switch {
	case e.Failed != nil:
		r.host.Shepherd().Ack(k)
		r.finishEpilog(k, processResult{failure: e.Failed})
	case e.Exited != nil:
		r.host.Shepherd().Ack(k)
		r.finishEpilog(k, processResult{status: e.Exited.Status + e.Exited.Signal})
	}
	return true
}

func (r *Runner) finishEpilog(k shepherd.Key, result processResult) {
	if ended := r.epilogs[k]; ended != nil {
		delete(r.epilogs, k)
		ended <- result
	}
}

// runEpilogs runs the user's and then the site's task epilog. Hidden steps have none.
func (t *task) runEpilogs(ctx context.Context) {
	st := t.step
	if st.grant.Hidden {
		return
	}
	site := &st.job.Hooks.Settings.Programs
	for i, p := range []struct {
		path  string
		limit time.Duration
	}{{st.start.TaskEpilog, userEpilogTimeout}, {site.TaskEpilog, time.Duration(site.Timeout) * time.Second}} {
		if p.path == "" {
			continue
		}
		if status := st.runner.RunEpilog(ctx, EpilogSpec(t.spec, uint32(i)+1, p.path), p.limit); status != 0 {
			st.writeStderr("slurmstepd: error: TaskEpilog failed status=" + strconv.FormatUint(uint64(status), 10) + "\n")
		}
	}
}
