// Package nodecache handles the RPCs of muster cache, which the leader relays to the nodes. The caches
// are not part of the replicated state.
package nodecache

import (
	"context"
	"fmt"
	"slices"

	"muster/api"
	"muster/ctld/nodes/nodecmd"
	"muster/ctld/service"
	"muster/internal/wire"
	"muster/state"
)

// batchSize is the number of nodes that one request queries concurrently.
const batchSize = 128

// maxFilterBytes bounds the filter, which is sent to every node.
const maxFilterBytes = 64 << 10

// Methods returns the RPCs of muster cache. A prune is idempotent without a stored result.
func Methods() []service.Method {
	return []service.Method{
		service.Stream(api.MethodCacheList, list),
		service.Stream(api.MethodCachePrune, prune),
	}
}

func list(ctx context.Context, core service.Core, r *service.Request, q *api.CacheRequest, send func(*api.CacheReply) error) error {
	return relay(ctx, core, r, q, send, false)
}

func prune(ctx context.Context, core service.Core, r *service.Request, q *api.CacheRequest, send func(*api.CacheReply) error) error {
	return relay(ctx, core, r, q, send, true)
}

// relay sends the caller's filter to the selected nodes and streams their responses.
func relay(ctx context.Context, core service.Core, r *service.Request, q *api.CacheRequest, send func(*api.CacheReply) error, prune bool) error {
	if wire.Size(&q.Filter) > maxFilterBytes {
		return api.Invalid("too many labels in one request")
	}
	snap := core.Snapshot()
	if !r.IsOperator(snap) {
		namesOtherUser := !q.Filter.AllUsers && q.Filter.UID != r.Caller.UID
		if namesOtherUser || prune && q.Filter.AllUsers {
			return api.Denied("only operators may list or prune the cache entries of another user")
		}
		q.Filter.AllUsers = false
		q.Filter.UID = r.Caller.UID
	}
	nodes, err := selectNodes(snap, q.Nodes)
	if err != nil {
		return err
	}
	hideNames := len(q.Nodes) == 0 && r.IsPrivate(snap, "nodes")
	for batch := range slices.Chunk(nodes, batchSize) {
		caches := make([]api.NodeCache, len(batch))
		for i, reply := range nodecmd.Cache(&q.Filter, prune).SendAll(ctx, core, batch) {
			caches[i] = reply.Result
			if reply.Err != nil {
				caches[i] = api.NodeCache{Node: batch[i], Error: fmt.Sprintf("%.1000s", reply.Err)}
			}
		}
		caches = slices.DeleteFunc(caches, func(c api.NodeCache) bool { return len(c.Entries) == 0 && c.Error == "" })
		// An empty reply shows the client that the request is making progress.
		if err := send(&api.CacheReply{}); err != nil {
			return err
		}
		for _, c := range caches {
			if hideNames && len(c.Entries) == 0 {
				c = api.NodeCache{Error: "a node did not respond"}
			}
			if err := send(&api.CacheReply{Nodes: []api.NodeCache{c}}); err != nil {
				return err
			}
		}
	}
	return nil
}

// selectNodes returns the given names without duplicates, or all nodes if there are none.
func selectNodes(snap *state.Snapshot, names []string) ([]string, error) {
	for _, name := range names {
		if snap.NodeByName(name) == nil {
			return nil, api.Errorf(api.ErrNotFound, "node %.80s does not exist in this cluster", name)
		}
	}
	if len(names) > 0 {
		return slices.Compact(slices.Sorted(slices.Values(names))), nil
	}
	for n := range snap.Nodes() {
		names = append(names, n.Name)
	}
	return names, nil
}
