package faults

import (
	"fmt"
	"strings"
	"testing"
)

// lemonTrace returns a trace in which one node fails every other day for 20 days.
func lemonTrace(t *testing.T) *Trace {
	text := "start_day,end_day,node,class\n"
	for day := 1; day < 20; day += 2 {
		text += fmt.Sprintf("%d.5,%d.75,lemon,GPU\n", day, day)
	}
	trace, err := Parse([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return trace
}

func TestInterruptions(t *testing.T) {
	trace := lemonTrace(t)
	if got := trace.Interruptions(Setup{Nodes: 10, JobNodes: 10, Period: Day}, true, 1); got != 10 {
		t.Errorf("a job on all nodes has %d interruptions, want all 10", got)
	}
	setup := Setup{Nodes: 10, JobNodes: 9, Period: Day}
	for seed := range uint64(5) {
		if got := trace.Interruptions(setup, true, seed); got > 1 {
			t.Errorf("seed %d: %d interruptions with the score, want only the node's first fault", seed, got)
		}
		if got := trace.Interruptions(setup, false, seed); got < 5 {
			t.Errorf("seed %d: %d interruptions without the score, want most of the 10", seed, got)
		}
	}
}

func TestForecast(t *testing.T) {
	// Days 1 to 12 are rated. The lemon fails after each of them, and has a score from day 2 on.
	want := Forecast{BaseRate: 0.1, Precision: 1, Recall: 11.0 / 12}
	if got := lemonTrace(t).Forecast(10); got != want {
		t.Errorf("Forecast = %+v, want %+v", got, want)
	}
}

func TestParse_Errors(t *testing.T) {
	const header = "node,start_day,end_day\n"
	for text, want := range map[string]string{
		"":                        "want a header",
		"a,b\n":                   "line 1",
		header:                    "no faults",
		header + "n1,2,1\n":       "line 2",
		header + "n1,1,2\nn,1\n":  "line 3",
		header + "n1,NaN,1e300\n": "line 2",
	} {
		if _, err := Parse([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Parse(%q) = %v, want an error with %q", text, err, want)
		}
	}
}

// FuzzParse checks that an accepted trace has faults.
func FuzzParse(f *testing.F) {
	f.Add([]byte("node,start_day,end_day\nn1,1,2.5\n"))
	f.Fuzz(func(t *testing.T, data []byte) {
		if trace, err := Parse(data); err == nil {
			trace.End()
		}
	})
}
