// Package joboutput reads parts of jobs' output files for muster logs and the REST API. Each read runs in a helper
// process with the rights of a user; see package fileread. The consecutive parts of a file are read by one process.
package joboutput

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"muster/api/pb"
	"muster/internal/nss"
	"muster/noded/data/joboutput/fileread"
	"muster/noded/shepherd"
)

const (
	// readTimeout is shorter than the leader's timeout, so that a stalled read does not look like a
	// silent node.
	readTimeout = 5 * time.Second
	// A helper counts toward these limits until it has exited, which a stalled file server can delay
	// forever.
	maxHelpers        = 32
	maxHelpersPerUser = 4
	// idleTimeout is how long a helper waits for the request for the next part of a file. At most maxHelpers do so.
	idleTimeout = 2 * time.Second
)

// Reader reads files as their users. It is safe for concurrent use.
type Reader struct {
	program string
	names   *nss.Resolver
	timeout time.Duration

	idleTimeout time.Duration

	mu      sync.Mutex
	total   int
	helpers map[uint32]int // by UID
	idle    map[*helper]*time.Timer
}

// NewReader returns a Reader. program is the path of muster-shepherd.
func NewReader(program string, names *nss.Resolver) *Reader {
	return &Reader{program: program, names: names, timeout: readTimeout, idleTimeout: idleTimeout, helpers: map[uint32]int{}, idle: map[*helper]*time.Timer{}}
}

// Read reads a part of a file. It returns within a few seconds, even if the helper is stuck.
func (r *Reader) Read(ctx context.Context, request *pb.OutputRequest) (*pb.OutputChunk, error) {
	if request.Uid == 0 && !request.IsRootsOwn {
		return nil, errors.New("only the output of root's own jobs is read as root")
	}
	if self := os.Geteuid(); self != 0 && self != int(request.Uid) {
		return &pb.OutputChunk{Status: pb.OutputChunk_STATUS_DENIED}, nil // the helper could not switch users
	}
	if !r.acquire(request.Uid) {
		return &pb.OutputChunk{Status: pb.OutputChunk_STATUS_BUSY}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, r.timeout)
	defer cancel()
	var chunk *pb.OutputChunk
	done := make(chan error, 1)
	go func() { // ends with the helper, which is killed when ctx is done
		var err error
		chunk, err = r.runHelper(ctx, request)
		r.release(request.Uid)
		done <- err
	}()
	select {
	case err := <-done:
		if ctx.Err() == nil {
			return chunk, err
		}
	case <-ctx.Done():
	}
	return &pb.OutputChunk{Status: pb.OutputChunk_STATUS_BUSY}, nil
}

func (r *Reader) acquire(uid uint32) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.total >= maxHelpers || r.helpers[uid] >= maxHelpersPerUser {
		return false
	}
	r.total++
	r.helpers[uid]++
	return true
}

func (r *Reader) release(uid uint32) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.total--
	r.helpers[uid]--
	if r.helpers[uid] == 0 {
		delete(r.helpers, uid)
	}
}

var statuses = map[fileread.Status]pb.OutputChunk_Status{
	fileread.OK:         pb.OutputChunk_STATUS_OK,
	fileread.Missing:    pb.OutputChunk_STATUS_MISSING,
	fileread.Denied:     pb.OutputChunk_STATUS_DENIED,
	fileread.NotRegular: pb.OutputChunk_STATUS_NOT_REGULAR,
}

func (r *Reader) runHelper(ctx context.Context, request *pb.OutputRequest) (*pb.OutputChunk, error) {
	account, err := r.names.NamedAccount(ctx, request.Uid, request.User, nss.ShortWait)
	if err != nil {
		return nil, fmt.Errorf("read job output: %w", err)
	}
	args := shepherd.HelperArgs(r.program, fileread.Command, request.Uid, account.PrimaryGroup(request.Gid), account.GIDs)
	h, response, err := r.ask(ctx, args, &fileread.Request{
		Path: request.Path, Offset: request.Offset, Limit: int64(request.Limit), Search: request.Search, Stat: request.Stat, WantsRawData: true,
	})
	if err != nil {
		return nil, fmt.Errorf("read job output: %w", err)
	}
	hasMore := response.RawBytes > 0 && response.Offset+int64(response.RawBytes) < response.Size
	if !hasMore || !r.keep(h) {
		h.stop()
	}
	return toChunk(response), nil
}

// ask has an idle or a new helper with the given arguments answer a request.
func (r *Reader) ask(ctx context.Context, args []string, request *fileread.Request) (*helper, *fileread.Response, error) {
	if h := r.takeIdle(args); h != nil {
		response, err := h.ask(ctx, request)
		if err == nil || ctx.Err() != nil { // otherwise it may have been killed, as by an epilog
			return h, response, err
		}
	}
	h, err := startHelper(args)
	if err != nil {
		return nil, nil, err
	}
	response, err := h.ask(ctx, request)
	return h, response, err
}

// keep makes a helper idle, and stops it unless it is taken in time. It reports false if too many are idle.
func (r *Reader) keep(h *helper) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.idle) >= maxHelpers {
		return false
	}
	r.idle[h] = time.AfterFunc(r.idleTimeout, func() {
		h.stop()
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.idle, h)
	})
	return true
}

// takeIdle returns an idle helper with the given arguments, or nil.
func (r *Reader) takeIdle(args []string) *helper {
	r.mu.Lock()
	defer r.mu.Unlock()
	for h, timer := range r.idle {
		if slices.Equal(h.args, args) && timer.Stop() {
			delete(r.idle, h)
			return h
		}
	}
	return nil
}

func toChunk(response *fileread.Response) *pb.OutputChunk {
	chunk := &pb.OutputChunk{Status: statuses[response.Status], Offset: response.Offset, Size: response.Size, Data: response.Data, ModifiedMs: response.ModifiedMS}
	for _, match := range response.Matches {
		chunk.Matches = append(chunk.Matches, &pb.OutputMatch{Offset: match.Offset, Line: match.Line})
	}
	for i := range response.Files {
		chunk.Files = append(chunk.Files, toChunk(&response.Files[i]))
	}
	return chunk
}
