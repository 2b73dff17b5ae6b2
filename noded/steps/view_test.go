package steps

import (
	"strings"
	"testing"

	"muster/api"
	"muster/internal/wire"
)

// TestLateViewersHearEarlierExits: sattach takes a missing exit for a lost connection.
func TestLateViewersHearEarlierExits(t *testing.T) {
	var v viewers
	v.show(&api.StepEvent{Exit: &api.TaskExit{Task: 3}})
	events := v.join()
	v.end()
	var e api.StepEvent
	if err := wire.Decode(<-events, &e); err != nil || e.Exit == nil || e.Exit.Task != 3 {
		t.Errorf("got %+v, %v; want the exit of task 3", e, err)
	}
}

// TestLateViewersSeeTheLastLines: whole ones, and no more than a node keeps.
func TestLateViewersSeeTheLastLines(t *testing.T) {
	var v viewers
	for _, text := range []string{"first\n", strings.Repeat("a line\n", recentBytes), "z"} {
		v.show(&api.StepEvent{Output: &api.Output{Data: []byte(text)}})
	}
	v.end()
	got := ""
	for coded := range v.join() {
		var e api.StepEvent
		if err := wire.Decode(coded, &e); err != nil {
			t.Fatal(err)
		}
		got += string(e.Output.Data)
	}
	if want := strings.Repeat("a line\n", recentBytes/7) + "z"; got != want {
		t.Errorf("got %d bytes that begin with %.20q, want %d", len(got), got, len(want))
	}
}
