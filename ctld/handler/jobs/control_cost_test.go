package jobs

import (
	"slices"
	"strings"
	"testing"

	"muster/api"
	"muster/ctld/service"
	"muster/internal/taskset"
	"muster/state"
	"muster/test/framework/handlertest"
)

func TestControl_RejectsLongVerbOnce(t *testing.T) {
	c := newCore(t)
	id, _ := c.Submit(t, 1000, nil)
	req := &api.ControlRequest{Verb: strings.Repeat("x", 1<<20), Jobs: []string{id.String(), id.String()}}
	if err := c.Call(t, 1000, api.MethodControlJob, req, &api.ChangeReply{}); err == nil || len(err.Error()) > 200 {
		t.Errorf("got %.300v, want one short error", err)
	}
}

// Each mention of an array commits a command, whose cost grows with the array's task set.
func TestControl_RepeatedIrregularArrayIsRejected(t *testing.T) {
	c := handlertest.New(t, Methods())
	submit := &state.Submit{Jobs: []state.NewJob{{Tasks: taskset.Stride(0, 1_000_000, 3)}}}
	c.MustApply(t, submit)
	req := &api.ControlRequest{Verb: "suspend", Jobs: slices.Repeat([]string{"1"}, 2000)}
	if err := c.Call(t, 0, api.MethodControlJob, req, &api.ChangeReply{}); err == nil || err.Error() != service.ErrTooMuchWork.Error() {
		t.Errorf("got %v, want %v", err, service.ErrTooMuchWork)
	}
}
