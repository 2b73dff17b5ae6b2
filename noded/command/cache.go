package command

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"muster/api"
	"muster/api/pb"
	"muster/internal/wire"
	"muster/job"
	"muster/noded/container"
	"muster/noded/data/cache"
)

// cacheCommandTimeout bounds a command of muster cache. The leader has stopped waiting by then.
const cacheCommandTimeout = time.Minute

// runCacheCommand lists or prunes cache entries for muster cache. The leader has authorized the filter.
func runCacheCommand(ctx context.Context, m *cache.Manager, node string, cmd *pb.CacheCommand) *api.NodeCache {
	ctx, cancel := context.WithTimeout(ctx, cacheCommandTimeout)
	defer cancel()
	var filter api.CacheFilter
	if err := wire.DecodeUntrusted(cmd.Filter, &filter); err != nil {
		return &api.NodeCache{Error: fmt.Sprintf("node %s: decode cache filter: %v", node, err)}
	}
	now := time.Now()
	match := func(entry cache.Info) bool { return matchesCacheFilter(&filter, entry, now) }
	run := m.List
	if cmd.Prune {
		run = m.Prune
	}
	entries, err := run(ctx, match)
	result := &api.NodeCache{Entries: groupCacheEntries(entries)}
	if err != nil {
		result.Error = fmt.Sprintf("node %s: %v", node, err)
	}
	if len(result.Entries) > api.MaxCacheEntries {
		result.Omitted = uint32(len(result.Entries) - api.MaxCacheEntries)
		result.Entries = result.Entries[:api.MaxCacheEntries]
	}
	return result
}

// displayedKind returns the kind under which muster cache shows an entry.
func displayedKind(entry cache.Info) string {
	if entry.Kind == cache.Layer {
		return string(cache.Image)
	}
	return string(entry.Kind)
}

func matchesCacheFilter(f *api.CacheFilter, entry cache.Info, now time.Time) bool {
	shortLabel := entry.Label
	if entry.Kind == cache.Container {
		shortLabel = strings.TrimPrefix(entry.Label, container.NamePrefix)
	} else if at := strings.LastIndexByte(entry.Label, '@'); at >= 0 {
		shortLabel = entry.Label[:at]
	}
	userMatches := f.AllUsers || entry.UID == f.UID
	kindMatches := len(f.Kinds) == 0 || slices.Contains(f.Kinds, displayedKind(entry))
	labelMatches := len(f.Labels) == 0 || slices.Contains(f.Labels, entry.Label) || slices.Contains(f.Labels, shortLabel)
	ageMatches := f.MinIdleSec == 0 || now.Sub(entry.LastUse) >= time.Duration(f.MinIdleSec)*time.Second
	return userMatches && kindMatches && labelMatches && ageMatches
}

// groupCacheEntries sums the layers of each image, and sorts the result by decreasing size. Layers that are
// in use form a separate group, because a prune keeps them.
func groupCacheEntries(entries []cache.Info) []api.CacheEntry {
	groups := map[api.CacheEntry]api.CacheEntry{}
	for _, e := range entries {
		key := api.CacheEntry{UID: e.UID, Kind: displayedKind(e), Label: e.Label, InUse: e.InUse}
		group := cmp.Or(groups[key], key)
		group.Bytes += uint64(e.Bytes)
		group.LastUse = max(group.LastUse, job.Time(e.LastUse.UnixMilli()))
		groups[key] = group
	}
	return slices.SortedFunc(maps.Values(groups), func(a, b api.CacheEntry) int {
		return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.Label, b.Label))
	})
}
