package rpc

import (
	"context"
	"fmt"
	"sync"

	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"muster/api"
	"muster/api/identity"
)

// A server learns the user of a request only from its message, but a user with jobs on many nodes can send
// large messages from all of them at once. Hosts therefore announce such a message, and the server receives
// only a few of one user at a time. A host that lies is still held to its own quota.
const (
	uploadKey = "muster-upload" // metadata with the user ID and the size in bytes
	// maxUploadBytes bounds the announced messages of one user that are being received.
	maxUploadBytes = api.MaxFrame
	// maxUploads bounds those that also wait, each of which fills its stream's window.
	maxUploads = 256
)

// AnnounceUpload returns the context for a stream whose first message has the given size in bytes, and is sent
// for the user uid.
func AnnounceUpload(ctx context.Context, uid uint32, size int) context.Context {
	if size <= MaxSharedCallBytes {
		return ctx
	}
	return metadata.AppendToOutgoingContext(ctx, uploadKey, fmt.Sprint(uid, size))
}

// uploadQueues holds a queue for each user with announced messages. It is safe for concurrent use.
type uploadQueues struct {
	mu     sync.Mutex
	queues map[uploader]*uploadQueue
}

// uploader includes the host's role, so that a compromised node cannot delay a user on the login hosts.
type uploader struct {
	role identity.Role
	uid  uint32
}

type uploadQueue struct {
	bytes   *semaphore.Weighted
	uploads int // guarded by uploadQueues.mu
}

// await blocks until the first message of the stream in ctx may be received. The caller must call done
// afterward.
func (u *uploadQueues) await(ctx context.Context, peer identity.Peer) (done func(), err error) {
	announced := metadata.ValueFromIncomingContext(ctx, uploadKey)
	if len(announced) == 0 {
		return func() {}, nil
	}
	who := uploader{role: peer.Role}
	var size uint32
	if _, err := fmt.Sscan(announced[0], &who.uid, &size); err != nil {
		return nil, status.Errorf(codes.InvalidArgument, "%s: want a user ID and a size", uploadKey)
	}
	queue := u.join(who)
	if queue == nil {
		return nil, status.Errorf(codes.Unavailable, "user %d exceeds the limit of %d large requests at once", who.uid, maxUploads)
	}
	weight := min(int64(size), maxUploadBytes)
	if err := queue.bytes.Acquire(ctx, weight); err != nil {
		u.leave(who)
		return nil, err
	}
	return func() {
		queue.bytes.Release(weight)
		u.leave(who)
	}, nil
}

// join counts an upload and returns its queue, or nil if that is full.
func (u *uploadQueues) join(who uploader) *uploadQueue {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.queues == nil {
		u.queues = map[uploader]*uploadQueue{}
	}
	queue := u.queues[who]
	if queue == nil {
		queue = &uploadQueue{bytes: semaphore.NewWeighted(maxUploadBytes)}
		u.queues[who] = queue
	}
	if queue.uploads == maxUploads {
		return nil
	}
	queue.uploads++
	return queue
}

func (u *uploadQueues) leave(who uploader) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.queues[who].uploads--
	if u.queues[who].uploads == 0 {
		delete(u.queues, who)
	}
}
