package store

import (
	"time"

	"github.com/hashicorp/raft"
)

// timeoutPipeline works around a deadlock in Raft's append pipeline (net_transport.go in raft
// 1.8.0). When an append is rejected, Raft stops reading responses. If it is about to send two
// more, it blocks forever: the follower gets no more entries, and this controller cannot shut
// down. Closing the pipeline when an append blocks for longer than any response may take makes
// Raft open a new one.
type timeoutPipeline struct {
	raft.AppendPipeline
	timeout time.Duration
}

// AppendEntries implements raft.AppendPipeline.
func (p timeoutPipeline) AppendEntries(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	t := time.AfterFunc(p.timeout, func() { p.Close() })
	defer t.Stop()
	return p.AppendPipeline.AppendEntries(args, resp)
}
