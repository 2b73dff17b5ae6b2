package dispatch

import (
	"context"
	"fmt"

	"muster/api"
	"muster/api/pb"
	"muster/internal/wire"
)

// maxCacheBytes bounds a node's encoded list of cache entries.
const maxCacheBytes = 1 << 20

// NodeCache lists or prunes the selected entries of a node's cache. Failures are reported in the result.
func (d *Dispatcher) NodeCache(ctx context.Context, node string, filter api.CacheFilter, prune bool) api.NodeCache {
	command := &pb.CacheCommand{Filter: wire.Encode(nil, &filter), Prune: prune}
	result, err := d.SendCommand(ctx, node, &pb.NodeCommand{Command: &pb.NodeCommand_Cache{Cache: command}})
	if err != nil {
		return api.NodeCache{Node: node, Error: fmt.Sprintf("%.1000s", err)}
	}
	var cache api.NodeCache
	if len(result.GetCache()) > maxCacheBytes || wire.DecodeUntrusted(result.GetCache(), &cache) != nil || len(cache.Entries) > api.MaxCacheEntries {
		return api.NodeCache{Node: node, Error: fmt.Sprintf("node %s sent an invalid list of cache entries", node)}
	}
	cache.Node = node
	return cache
}
