package nodecmd

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"muster/api/pb"
	"muster/job"
)

// maxNamedSuspects bounds the processes that describeSuspects names.
const maxNamedSuspects = 3

// AskAll sends the command to all nodes, and returns their replies in the same order. Unlike
// SendAll it asks them all at once, because each inspection may take the whole timeout.
func (c Command[R]) AskAll(ctx context.Context, sender Sender, nodes []string, timeout time.Duration) []Reply[R] {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	replies := make([]Reply[R], len(nodes))
	var requests sync.WaitGroup
	for i, node := range nodes {
		requests.Go(func() { replies[i].Result, replies[i].Err = c.Exchange(ctx, sender, node) })
	}
	requests.Wait()
	return replies
}

// WorkerNames returns the nodes on which a job may have processes, in rank order.
func WorkerNames(j *job.Job) []string {
	var names []string
	for _, share := range j.Alloc.Workers() {
		if share.IsRetained() {
			names = append(names, share.Name)
		}
	}
	return names
}

// describeSuspects names the first processes that are stopped or, failing that, in uninterruptible
// sleep. Each is preceded by a semicolon.
func describeSuspects(nodes []string, replies []Reply[[]*pb.SuspectProcess]) string {
	var stopped, sleeping []string
	for i, node := range nodes {
		for _, s := range replies[i].Result {
			subject := fmt.Sprintf("process %d", s.Pid)
			if s.HasRank {
				subject = fmt.Sprintf("rank %d", s.Rank)
			}
			if s.Stopped {
				stopped = append(stopped, fmt.Sprintf("; %s on %s is stopped (T)", subject, node))
			} else {
				sleeping = append(sleeping, fmt.Sprintf("; %s on %s is in uninterruptible sleep (D)", subject, node))
			}
		}
	}
	all := append(slices.Compact(stopped), slices.Compact(sleeping)...) // a task may have several processes
	if more := len(all) - maxNamedSuspects; more > 0 {
		all = append(all[:maxNamedSuspects], fmt.Sprintf(" (and %d more)", more))
	}
	return strings.Join(all, "")
}
