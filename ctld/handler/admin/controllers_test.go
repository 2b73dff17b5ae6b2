package admin

import (
	"strings"
	"testing"

	"muster/api"
	"muster/test/framework/handlertest"
)

// Invalid or unauthorized membership changes are rejected before they reach the core.
func TestChangeControllers_RejectsInvalid(t *testing.T) {
	c := handlertest.New(t, Methods())
	for _, tt := range []struct {
		uid  uint32
		req  api.ControllersRequest
		want string
	}{
		{1000, api.ControllersRequest{Verb: api.VerbDelete, Name: "c1"}, "Invalid user"},
		{0, api.ControllersRequest{Verb: "crown", Name: "c1"}, "crown"},
		{0, api.ControllersRequest{Verb: api.VerbDemote}, "name"},
		{0, api.ControllersRequest{Verb: "add", Name: "c4", Address: "c4:6817"}, "muster join"},
	} {
		err := c.Call(t, tt.uid, api.MethodControllers, &tt.req, &api.ConfigureReply{})
		if err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%+v by %d: error %v, want one with %q", tt.req, tt.uid, err, tt.want)
		}
	}
}
