package query

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"muster/api"
	"muster/state"
)

// Operators can filter the audit log by user, job, node and time. Other users are denied.
func TestAuditList(t *testing.T) {
	c := newCore(t)
	id := c.submit(t, nil)
	applyAs := func(uid uint32, user, commandLine string, cmd state.Command) {
		t.Helper()
		c.index++
		c.now += 1000
		e := state.NewEnvelope(cmd, state.Actor{UID: uid, User: user, Host: "login"}, state.RequestID{})
		e.AuditText = commandLine
		if _, err := c.m.Apply(c.index, &state.Entry{Now: c.now, Commands: []state.Envelope{e}}); err != nil {
			t.Fatal(err)
		}
	}
	weight := uint32(9)
	priority := uint32(3)
	begin := c.now
	applyAs(0, "root", "weight", &state.UpdateNodes{Names: []string{"n1", "n2"}, Weight: &weight})
	applyAs(1001, "oper", "priority", &state.Update{Target: state.Target{Job: id}, Priority: &priority, ByOperator: true})
	list := func(q api.AuditQuery) string {
		t.Helper()
		var reply api.AuditList
		if err := c.call(t, 0, api.MethodAudit, &q, &reply); err != nil {
			t.Fatal(err)
		}
		var out []string
		for _, a := range reply.Records {
			out = append(out, fmt.Sprintf("%s@%s %s %s %s", a.User, a.Host, a.Request, a.Parts[0].Objects, a.Parts[0].Changes[0].After))
		}
		return strings.Join(out, "; ")
	}
	first := "root@login weight n[1-2] 9"
	second := fmt.Sprintf("oper@login priority %d 3", id)
	for _, c := range []struct {
		q    api.AuditQuery
		want string
	}{
		{api.AuditQuery{}, first + "; " + second},
		{api.AuditQuery{User: "oper"}, second},
		{api.AuditQuery{User: "1001"}, second},
		{api.AuditQuery{User: "1002"}, ""},
		{api.AuditQuery{Node: "n2"}, first},
		{api.AuditQuery{Node: "n3"}, ""},
		{api.AuditQuery{Job: fmt.Sprint(id)}, second},
		{api.AuditQuery{Job: fmt.Sprint(id + 1)}, ""},
		{api.AuditQuery{From: begin + 1500}, second},
		{api.AuditQuery{To: begin + 1500}, first},
	} {
		if got := list(c.q); got != c.want {
			t.Errorf("%+v: got %q, want %q", c.q, got, c.want)
		}
	}
	var denied *api.Error
	if err := c.call(t, 1000, api.MethodAudit, &api.AuditQuery{}, &api.AuditList{}); !errors.As(err, &denied) || denied.Kind != api.ErrDenied {
		t.Errorf("unprivileged user: got %v, want ErrDenied", err)
	}
}
