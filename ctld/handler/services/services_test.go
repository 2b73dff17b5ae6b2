package services

import (
	"context"
	"strings"
	"testing"

	"muster/api"
	"muster/ctld/flowcontrol"
	"muster/ctld/handler/accounts"
	"muster/ctld/handler/admit"
	"muster/ctld/service"
	"muster/internal/diskspace"
	"muster/job"
	"muster/state"
	"muster/test/framework/handlertest"
)

const alice, bob = 1000, 1001

// core also returns the script and environment of handlertest.MinimalSubmit.
type core struct{ *handlertest.Core }

func (c core) Blob(_ context.Context, h job.Hash) ([]byte, error) {
	if h == c.Snapshot().Service(1).Current.Request.Batch.Script {
		return handlertest.MinimalSubmit().Script, nil
	}
	return handlertest.MinimalSubmit().Environment, nil
}

func newCore(t *testing.T) core {
	c := core{handlertest.New(t, Methods(), admit.Methods(), accounts.Methods())}
	c.EnforceAccounts(t)
	if err := c.change(t, alice, api.ServiceRequest{Name: "llm", Create: true, Submit: handlertest.MinimalSubmit()}); err != nil {
		t.Fatal(err)
	}
	return c
}

func (c core) change(t *testing.T, uid uint32, req api.ServiceRequest) error {
	return c.Call(t, uid, api.MethodChangeService, &req, &api.ServiceReply{})
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got error %v, want %q", err, text)
	}
}

func TestCreate_RefusesBadInput(t *testing.T) {
	c := newCore(t)
	if _, err := c.Sacctmgr(t, 0, "modify user alice set maxwall=5"); err != nil {
		t.Fatal(err)
	}
	for want, edit := range map[string]func(*api.ServiceRequest, *api.SubmitJob){
		"already exists":       func(r *api.ServiceRequest, _ *api.SubmitJob) { r.Name = "llm" },
		"invalid service name": func(r *api.ServiceRequest, _ *api.SubmitJob) { r.Name = "12" },
		"readiness path":       func(r *api.ServiceRequest, _ *api.SubmitJob) { r.ReadyPath = new("health") },
		"number of replicas":   func(r *api.ServiceRequest, _ *api.SubmitJob) { r.Replicas = &api.ReplicaRange{Min: 1, Max: 1000} },
		"from 0":               func(r *api.ServiceRequest, _ *api.SubmitJob) { r.Replicas = &api.ReplicaRange{Max: 2} },
		"does not exist":       func(r *api.ServiceRequest, _ *api.SubmitJob) { r.Accounts = &api.NameList{Names: []string{"none"}} },
		"heterogeneous":        func(r *api.ServiceRequest, j *api.SubmitJob) { r.Submit.Jobs = append(r.Submit.Jobs, *j) },
		"--array":              func(_ *api.ServiceRequest, j *api.SubmitJob) { j.Array = "1-2" },
		"account":              func(_ *api.ServiceRequest, j *api.SubmitJob) { j.Request.Account = "bio" },
		"could never start":    func(_ *api.ServiceRequest, j *api.SubmitJob) { j.Request.Timing.Limit = 60 },
	} {
		req := api.ServiceRequest{Name: "other", Create: true, Submit: handlertest.MinimalSubmit()}
		edit(&req, &req.Submit.Jobs[0])
		wantError(t, c.change(t, alice, req), want)
	}
}

func TestReplica_PassesAdmissionAgain(t *testing.T) {
	c := newCore(t)
	template := &c.Snapshot().Service(1).Current
	if n, _, err := admit.Replica(t.Context(), c, &service.Request{Caller: admit.SubmitterOf(template)}, template); err != nil || n.Account != "phys" {
		t.Fatalf("got %+v, %v", n, err)
	}
	revoked := new(*template)
	revoked.Owner.Origin = job.Origin{{Role: "login", Name: "l1", Issued: 1}}
	c.MustApply(t, &state.ChangeTrust{Revoke: &state.Revocation{Role: "login", Name: "l1", Through: c.Time}})
	_, _, err := admit.Replica(t.Context(), c, &service.Request{Caller: admit.SubmitterOf(revoked)}, revoked)
	wantError(t, err, "revoked")
	if _, err := c.Sacctmgr(t, 0, "delete user alice"); err != nil {
		t.Fatal(err)
	}
	_, _, err = admit.Replica(t.Context(), c, &service.Request{Caller: admit.SubmitterOf(template)}, template)
	wantError(t, err, "account")
}

