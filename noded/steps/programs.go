package steps

import (
	"context"
	"os"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"muster/api/pb"
	"muster/noded/shepherd"
)

// userEpilogTime is how long the program of --task-epilog may take.
const userEpilogTime = 5 * time.Second

// WithProlog puts the site's program before a task or script, and its own, "" for
// none (slurm.conf(5), TaskProlog). The shepherd's program runs them.
func WithProlog(s *shepherd.Spec, program, site, own string) {
	var list []shepherd.Prolog
	if site != "" {
		list = append(list, shepherd.Prolog{Name: "TaskProlog", Path: site})
	}
	if own != "" {
		list = append(list, shepherd.Prolog{Name: "--task-prolog", Path: own})
	}
	if len(list) == 0 {
		return
	}
	s.Path, s.Args, s.Search = program, shepherd.Becoming(program, list, append([]string{s.Path}, s.Args[1:]...)), false
}

// EpilogOf is the launch of a program that runs after a process, as its user and in
// the same place.
func EpilogOf(s *shepherd.Spec, number uint32, path string) *shepherd.Spec {
	e := *s
	e.Key.Epilog = number
	e.Path = path
	e.Args = []string{path}
	e.Search = false
	e.HoldIn = ""
	e.HoldOut = nil
	e.Wire = ""
	e.Stdin = ""
	e.Stdout = os.DevNull
	e.Stderr = ""
	e.Append = true
	e.Terminal = false
	e.Report = ""
	e.Env = append(e.Env[:len(e.Env):len(e.Env)], "SLURM_SCRIPT_CONTEXT=epilog_task\x00"...)
	return &e
}

// RunEpilog runs such a program; it waits, so it is not for the loop. It returns its exit code, or the
// signal that ended it, as Slurm says it.
func (r *Runner) RunEpilog(ctx context.Context, s *shepherd.Spec, limit time.Duration) (status uint32) {
	ended := make(chan uint32, 1)
	r.node.Do(ctx, func() {
		r.epilogs[s.Key] = ended
		r.node.Shepherd().Launch(s)
	})
	late := time.AfterFunc(limit, func() {
		r.node.Do(ctx, func() {
			if r.epilogs[s.Key] == ended {
				r.node.Shepherd().Signal(&shepherd.Signal{Key: s.Key, Number: uint32(unix.SIGKILL), Group: true})
			}
		})
	})
	defer late.Stop()
	select {
	case status = <-ended:
	case <-ctx.Done():
	}
	return status
}

// awaitEpilog waits for the end of such a program that the daemon before has started.
func (r *Runner) awaitEpilog(ctx context.Context, k shepherd.Key) {
	ended := make(chan uint32, 1)
	r.node.Do(ctx, func() { r.epilogs[k] = ended })
	select {
	case <-ended:
	case <-ctx.Done():
	}
}

// notRun is the exit code of an epilog that could not be started.
const notRun = 127

// epilogEvent takes the shepherd's word on an epilog; false if it is of none.
func (r *Runner) epilogEvent(e *shepherd.Event) bool {
	var k shepherd.Key
	var status uint32
	switch {
	case e.Started != nil:
		return e.Started.Key.Epilog > 0
	case e.Failed != nil:
		k = e.Failed.Key
		status = notRun
	case e.Exited != nil:
		k = e.Exited.Key
		status = e.Exited.Status + e.Exited.Signal
	}
	if k.Epilog == 0 {
		return false
	}
	r.node.Shepherd().Taken(k)
	r.epilogEnded(k, status)
	return true
}

func (r *Runner) epilogEnded(k shepherd.Key, status uint32) {
	if ended := r.epilogs[k]; ended != nil {
		delete(r.epilogs, k)
		ended <- status
	}
}

// epilogs runs what is to run after a task, the user's program first. A step that
// is none of the job's own has none.
func (t *task) epilogs(ctx context.Context) {
	st := t.step
	if st.grant.Hidden {
		return
	}
	site := st.job.Launch.GetPrograms()
	for i, p := range []struct {
		path  string
		limit time.Duration
	}{{st.start.TaskEpilog, userEpilogTime}, {site.GetTaskEpilog(), programTime(site)}} {
		if p.path == "" {
			continue
		}
		if status := st.runner.RunEpilog(ctx, EpilogOf(t.spec, uint32(i)+1, p.path), p.limit); status != 0 {
			st.write("slurmstepd: error: TaskEpilog failed status=" + strconv.FormatUint(uint64(status), 10) + "\n")
		}
	}
}

func programTime(p *pb.Programs) time.Duration { return time.Duration(p.GetTimeS()) * time.Second }
