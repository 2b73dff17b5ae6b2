package store

import (
	"errors"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// unread is a pipeline whose answers nobody reads.
type unread struct {
	raft.AppendPipeline
	closed chan struct{}
}

func (u unread) Close() error {
	close(u.closed)
	return nil
}

func (u unread) AppendEntries(*raft.AppendEntriesRequest, *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	<-u.closed
	return nil, raft.ErrPipelineShutdown
}

func TestAnAppendDoesNotWaitForGood(t *testing.T) {
	p := pipeline{unread{closed: make(chan struct{})}, 10 * time.Millisecond}
	if _, err := p.AppendEntries(nil, nil); !errors.Is(err, raft.ErrPipelineShutdown) {
		t.Errorf("got %v, want %v", err, raft.ErrPipelineShutdown)
	}
}
