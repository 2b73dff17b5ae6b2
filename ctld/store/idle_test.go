package store

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

func TestIdleThrottle_SendsHeartbeatsOncePerTick(t *testing.T) {
	// The pause between two heartbeats is Raft's own, plus the round trip.
	for pause, wantGap := range map[time.Duration]time.Duration{
		40 * time.Millisecond:  100 * time.Millisecond,
		80 * time.Millisecond:  100 * time.Millisecond,
		130 * time.Millisecond: 130 * time.Millisecond,
	} {
		synctest.Test(t, func(t *testing.T) {
			throttle := newIdleThrottle(defaultLease, nil)
			throttle.delayHeartbeat("c2")
			for range 10 {
				previous := time.Now()
				time.Sleep(pause)
				throttle.delayHeartbeat("c2")
				if gap := time.Since(previous); gap != wantGap {
					t.Fatalf("with pauses of %v, heartbeats are %v apart, want %v", pause, gap, wantGap)
				}
			}
		})
	}
}

// discardingPipeline accepts every request.
type discardingPipeline struct{ raft.AppendPipeline }

func (discardingPipeline) AppendEntries(*raft.AppendEntriesRequest, *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	return nil, nil
}

func TestThrottledPipeline_DelaysOnlyRepetitions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		throttle := newIdleThrottle(defaultLease, nil)
		pipeline := &throttledPipeline{AppendPipeline: discardingPipeline{}, throttle: throttle}
		expect := func(what string, want time.Duration, request raft.AppendEntriesRequest) {
			t.Helper()
			start := time.Now()
			if _, err := pipeline.AppendEntries(&request, nil); err != nil || time.Since(start) != want {
				t.Errorf("%s waited %v, want %v: %v", what, time.Since(start), want, err)
			}
		}
		entry := &raft.Log{Index: 6}
		committed := raft.AppendEntriesRequest{PrevLogEntry: 6, LeaderCommitIndex: 6}
		expect("the first request", 0, raft.AppendEntriesRequest{PrevLogEntry: 5, LeaderCommitIndex: 5})
		expect("an entry", 0, raft.AppendEntriesRequest{PrevLogEntry: 5, LeaderCommitIndex: 5, Entries: []*raft.Log{entry}})
		expect("a request before the commit", 0, raft.AppendEntriesRequest{PrevLogEntry: 6, LeaderCommitIndex: 5})
		expect("the news of the commit", 0, committed)
		expect("its repetition", idleAppendInterval, committed)

		log := throttleLiftingLog{raft.NewInmemStore(), throttle}
		time.AfterFunc(time.Millisecond, func() {
			if err := log.StoreLog(&raft.Log{Index: 7}); err != nil {
				t.Error(err)
			}
		})
		expect("a repetition that blocks a new entry", time.Millisecond, committed)
		expect("a repetition just after that", 0, committed)
	})
}
