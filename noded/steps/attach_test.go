package steps

import (
	"strings"
	"testing"

	"muster/api"
	"muster/internal/wire"
)

// Earlier exits must be replayed, because sattach treats a missing exit as a lost connection.
func TestViewers_ReplayExits(t *testing.T) {
	var v viewers
	v.broadcast(&api.StepEvent{Exit: &api.TaskExit{Task: 3}})
	events := v.join().events
	v.end()
	var e api.StepEvent
	if err := wire.Decode(<-events, &e); err != nil || e.Exit == nil || e.Exit.Task != 3 {
		t.Errorf("got %+v, %v; want the exit of task 3", e, err)
	}
}

// A late viewer gets whole lines, up to the replay limit.
func TestViewers_ReplayRecentLines(t *testing.T) {
	var v viewers
	for _, text := range []string{"first\n", strings.Repeat("a line\n", maxRecentBytes), "z"} {
		v.broadcast(&api.StepEvent{Output: &api.Output{Data: []byte(text)}})
	}
	v.end()
	acked := ""
	for encoded := range v.join().events {
		var e api.StepEvent
		if err := wire.Decode(encoded, &e); err != nil {
			t.Fatal(err)
		}
		acked += string(e.Output.Data)
	}
	if want := strings.Repeat("a line\n", maxRecentBytes/7) + "z"; acked != want {
		t.Errorf("got %d bytes that begin with %.20q, want %d", len(acked), acked, len(want))
	}
}

func TestViewers_LagIsBoundedInBytes(t *testing.T) {
	var v viewers
	stalled := v.join()
	chunk := make([]byte, maxChunkBytes)
	for range viewerBytes/maxChunkBytes + 1 {
		v.broadcast(&api.StepEvent{Output: &api.Output{Data: chunk}})
	}
	if len(v.list) > 0 {
		t.Fatal("the viewer is still connected")
	}
	held := 0
	for encoded := range stalled.events {
		held += len(encoded)
	}
	if held > viewerBytes || held < viewerBytes-2*maxChunkBytes {
		t.Errorf("the viewer held %d bytes, want almost %d", held, viewerBytes)
	}
}
