package ctld

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"muster/api"
	"muster/api/identity"
	"muster/api/pb"
)

// BenchmarkSubmits has 64 clients submit jobs to the leader of three in-process controllers. Each
// job has a unique 2 kB script and 4 kB environment. The cost per job includes all three
// controllers and the clients.
func BenchmarkSubmits(b *testing.B) {
	tc := newTestCluster(b, 3)
	tc.start(tc.names...)
	leader, _ := tc.waitLeader()
	client := tc.client(identity.Login, "login", leader.cfg.Name)
	var next atomic.Uint64
	b.ReportAllocs()
	b.ResetTimer()
	var callers sync.WaitGroup
	for range 64 {
		callers.Go(func() {
			for n := next.Add(1); n <= uint64(b.N); n = next.Add(1) {
				if end := submitUnique(b, client, alice, n); end.Err != nil {
					b.Errorf("submit %d: %+v", n, end.Err)
				}
			}
		})
	}
	callers.Wait()
}

// submitUnique submits a held job with a unique script and environment.
func submitUnique(b *testing.B, client pb.ControllerClient, caller api.Caller, n uint64) *api.End {
	r, body := newSubmit(0)
	binary.BigEndian.PutUint64(r.RequestID[8:], n)
	body.Script = fmt.Appendf(nil, "#!/bin/sh\n# %d %s\n", n, bytes.Repeat([]byte("x"), 2000))
	body.Environment = fmt.Appendf(nil, "A=%d\x00B=%s\x00", n, bytes.Repeat([]byte("x"), 4000))
	body.Jobs[0].Hold = true
	_, end := call(b, client, caller, r, body)
	return end
}

// BenchmarkSubmitDuringFlood measures the latency of one user's occasional submits during a flood,
// either from 64 clients of another user or from 512 rejected clients with a compute node's key.
func BenchmarkSubmitDuringFlood(b *testing.B) {
	b.Run("user", func(b *testing.B) { benchmarkDuringFlood(b, identity.Login, 64) })
	b.Run("node", func(b *testing.B) { benchmarkDuringFlood(b, identity.Compute, 512) })
}

func benchmarkDuringFlood(b *testing.B, from identity.Role, callers int) {
	tc := newTestCluster(b, 3)
	tc.start(tc.names...)
	leader, _ := tc.waitLeader()
	client, many := tc.client(identity.Login, "login", leader.cfg.Name), tc.client(from, "n1", leader.cfg.Name)
	var next, flood atomic.Uint64
	done := make(chan struct{})
	var all sync.WaitGroup
	for range callers {
		all.Go(func() {
			for {
				select {
				case <-done:
					return
				default:
					submitUnique(b, many, alice, next.Add(1))
					flood.Add(1)
				}
			}
		})
	}
	bob := api.Caller{UID: 1002, GID: 1002, User: "bob", Group: "bob"}
	var latencies []time.Duration
	start := time.Now()
	for b.Loop() {
		time.Sleep(30 * time.Millisecond)
		at := time.Now()
		if end := submitUnique(b, client, bob, next.Add(1)); end.Err != nil {
			b.Fatal(end.Err)
		}
		latencies = append(latencies, time.Since(at))
	}
	b.ReportMetric(float64(flood.Load())/time.Since(start).Seconds(), "others/s")
	close(done)
	all.Wait()
	slices.Sort(latencies)
	for _, percent := range []int{50, 99} {
		b.ReportMetric(float64(latencies[len(latencies)*percent/100].Microseconds())/1000, fmt.Sprintf("p%d-ms", percent))
	}
}