func TestReplica_IsRefusedWhenTheDiskIsLow(t *testing.T) {
	c := newCore(t)
	template := &c.Snapshot().Service(1).Current
	full := flowcontrol.NewStorage(func() (diskspace.Space, error) { return diskspace.Space{Total: 1 << 30}, nil })
	_, _, err := admit.Replica(t.Context(), c, &service.Request{Caller: admit.SubmitterOf(template), Storage: full}, template)
	wantError(t, err, "low on disk space")
}

func TestOtherUsers(t *testing.T) {
	c := newCore(t)
	remove := api.ServiceRequest{Name: "llm", User: "alice", Delete: true}
	wantError(t, c.change(t, bob, remove), "only alice")
	wantError(t, c.change(t, 0, api.ServiceRequest{Name: "llm", User: "alice", Submit: handlertest.MinimalSubmit()}), "only alice")

	cluster := *c.Snapshot().Cluster()
	cluster.Policy.Permissions.PrivateData = []string{"jobs"}
	c.MustApply(t, &state.Configure{Cluster: cluster})
	wantError(t, c.change(t, bob, remove), "no service")
	for want, shared := range [][]string{nil, {"root"}} { // bob's account is below root
		if err := c.change(t, alice, api.ServiceRequest{Name: "llm", Accounts: &api.NameList{Names: shared}}); err != nil {
			t.Fatal(err)
		}
		var list api.ServiceList
		err := c.Call(t, bob, api.MethodServices, &api.ServiceQuery{}, &list)
		if err != nil || len(list.Services) != want || want == 1 && list.Services[0].Accounts != nil {
			t.Errorf("shared with %q: bob sees %+v, %v", shared, list, err)
		}
	}
	if err := c.change(t, 0, remove); err != nil || !strings.Contains(c.AuditLog(), "muster service delete llm") {
		t.Errorf("root's deletion: %v, with audit log %s", err, c.AuditLog())
	}
}

func TestExpose(t *testing.T) {
	c := newCore(t)
	req := handlertest.MinimalSubmit()
	req.Jobs[0].Request.Endpoint = &job.Endpoint{Service: 1, Revision: 1}
	var reply api.SubmitReply
	if err := c.Call(t, alice, api.MethodSubmit, req, &reply); err != nil || !strings.Contains(strings.Join(reply.Messages, " "), "muster port-forward") {
		t.Fatalf("without a gateway: got %+v, %v", reply, err)
	}
	cluster := *c.Snapshot().Cluster()
	cluster.Gateway.URL = "https://*.example.org"
	c.MustApply(t, &state.Configure{Cluster: cluster})
	if err := c.Call(t, alice, api.MethodSubmit, req, &reply); err != nil || !strings.Contains(strings.Join(reply.Messages, " "), "https://2-1000.example.org") {
		t.Fatalf("got %+v, %v", reply, err)
	}
	if c.Snapshot().Job(1).Request.IsReplica() {
		t.Error("a user has forged a replica")
	}
	req.Jobs = append(req.Jobs, req.Jobs[0])
	wantError(t, c.Call(t, alice, api.MethodSubmit, req, &reply), "heterogeneous")
}

func TestScale_FromZeroNeedsFinalizedUpgrade(t *testing.T) {
	c := newCore(t)
	req := api.ServiceRequest{Name: "llm", Replicas: &api.ReplicaRange{Max: 2}}
	wantError(t, c.change(t, alice, req), "muster upgrade finalize")
	c.MustApply(t, &state.RaiseVersion{To: 2})
	if err := c.change(t, alice, req); err != nil {
		t.Error(err)
	}
}
