package steps

import (
	"testing"

	"muster/api"
)

// A step is registered, and can be sampled, before its tasks exist.
func TestSample_StepBeingPrepared(t *testing.T) {
	st := &step{job: &Job{}, nodeGrant: &api.GrantNode{Tasks: []uint32{0, 1}}, tasks: []*task{{}}}
	st.sample()
	if usage := st.usage(); usage != nil {
		t.Errorf("usage = %v, want none", usage)
	}
}
