package nodeconn

import "runtime"

// maxRunnableStreams amounts to a few milliseconds of work.
const maxRunnableStreams = 32

// fanoutLimiter bounds how many node streams are runnable at once. A broadcast to
// thousands of nodes, or their responses, would otherwise queue ahead of Raft
// heartbeats in the Go scheduler and could cause an election.
type fanoutLimiter chan struct{}

func newFanoutLimiter() fanoutLimiter { return make(fanoutLimiter, maxRunnableStreams) }

// wait blocks until the caller may run, yielding to other runnable goroutines
// first. It holds no slot on return, so a send that blocks later delays no other
// stream.
func (l fanoutLimiter) wait() {
	l <- struct{}{}
	runtime.Gosched()
	<-l
}
