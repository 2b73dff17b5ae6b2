package gateway

import (
	"slices"
	"testing"
	"time"

	"muster/api"
	"muster/job"
)

func TestAffinity_KeepsCallersOnTheirReplicas(t *testing.T) {
	now := time.Now()
	connect := func(api.RouteReplica) (dialer, func()) { return nil, func() {} }
	gateway := newTable(connect)
	// assign routes to the given replicas, and returns those of 20 users followed by those of 20 keys.
	assign := func(gateway *table, ids ...job.ID) (got []job.ID) {
		route := api.Route{Label: "web", HasAffinity: true}
		for _, id := range ids {
			route.Replicas = append(route.Replicas, api.RouteReplica{Job: id})
		}
		gateway.apply(&api.RouteUpdate{Routes: []api.Route{route}}, true)
		for i := range 40 {
			c := &caller{user: job.Owner{UID: uint32(i)}}
			if i >= 20 {
				c = &caller{isKey: true, hash: [32]byte{byte(i)}}
			}
			r, _ := gateway.acquire("web", c, nil, now)
			got = append(got, r.spec.Job)
		}
		return got
	}
	first := assign(gateway, 1, 2)
	for callers := range slices.Chunk(first, 20) {
		if slices.Min(callers) == slices.Max(callers) {
			t.Errorf("the callers are not spread: %v", first)
		}
	}
	if got := assign(newTable(connect), 2, 1); !slices.Equal(got, first) {
		t.Errorf("another gateway assigns %v, want %v", got, first)
	}
	if got := assign(gateway, 1, 2, 3); !slices.Equal(got, first) {
		t.Errorf("with another replica: got %v, want %v", got, first)
	}
	for i, got := range assign(gateway, 1, 3) {
		if got == 2 || first[i] == 1 && got != 1 {
			t.Errorf("without replica 2, caller %d went from %d to %d", i, first[i], got)
		}
	}
	gateway.avoid(gateway.replicas[api.RouteReplica{Job: 1}], now)
	if got := assign(gateway, 1, 3); slices.Contains(got, 1) {
		t.Errorf("callers stay on an unreachable replica: %v", got)
	}
	now = now.Add(pinLifetime)
	if got := assign(gateway, 1, 3); !slices.Contains(got, 1) {
		t.Errorf("idle callers are not spread again: %v", got)
	}
}
