package steps

import (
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
