package admit

import (
	"strings"
	"testing"

	"muster/api"
	"muster/ctld/service"
	"muster/state"
)

// One short update must not give thousands of dependencies to each of many jobs.
func TestUpdate_ExcessIsBoundedPerRequest(t *testing.T) {
	c := newCore(t)
	array, _ := c.Submit(t, 1000, func(j *api.SubmitJob) { j.Array = "0-999" })
	id, _ := c.Submit(t, 1000, nil)
	call := &updateCall{core: c, r: &service.Request{}, excess: state.MaxExcessBytes}
	call.fields = []api.Pair{{Name: "Dependency", Value: "afterok:" + array.String() + "_[0-999]"}}
	_, err := call.updateTarget(t.Context(), id.String(), 0)
	if err == nil || !strings.Contains(err.Error(), "128 MiB") || len(c.Snapshot().Job(id).Deps) > 0 {
		t.Errorf("got %v and %d dependencies, want an error that names the limit", err, len(c.Snapshot().Job(id).Deps))
	}
}
