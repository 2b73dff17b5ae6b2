package jobs

import (
	"strings"
	"testing"

	"muster/api"
)

func TestControl_RejectsLongVerbOnce(t *testing.T) {
	c := newCore(t)
	id, _ := c.Submit(t, 1000, nil)
	req := &api.ControlRequest{Verb: strings.Repeat("x", 1<<20), Jobs: []string{id.String(), id.String()}}
	if err := c.Call(t, 1000, api.MethodControlJob, req, &api.ChangeReply{}); err == nil || len(err.Error()) > 200 {
		t.Errorf("got %.300v, want one short error", err)
	}
}
