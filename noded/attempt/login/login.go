// Package login adopts an SSH login into one of its user's jobs, so that it sees the job's devices and
// private directories, and ends with the job.
package login

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"muster/api"
	"muster/job"
	"muster/noded/attempt"
	"muster/noded/host/cgroup"
	"muster/noded/loop"
	"muster/noded/shepherd"
)

// Requests carries requests from the node's agent to its Adopter.
type Requests chan *request

// request is one adoption request and the channel for its result.
type request struct {
	req    api.AdoptRequest
	result chan result // buffered, capacity 1
}

type result struct {
	job job.ID
	err error
}

// adoptTimeout bounds how long a login waits to be adopted.
const adoptTimeout = 10 * time.Second

// Adopt returns the job that a login belongs to. If req names a process, it also moves that process
// into the job.
func (r Requests) Adopt(ctx context.Context, req *api.AdoptRequest) (job.ID, error) {
	ctx, cancel := context.WithTimeout(ctx, adoptTimeout)
	defer cancel()
	login := &request{req: *req, result: make(chan result, 1)}
	select {
	case r <- login:
	case <-ctx.Done():
		return 0, errors.New("timed out waiting for the node daemon")
	}
	select {
	case a := <-login.result:
		return a.job, a.err
	case <-ctx.Done():
		return 0, errors.New("timed out waiting for the node's shepherd")
	}
}

// Adopter answers requests on the event loop.
type Adopter struct {
	Node     string // node name
	Loop     *loop.Loop
	Attempts func() []attempt.Info
	Shepherd interface{ JoinNamespace(*shepherd.JoinRequest) }
	Log      *slog.Logger

	// joining holds, by PID, the callbacks of logins that are being moved into a job's mount namespace.
	joining map[int]func(*shepherd.JoinResult)
}

// Serve passes the requests to the event loop until ctx is canceled.
func (d *Adopter) Serve(ctx context.Context, requests Requests) {
	for {
		select {
		case l := <-requests:
			d.Loop.Call(ctx, func() {
				if err := d.Loop.Guard("login adoption", func() { d.adopt(l) }); err != nil && len(l.result) == 0 {
					l.result <- result{err: err}
				}
			})
		case <-ctx.Done():
			return
		}
	}
}

// adopt adopts a login into a job. If the job has private directories, the result is sent
// after the shepherd has moved the process into the job's mount namespace.
func (d *Adopter) adopt(l *request) {
	a, err := chooseJob(d.Attempts(), d.Node, l.req.UID, uint32(l.req.Job))
	if err != nil {
		l.result <- result{err: err}
		return
	}
	done := result{job: job.ID(a.Key.Job)}
	if l.req.PID == 0 {
		l.result <- done
		return
	}
	group, ok := a.Tracker.(*cgroup.Job)
	if !ok {
		l.result <- result{err: fmt.Errorf("node %s has no cgroups, which are required to end a login with its job", d.Node)}
		return
	}
	pid := int(l.req.PID)
	if err := group.AddProcess(pid); err != nil {
		l.result <- result{err: err}
		return
	}
	d.Log.Info("adopted login into job", "job", a.Key.Job, "uid", l.req.UID, "pid", pid)
	a.Hooks.MarkUsed()
	ns := a.Hooks.MountNamespace
	if len(ns.Mounts) == 0 && ns.View == nil {
		l.result <- done
		return
	}
	if d.joining == nil {
		d.joining = map[int]func(*shepherd.JoinResult){}
	}
	d.joining[pid] = func(e *shepherd.JoinResult) {
		if e.Err != "" {
			done = result{err: fmt.Errorf("enter private directories of job %d: %s", a.Key.Job, e.Err)}
		}
		l.result <- done
	}
	d.Loop.After(adoptTimeout, func() { delete(d.joining, pid) })
	d.Shepherd.JoinNamespace(&shepherd.JoinRequest{PID: pid, Key: a.Key, UID: a.Launch.Uid, GID: a.Launch.Gid, Groups: a.Launch.Groups, MountNamespace: ns})
}

// HandleJoined processes the shepherd's answer to a request to move a login.
func (d *Adopter) HandleJoined(e *shepherd.JoinResult) {
	if next := d.joining[e.PID]; next != nil {
		delete(d.joining, e.PID)
		next(e)
	}
}

// startedAfter reports whether a started later than b. The higher job ID breaks a tie.
func startedAfter(a, b *attempt.Info) bool {
	if a.Launch.StartMs != b.Launch.StartMs {
		return a.Launch.StartMs > b.Launch.StartMs
	}
	return a.Key.Job > b.Key.Job
}

// chooseJob returns the user's job with the given ID or, if id is 0, the user's most recently
// started job on this node. The error is shown to the user.
func chooseJob(attempts []attempt.Info, node string, uid, id uint32) (*attempt.Info, error) {
	var newest *attempt.Info
	var refusal error
	for _, a := range attempts {
		switch s := a.Status; {
		case a.Launch.Uid != uid || id != 0 && a.Key.Job != id:
		case s.Deadlines.Ending != nil || s.Phase.HasEnded():
		case !s.Phase.IsActive() || a.Tracker == nil:
			refusal = fmt.Errorf("job %d is still starting on node %s; try again", a.Key.Job, node)
		case s.Deadlines.Suspended || s.Fenced:
			refusal = fmt.Errorf("job %d is suspended on node %s", a.Key.Job, node)
		case newest == nil || startedAfter(&a, newest):
			newest = &a
		}
	}
	switch {
	case newest != nil:
		return newest, nil
	case refusal != nil:
		return nil, refusal
	case id != 0:
		return nil, fmt.Errorf("job %d is not yours or does not run on node %s", id, node)
	}
	return nil, fmt.Errorf("you have no job on node %s; allocate one with salloc or sbatch first", node)
}
