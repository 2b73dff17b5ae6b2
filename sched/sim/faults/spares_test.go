package faults

import (
	"math"
	"math/rand/v2"
	"testing"

	"muster/job"
)

const minute job.Time = 60_000

func TestTrainingRun(t *testing.T) {
	// Nodes 0 and 1 have ranks, node 2 is the spare if there is one, and the trace ends at time 200.
	training := Training{Nodes: 2, CheckpointInterval: 30, CheckpointTime: 2, DetectTime: 1, RestartTime: 4}
	tests := []struct {
		name   string
		spares int
		faults []Fault
		want   Outcome
		idle   float64 // time, summed over the spares
	}{
		{"no fault", 1, nil,
			Outcome{Productive: 188, Checkpointing: 12}, 200},
		{"spare takes over", 1, []Fault{{0, 40, 100}},
			Outcome{Interruptions: 1, Covered: 1, Productive: 177, Checkpointing: 10, Lost: 8, Restarting: 5}, 140},
		{"wait for the repair", 0, []Fault{{0, 40, 100}},
			Outcome{Interruptions: 1, Productive: 120, Checkpointing: 8, Lost: 8, Restarting: 5, Waiting: 59}, 0},
		{"overlapping faults of a node", 0, []Fault{{0, 40, 60}, {0, 50, 100}},
			Outcome{Interruptions: 1, Productive: 120, Checkpointing: 8, Lost: 8, Restarting: 5, Waiting: 59}, 0},
		{"spare has failed", 1, []Fault{{2, 10, 100}, {0, 40, 300}},
			Outcome{Interruptions: 1, Productive: 120, Checkpointing: 8, Lost: 8, Restarting: 5, Waiting: 59}, 10},
		{"fault during a checkpoint", 1, []Fault{{0, 31, 300}},
			Outcome{Interruptions: 1, Covered: 1, Productive: 154, Checkpointing: 10, Lost: 31, Restarting: 5}, 31},
		{"fault during a restart", 1, []Fault{{0, 40, 100}, {2, 42, 300}},
			Outcome{Interruptions: 2, Covered: 1, Productive: 120, Checkpointing: 8, Lost: 8, Restarting: 7, Waiting: 57}, 40},
		{"never repaired", 0, []Fault{{1, 40, 300}},
			Outcome{Interruptions: 1, Productive: 30, Checkpointing: 2, Lost: 8, Restarting: 1, Waiting: 159}, 0},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			trace := &Trace{Faults: append(tt.faults, Fault{Node: 9, Start: 200, End: 201})}
			var got Outcome
			run := newTrainingRun(training, []int{0, 1, 2}[:2+tt.spares], &got)
			for _, c := range trace.changes() {
				run.advance(c.at)
				run.apply(c)
			}
			run.keepWork()
			if idle := got.IdleSpares * float64(Day); math.Abs(idle-tt.idle) > 1e-6 {
				t.Errorf("spares were idle for %v, want %v", idle, tt.idle)
			}
			got.IdleSpares = 0
			if got != tt.want || got.Elapsed() != 200 {
				t.Errorf("got  %+v\nwant %+v", got, tt.want)
			}
		})
	}
}

// With enough spares and independent faults, the replay must agree with the first-order estimate of
// Kokolis et al. (arXiv 2410.21680): ETTR = (1 - N r (u + c/2)) / (1 + w/c).
func TestTrain_MatchesAnalyticEstimate(t *testing.T) {
	const (
		clusterNodes = 1100
		faultsPerDay = 0.004 // of one node
	)
	random := rand.New(rand.NewPCG(1, 2))
	trace := &Trace{}
	for now := job.Time(0); now < 2000*Day; {
		now += job.Time(random.ExpFloat64() / (clusterNodes * faultsPerDay) * float64(Day))
		trace.Faults = append(trace.Faults, Fault{Node: random.IntN(clusterNodes), Start: now, End: now + Day})
	}
	for _, training := range []Training{
		{Nodes: 256, CheckpointInterval: 60 * minute, CheckpointTime: 5 * minute, DetectTime: minute, RestartTime: 9 * minute},
		{Nodes: 1024, CheckpointInterval: 20 * minute, CheckpointTime: minute, RestartTime: 5 * minute},
	} {
		rate := float64(training.Nodes) * faultsPerDay / float64(Day)
		interval := float64(training.CheckpointInterval)
		restart := float64(training.DetectTime + training.RestartTime)
		want := (1 - rate*(restart+interval/2)) / (1 + float64(training.CheckpointTime)/interval)
		got := trace.Train(training, clusterNodes, 40, 2)
		if math.Abs(got.ETTR()-want) > 0.003 || got.Covered != got.Interruptions {
			t.Errorf("%+v: got ETTR %.4f from %+v, want %.4f and a spare for every fault", training, got.ETTR(), got, want)
		}
	}
}
