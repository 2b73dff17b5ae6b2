package restore

import (
	"testing"

	"muster/state"
)

func TestSummarize_OmitsTheAddressOfADestination(t *testing.T) {
	command := &state.ChangeDestination{UID: 7, Set: &state.Destination{Address: "https://example.org/topsecret"}}
	if got := summarize(new(state.NewEnvelope(command, state.Actor{}, state.RequestID{}))); got != "UID=7 set=true test=false" {
		t.Errorf("got %q", got)
	}
}
