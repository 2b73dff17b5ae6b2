package store

import (
	"errors"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// stuckPipeline is a pipeline whose responses are never read.
type stuckPipeline struct {
	raft.AppendPipeline
	closed chan struct{}
}

func (u stuckPipeline) Close() error {
	close(u.closed)
	return nil
}

func (u stuckPipeline) AppendEntries(*raft.AppendEntriesRequest, *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	<-u.closed
	return nil, raft.ErrPipelineShutdown
}

func TestTimeoutPipeline_UnblocksAppend(t *testing.T) {
	p := timeoutPipeline{stuckPipeline{closed: make(chan struct{})}, 10 * time.Millisecond}
	if _, err := p.AppendEntries(nil, nil); !errors.Is(err, raft.ErrPipelineShutdown) {
		t.Errorf("got %v, want %v", err, raft.ErrPipelineShutdown)
	}
}
