package pace

import (
	"math/rand/v2"
	"slices"
	"testing"

	"muster/api"
	"muster/job"
)

var thresholds = Thresholds{Percent: 15, Windows: 3}

func slowNodes(c *Comparison, count int) []int {
	var slow []int
	for i := range count {
		if c.Verdict(job.NodeID(i), thresholds).IsSlow {
			slow = append(slow, i)
		}
	}
	return slow
}

func TestComparison_Clocks(t *testing.T) {
	repeat := func(clocks ...uint32) [][]uint32 { return slices.Repeat([][]uint32{clocks}, 3) }
	slow := []uint32{1980, 1980, 990}
	tests := []struct {
		name    string
		models  string // one letter for each node
		windows [][]uint32
		want    []int
	}{
		{"one of three", "aaa", repeat(1980, 1965, 990), []int{2}},
		{"two of five", "aaaaa", repeat(1200, 1980, 1950, 1965, 990), []int{0, 4}},
		{"too few nodes", "aa", repeat(1980, 990), nil},
		{"small difference", "aaa", repeat(1980, 1980, 1750), nil},
		{"all nodes differ", "aaaaa", repeat(1980, 1800, 1600, 1400, 1200), nil},
		{"half of the nodes", "aaaa", repeat(1980, 1980, 990, 990), nil},
		{"fast node", "aaa", repeat(990, 990, 1980), nil},
		{"idle node", "aaaa", repeat(1980, 1980, 1980, 0), nil},
		{"other model", "aaab", repeat(1980, 1980, 1980, 1410), nil},
		{"two models", "aaaabbb", repeat(1980, 1980, 1980, 1980, 1410, 1410, 700), []int{6}},
		{"too short", "aaa", [][]uint32{slow, slow}, nil},
		{"interrupted", "aaa", [][]uint32{slow, slow, {1980, 1980, 1980}, slow, slow}, nil},
		{"pause of the job", "aaa", [][]uint32{slow, slow, {0, 0, 0}, slow}, []int{2}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			var c Comparison
			for _, clocks := range tt.windows {
				for i, clock := range clocks {
					c.Add(job.NodeID(i), api.Pace{GPUModel: tt.models[i : i+1], ClockMHz: clock})
				}
				c.CloseWindow(thresholds)
			}
			if got := slowNodes(&c, len(tt.models)); !slices.Equal(got, tt.want) {
				t.Errorf("got the stragglers %v, want %v", got, tt.want)
			}
		})
	}
}

func TestComparison_IgnoresMostlyIdleGPUs(t *testing.T) {
	var c Comparison
	for range thresholds.Windows {
		for _, clock := range []uint32{345, 0, 0} {
			c.Add(0, api.Pace{ClockMHz: clock})
			c.Add(1, api.Pace{ClockMHz: 1980})
			c.Add(2, api.Pace{ClockMHz: 1980})
		}
		c.CloseWindow(thresholds)
	}
	if got := slowNodes(&c, 3); got != nil {
		t.Errorf("got the stragglers %v, want none", got)
	}
}

func TestComparison_StepTimes(t *testing.T) {
	var c Comparison
	var totals [3]api.Pace
	run := func(windows int, milliseconds ...uint64) Verdict {
		for range windows {
			for i, ms := range milliseconds {
				totals[i].Steps += 10
				totals[i].StepMicroseconds += 10 * ms * 1000
				c.Add(job.NodeID(i), totals[i])
			}
			c.CloseWindow(thresholds)
		}
		return c.Verdict(2, thresholds)
	}
	if got := run(100, 200, 200, 200); !got.IsNormal {
		t.Errorf("at equal speeds: got %+v", got)
	}
	want := Verdict{IsSlow: true, Evidence: "reported step time 300ms against a median of 200ms"}
	if got := run(3, 200, 200, 300); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	totals[2] = api.Pace{}
	if got := run(1, 200, 200, 300); got != want {
		t.Errorf("after a restart of the node's daemon: got %+v, want %+v", got, want)
	}
	if got := run(2, 200, 200, 200); got != (Verdict{}) {
		t.Errorf("after two normal windows: got %+v, want no verdict", got)
	}
	if got := run(1, 200, 200, 200); !got.IsNormal {
		t.Errorf("after three normal windows: got %+v", got)
	}
}

func TestComparison_Noise(t *testing.T) {
	// Each node has a fixed offset of up to 5%, and each sample a deviation of 10%. Node 0 is 30% slower.
	const nodes = 64
	random := rand.New(rand.NewPCG(1, 2))
	var clocks [nodes]float64
	for i := range clocks {
		clocks[i] = 1700 * (0.95 + 0.1*random.Float64())
	}
	clocks[0] = 1700 * 0.7
	var c Comparison
	found := map[int]bool{}
	for range 500 {
		for range 10 {
			for i, clock := range clocks {
				c.Add(job.NodeID(i), api.Pace{ClockMHz: uint32(clock * (1 + 0.1*random.NormFloat64()))})
			}
		}
		c.CloseWindow(thresholds)
		for _, i := range slowNodes(&c, nodes) {
			found[i] = true
		}
	}
	if len(found) != 1 || !found[0] {
		t.Errorf("got the stragglers %v, want only node 0", found)
	}
}
