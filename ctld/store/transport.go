package store

import (
	"errors"
	"io"
	"time"

	"github.com/hashicorp/raft"
)

var (
	errResigned = errors.New("this controller cannot commit, and has given up the leadership")
	errAbstains = errors.New("this controller is stalled, and leaves the election to the others")
	errRaftBusy = errors.New("the controller has not been able to record the new term")
)

// transport is Raft's transport. It carries out a resignation, throttles an idle leader, and answers probes.
type transport struct {
	*catchUpTransport
	store *Store
}

// withhold fails a request of a term that this controller has given up. It fails slowly, like a lost connection, because
// Raft would log and repeat the request several times a second.
func (t transport) withhold(term uint64) error {
	if !t.store.resignation.covers(term) {
		return nil
	}
	select {
	case <-time.After(transportTimeout):
	case <-t.store.stopping:
	}
	return errResigned
}

// AppendEntries implements raft.Transport.
func (t transport) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if isHeartbeat(args) {
		t.store.idle.delayHeartbeat(id)
	}
	if err := t.withhold(args.Term); err != nil {
		return err
	}
	return t.catchUpTransport.AppendEntries(id, target, args, resp)
}

// InstallSnapshot implements raft.Transport.
func (t transport) InstallSnapshot(id raft.ServerID, target raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	if err := t.withhold(args.Term); err != nil {
		return err
	}
	return t.catchUpTransport.InstallSnapshot(id, target, args, resp, data)
}

// AppendEntriesPipeline implements raft.Transport.
func (t transport) AppendEntriesPipeline(id raft.ServerID, target raft.ServerAddress) (raft.AppendPipeline, error) {
	p, err := t.catchUpTransport.AppendEntriesPipeline(id, target)
	if err != nil {
		return nil, err
	}
	p = timeoutPipeline{resigningPipeline{p, t.store.resignation}, transportTimeout}
	return &throttledPipeline{AppendPipeline: p, throttle: t.store.idle}, nil
}

// resigningPipeline is a pipeline that breaks when the leader gives way.
type resigningPipeline struct {
	raft.AppendPipeline
	resignation *resignation
}

// AppendEntries implements raft.AppendPipeline.
func (p resigningPipeline) AppendEntries(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	if p.resignation.covers(args.Term) {
		return nil, errResigned
	}
	return p.AppendPipeline.AppendEntries(args, resp)
}

// RequestPreVote implements raft.WithPreVote.
func (t transport) RequestPreVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	if t.store.resignation.abstains.Load() {
		return errAbstains
	}
	return t.catchUpTransport.RequestPreVote(id, target, args, resp)
}

// SetHeartbeatHandler implements raft.Transport. Raft's handler runs beside its main loop, and writes the term of a
// new leader. On a disk that hangs, such writes would pile up and complete in any order, so they are left to the main loop.
func (t transport) SetHeartbeatHandler(handle func(raft.RPC)) {
	t.catchUpTransport.SetHeartbeatHandler(func(rpc raft.RPC) {
		if answerProbe(rpc, t.store.fitnessWithout) {
			return
		}
		request, ok := rpc.Command.(*raft.AppendEntriesRequest)
		if r := t.store.running.Load(); ok && r != nil && request.Term <= r.CurrentTerm() {
			handle(rpc)
			return
		}
		select {
		case t.rpcs <- rpc:
		case <-time.After(transportTimeout):
			rpc.Respond(nil, errRaftBusy)
		case <-t.store.stopping:
			rpc.Respond(nil, raft.ErrRaftShutdown)
		}
	})
}
