package job

import (
	"math/rand/v2"
	"reflect"
	"testing"
)

// nodeProfile returns the profile of a node that keeps two CPUs busy for some time.
func nodeProfile(start, length Time) (p *Profile) {
	const samples = 100
	for i := range Time(samples) {
		seconds := uint64(length / samples / 1000)
		p = p.Plus(NewProfile(start+i*length/samples, ProfilePoint{Seconds: seconds, CPUHundredths: 200 * seconds, MemoryMB: 500_000 * seconds}))
	}
	return p
}

func TestProfile_SumIsSmallAndIndependentOfOrder(t *testing.T) {
	const start, day = Time(1_800_000_000_000), Time(86_400_000)
	r := rand.New(rand.NewPCG(1, 2))
	nodes := make([]*Profile, 200)
	for i := range nodes { // replacements start late, and failed nodes end early
		nodes[i] = nodeProfile(start+Time(r.Int64N(int64(day))), 200_000+Time(r.Int64N(int64(30*day))))
		if !nodes[i].IsValid() {
			t.Fatalf("the profile of node %d is invalid", i)
		}
	}
	var forward, backward *Profile
	for i := range nodes {
		forward = forward.Plus(nodes[i])
		backward = nodes[len(nodes)-1-i].Plus(backward)
	}
	if !reflect.DeepEqual(forward, backward) {
		t.Error("the sum depends on the order")
	}
	points := forward.Points()
	if len(points) < MaxProfilePoints/2 || len(forward.Data) > 2000 {
		t.Errorf("got %d points in %d bytes", len(points), len(forward.Data))
	}
	for i, p := range points {
		if at := forward.Middle(i); p.CPUHundredths != 200*p.Seconds || at < start-day || at > start+33*day {
			t.Errorf("point %d at %d: %+v", i, at, p)
		}
	}
}

func TestProfile_RejectsImplausibleValues(t *testing.T) {
	valid := NewProfile(1_800_000_000_000, ProfilePoint{Seconds: 5})
	for name, p := range map[string]*Profile{
		"empty":     {},
		"truncated": {Data: valid.Data[1:]},
		"too long":  {Data: make([]byte, 9*(MaxProfilePoints+1))},
		"far ahead": {Scale: 20, First: valid.First, Data: valid.Data},
		"huge":      NewProfile(0, ProfilePoint{ReadKB: 1 << 60}),
	} {
		if p.IsValid() {
			t.Errorf("%s: valid", name)
		}
	}
}
