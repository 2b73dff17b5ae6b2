package command

import (
	"slices"
	"testing"
	"time"

	"muster/api"
	"muster/noded/data/cache"
)

func TestMatchesCacheFilter(t *testing.T) {
	now := time.Unix(1000, 0)
	layer := cache.Info{UID: 7, Kind: cache.Layer, Label: "train:1@sha256:ab", LastUse: now.Add(-time.Minute)}
	for _, test := range []struct {
		filter api.CacheFilter
		want   bool
	}{
		{api.CacheFilter{UID: 7}, true},
		{api.CacheFilter{UID: 8}, false},
		{api.CacheFilter{AllUsers: true}, true},
		{api.CacheFilter{UID: 7, Kinds: []string{"image"}}, true},
		{api.CacheFilter{UID: 7, Kinds: []string{"dataset", "container"}}, false},
		{api.CacheFilter{UID: 7, Labels: []string{"train:1@sha256:ab"}}, true},
		{api.CacheFilter{UID: 7, Labels: []string{"train:1"}}, true},
		{api.CacheFilter{UID: 7, Labels: []string{"train"}}, false},
		{api.CacheFilter{UID: 7, MinIdleSec: 60}, true},
		{api.CacheFilter{UID: 7, MinIdleSec: 61}, false},
	} {
		if got := matchesCacheFilter(&test.filter, layer, now); got != test.want {
			t.Errorf("filter %+v: got %t, want %t", test.filter, got, test.want)
		}
	}
}

func TestGroupCacheEntries(t *testing.T) {
	got := groupCacheEntries([]cache.Info{
		{UID: 7, Kind: cache.Image, Label: "train", Bytes: 1, LastUse: time.UnixMilli(3)},
		{UID: 7, Kind: cache.Layer, Label: "train", Bytes: 10, LastUse: time.UnixMilli(2)},
		{UID: 8, Kind: cache.Layer, Label: "train", Bytes: 20, LastUse: time.UnixMilli(1)},
		{UID: 7, Kind: cache.Container, Label: "train", Bytes: 5, LastUse: time.UnixMilli(4), InUse: true},
	})
	want := []api.CacheEntry{
		{UID: 8, Kind: "image", Label: "train", Bytes: 20, LastUse: 1},
		{UID: 7, Kind: "image", Label: "train", Bytes: 11, LastUse: 3},
		{UID: 7, Kind: "container", Label: "train", Bytes: 5, LastUse: 4, InUse: true},
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
