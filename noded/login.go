package noded

import (
	"context"
	"errors"
	"fmt"
	"time"

	"muster/api"
	"muster/job"
	"muster/noded/cgroup"
	"muster/noded/shepherd"
)

// Logins carries requests from the node's agent to adopt an SSH login into a job.
type Logins chan *loginRequest

// loginRequest is one adoption request and the channel for its result.
type loginRequest struct {
	req    api.AdoptRequest
	result chan loginResult // buffered, capacity 1
}

type loginResult struct {
	job job.ID
	err error
}

// adoptTimeout bounds how long a login waits to be adopted.
const adoptTimeout = 10 * time.Second

// Adopt returns the job that a login belongs to. If req names a process, it also moves that process
// into the job.
func (l Logins) Adopt(ctx context.Context, req *api.AdoptRequest) (job.ID, error) {
	ctx, cancel := context.WithTimeout(ctx, adoptTimeout)
	defer cancel()
	login := &loginRequest{req: *req, result: make(chan loginResult, 1)}
	select {
	case l <- login:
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

// handleLogin adopts a login into a job. If the job has private directories, the result is sent
// after the shepherd has moved the process into the job's mount namespace.
func (n *Node) handleLogin(ctx context.Context, l *loginRequest) {
	a, err := n.jobForLogin(l.req.UID, uint32(l.req.Job))
	if err != nil {
		l.result <- loginResult{err: err}
		return
	}
	done := loginResult{job: job.ID(a.key.Job)}
	if l.req.PID == 0 {
		l.result <- done
		return
	}
	group, ok := a.tracker.(*cgroup.Job)
	if !ok {
		l.result <- loginResult{err: fmt.Errorf("node %s has no cgroups, which are required to end a login with its job", n.cfg.Name)}
		return
	}
	if err := group.AddProcess(int(l.req.PID)); err != nil {
		l.result <- loginResult{err: err}
		return
	}
	n.log.Info("adopted login into job", "job", a.key.Job, "uid", l.req.UID, "pid", l.req.PID)
	ns := a.hooks.MountNamespace
	if len(ns.Mounts) == 0 {
		l.result <- done
		return
	}
	pid := int(l.req.PID)
	n.namespaces.pendingLogins[pid] = func(e *shepherd.JoinResult) {
		if e.Err != "" {
			done = loginResult{err: fmt.Errorf("enter private directories of job %d: %s", a.key.Job, e.Err)}
		}
		l.result <- done
	}
	time.AfterFunc(adoptTimeout, func() { n.post(ctx, func() { delete(n.namespaces.pendingLogins, pid) }) })
	n.shepherd.JoinNamespace(&shepherd.JoinRequest{PID: pid, Key: a.key, UID: a.launch.Uid, GID: a.launch.Gid, MountNamespace: ns})
}

// startedAfter reports whether a started later than b. The higher job ID breaks a tie.
func (a *attempt) startedAfter(b *attempt) bool {
	if a.launch.StartMs != b.launch.StartMs {
		return a.launch.StartMs > b.launch.StartMs
	}
	return a.key.Job > b.key.Job
}

// jobForLogin returns the user's job with the given ID or, if id is 0, the user's most recently
// started job on this node. The error is shown to the user.
func (n *Node) jobForLogin(uid, id uint32) (*attempt, error) {
	var newest *attempt
	var refusal error
	for _, a := range n.attempts {
		if a.launch.Uid != uid || id != 0 && a.key.Job != id {
			continue
		}
		switch {
		case a.ending != nil || a.state == finishing:
			continue
		case !a.isActive() || a.tracker == nil:
			refusal = fmt.Errorf("job %d is still starting on node %s; try again", a.key.Job, n.cfg.Name)
			continue
		case a.suspended || n.isLeaseExpired(a):
			refusal = fmt.Errorf("job %d is suspended on node %s", a.key.Job, n.cfg.Name)
			continue
		}
		if newest == nil || a.startedAfter(newest) {
			newest = a
		}
	}
	switch {
	case newest != nil:
		return newest, nil
	case refusal != nil:
		return nil, refusal
	case id != 0:
		return nil, fmt.Errorf("job %d is not yours or does not run on node %s", id, n.cfg.Name)
	}
	return nil, fmt.Errorf("you have no job on node %s; allocate one with salloc or sbatch first", n.cfg.Name)
}
