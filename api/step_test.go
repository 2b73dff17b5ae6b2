package api

import (
	"testing"

	"muster/internal/wire"
)

// FuzzStepMessages fuzzes the messages that daemons running as root decode from srun and the MPI
// helpers.
func FuzzStepMessages(f *testing.F) {
	f.Add(wire.Encode(nil, &StepStart{Resume: &StepResume{ExitedTasks: []uint32{1}}}))
	f.Add(wire.Encode(nil, &StepEvent{Exit: &TaskExit{Task: 1}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		for _, m := range []wire.Message{new(StepStart), new(StepInput), new(AddressedInput), new(StepEvent), new(Fence), new(PMIxReady), new(AdoptRequest)} {
			if wire.DecodeUntrusted(b, m) == nil {
				wire.Encode(nil, m) // as the agent does
			}
		}
	})
}
