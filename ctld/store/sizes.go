package store

import (
	"github.com/hashicorp/raft"

	"muster/api"
)

const (
	// MaxUserCommandBytes limits a user's command together with its blobs. A larger one would never
	// fit in the user's share of the queue.
	MaxUserCommandBytes = maxQueueBytes / userShare
	// maxDaemonCommandBytes limits the controller's own commands, so that every entry is far below
	// maxDecodedBytes.
	maxDaemonCommandBytes = maxDecodedBytes / 4
	// maxAppendBytes limits the entries in one AppendEntries request, which must complete within
	// transportTimeout.
	maxAppendBytes = 8 << 20
)

// checkCommandSize rejects a command that is too large to be committed, however empty the queue is.
func checkCommandSize(from sender, size int) error {
	limit := MaxUserCommandBytes
	if from.daemon {
		limit = maxDaemonCommandBytes
	}
	if size > limit {
		return api.Errorf(api.ErrInvalid, "the change takes %d bytes, which exceeds the limit of %d; split the request", size, limit)
	}
	return nil
}

// AppendEntries implements raft.Transport. Raft limits a request only by its number of entries, so
// a follower that is behind by many large ones would time out on every try.
func (t *catchUpTransport) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	return appendInParts(args, resp, func(part *raft.AppendEntriesRequest) error {
		return t.NetworkTransport.AppendEntries(id, target, part, resp)
	})
}

// appendInParts sends args as consecutive requests of at most maxAppendBytes, or of one entry.
// send must store its response in resp. It stops at the first request that fails or is rejected.
func appendInParts(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse, send func(*raft.AppendEntriesRequest) error) error {
	part := *args
	for rest := args.Entries; ; {
		part.Entries = leadingEntries(rest)
		rest = rest[len(part.Entries):]
		if len(rest) == 0 {
			part.LeaderCommitIndex = args.LeaderCommitIndex
			return send(&part)
		}
		last := part.Entries[len(part.Entries)-1]
		// Beyond this part, the follower's log may still differ from the leader's.
		part.LeaderCommitIndex = min(args.LeaderCommitIndex, last.Index)
		if err := send(&part); err != nil || !resp.Success {
			return err
		}
		*resp = raft.AppendEntriesResponse{}
		part.PrevLogEntry = last.Index
		part.PrevLogTerm = last.Term
	}
}

// leadingEntries returns the entries that fit in maxAppendBytes, but at least one if there are any.
func leadingEntries(entries []*raft.Log) []*raft.Log {
	size := 0
	for i, e := range entries {
		size += len(e.Data)
		if size > maxAppendBytes && i > 0 {
			return entries[:i]
		}
	}
	return entries
}
