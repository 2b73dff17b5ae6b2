package schedules

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"muster/api"
	"muster/job"
	"muster/test/framework/fakenodes/swarm"
)

// call is the record of one RPC, with its retries.
type call struct {
	host     string
	from, to time.Time // to is zero until it returns
	err      error
}

// submission is the record of one sbatch --wait, and of a squeue on another host.
type submission struct {
	submit, query, wait call
	id                  job.ID // 0 unless it was acknowledged
	isListed            bool
	outcome             api.WaitReply
}

// run is the record of one launch on a node.
type run struct {
	swarm.Launch
	from, to time.Time // to is zero unless the script has ended
}

// workload submits jobs, plays their scripts, and records what happens.
type workload struct {
	cluster  *cluster
	seed     uint64
	commands sync.WaitGroup
	// drain is canceled to end the scripts that would last for the whole schedule.
	drain context.Context

	mu          sync.Mutex // guards the records
	submissions []*submission
	runs        map[job.ID][]*run
}

// submitUntil starts commands until ctx is canceled. Their rate falls, so that long schedules stay cheap.
func (w *workload) submitUntil(ctx context.Context) {
	rng := rand.New(rand.NewPCG(w.seed, 1))
	for n := 0; ctx.Err() == nil; n++ {
		host := rng.IntN(len(logins))
		w.commands.Go(func() { w.submitAndWait(logins[host], logins[1-host]) })
		mean := 3*time.Second + time.Duration(n)*100*time.Millisecond
		select {
		case <-time.After(between(rng, mean/2, 2*mean)):
		case <-ctx.Done():
		}
	}
}

// record makes a call on a new connection, and then applies its result to the records.
func (w *workload) record(c *call, host string, invoke func(*api.Client) error, apply func()) bool {
	client := w.cluster.connect(host)
	defer client.Close()
	w.mu.Lock()
	*c = call{host: host, from: time.Now()}
	w.mu.Unlock()
	err := invoke(client)
	w.mu.Lock()
	defer w.mu.Unlock()
	c.to = time.Now()
	c.err = err
	if err == nil {
		apply()
	}
	return err == nil
}

func (w *workload) submitAndWait(host, otherHost string) {
	s := new(submission)
	w.mu.Lock()
	w.submissions = append(w.submissions, s)
	w.mu.Unlock()
	request := &api.SubmitRequest{
		Jobs:   []api.SubmitJob{{Request: job.Request{Name: "j", Batch: job.Batch{WorkDir: "/"}, Memory: job.Memory{Per: job.MemoryPerNode, MB: 10}}}},
		Script: []byte("#!/bin/sh\ntrue\n"),
		// An environment of the usual size does not fit into one packet. Each is different, so that it is not stored already.
		Environment: fmt.Appendf(nil, "A=%x\x00", noise(w.seed, 2<<10)),
	}
	var reply api.SubmitReply
	if !w.record(&s.submit, host, func(c *api.Client) error { return api.MethodSubmit.Invoke(c, request, &reply) }, func() { s.id = job.ID(reply.Jobs[0]) }) {
		return
	}
	w.cluster.log.Info("SUBMITTED", "job", s.id, "host", host, "since", s.submit.from)
	w.commands.Go(func() {
		var list api.JobList
		query := &api.JobQuery{AnyState: true, Jobs: []api.JobRef{{ID: s.id}}}
		w.record(&s.query, otherHost, func(c *api.Client) error { return api.MethodJobs.Invoke(c, query, &list) }, func() { s.isListed = len(list.Jobs) == 1 })
	})
	var outcome api.WaitReply
	w.record(&s.wait, host, func(c *api.Client) error { return api.MethodWaitJob.Invoke(c, &api.WaitRequest{Job: s.id}, &outcome) }, func() { s.outcome = outcome })
}

// noise returns bytes that do not compress, and differ from one instant to the next.
func noise(seed uint64, size int) []byte {
	rng := rand.New(rand.NewPCG(seed, uint64(time.Now().UnixNano())))
	data := make([]byte, size)
	for i := range data {
		data[i] = byte(rng.Uint32())
	}
	return data
}

// launch plays a script. One in eight lasts for the whole schedule.
func (w *workload) launch(node *daemon, l swarm.Launch) {
	r := &run{Launch: l, from: time.Now()}
	w.cluster.log.Info("LAUNCHED", "job", l.Job, "attempt", l.Attempt, "node", l.Node)
	w.mu.Lock()
	w.runs[job.ID(l.Job)] = append(w.runs[job.ID(l.Job)], r)
	w.mu.Unlock()
	rng := rand.New(rand.NewPCG(w.seed, uint64(l.Job)<<8))
	var due <-chan time.Time
	if l.Job%8 != 1 {
		due = time.After(between(rng, time.Second, time.Minute))
	}
	go func() { // ends with the node at the latest
		select {
		case <-due:
		case <-w.drain.Done():
		case <-node.alive.Done():
			return
		}
		w.cluster.log.Info("ENDED", "job", l.Job, "attempt", l.Attempt)
		w.mu.Lock()
		r.to = time.Now()
		w.mu.Unlock()
		node.node.Finish(node.alive, l)
	}()
}

// isIdle reports whether all commands have returned.
func (w *workload) isIdle() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return !slices.ContainsFunc(w.submissions, func(s *submission) bool {
		return s.submit.to.IsZero() || s.id != 0 && (s.wait.to.IsZero() || s.query.to.IsZero())
	})
}
