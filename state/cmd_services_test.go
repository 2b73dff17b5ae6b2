package state

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"muster/job"
)

func newServiceCmd(name string, script byte) *ChangeService {
	n := newJob()
	n.Request.Batch.Script = job.Hash{script}
	n.Request.Batch.ScriptSize = 1 << 20
	return &ChangeService{UID: 1000, Name: name, Create: true, Template: &Template{Owner: n.Owner, Request: n.Request}, Scale: &Scale{Min: 1, Max: 2, Target: 1}}
}

func addReplicaCmd(v *Service) *AddReplica {
	return &AddReplica{Service: v.ID, Version: v.Version, Revision: v.Current.Revision, Job: &NewJob{Owner: v.Current.Owner, Request: v.Current.Request}}
}

// serviceCmd returns a command about services for TestRandomCommands.
func (g *generator) serviceCmd() Command {
	snap := g.h.m.Snapshot()
	c := newServiceCmd("a", byte(1+g.pick("script", 3)))
	v := snap.ServiceByName(c.UID, c.Name)
	if v == nil {
		return c
	}
	switch g.pick("service command", 8) {
	case 0:
		return &ChangeService{UID: c.UID, Name: c.Name, Delete: true}
	case 1:
		c.Create = false
		return c
	case 2, 3:
		return &UpdateReplicas{Service: v.ID, Version: v.Version, Retire: []Retirement{{Job: g.anyJob(), IsFailure: true}},
			Cancel: []job.ID{g.anyJob()}, Release: v.Replicas, Surplus: []job.ID{g.anyJob()}}
	case 4:
		for j := range snap.AllocatedJobs() {
			return &AttemptReport{Job: j.ID, Attempt: j.Attempt.Number, Node: j.Alloc.Nodes[0].Name, Listener: &job.Listener{IsReady: true}}
		}
	}
	return addReplicaCmd(v)
}

func TestService_KeepsItsBlobsUntilDeleted(t *testing.T) {
	h := newHarness(t)
	h.must(newServiceCmd("a", 7))
	h.checkRoundTrip()
	if got := h.m.Snapshot().BlobRefs(job.Hash{7}); got != 1 || h.m.work.quotas.usage(1000).blobs != 1<<20 {
		t.Errorf("%d references, and quota usage %+v", got, h.m.work.quotas.usage(1000))
	}
	h.must(&ChangeService{UID: 1000, Name: "a", Delete: true})
	if got := h.m.Snapshot().BlobRefs(job.Hash{7}); got != 0 || len(h.m.work.quotas.users) != 0 {
		t.Errorf("%d references, and quota usage %+v", got, h.m.work.quotas.users)
	}
}

func TestService_LimitPerUser(t *testing.T) {
	h := newHarness(t)
	for i := range maxUserServices {
		h.must(newServiceCmd(fmt.Sprint("s", i), 1))
	}
	h.mustFail(TooLarge, newServiceCmd("more", 1))
}

func TestReplica_Lifecycle(t *testing.T) {
	h := newHarness(t)
	h.must(newServiceCmd("a", 1))
	add := addReplicaCmd(h.m.Snapshot().Service(1))
	id := h.must(add).Jobs[0]
	h.mustFail(Conflict, add)
	if got := h.m.Snapshot().WhyNoReplica(h.m.Snapshot().Service(1)); !strings.Contains(got, "pending") {
		t.Errorf("WhyNoReplica returned %q", got)
	}
	h.start(id, "n1")
	h.must(&AttemptReport{Job: id, Node: "n1", Listener: &job.Listener{IsReady: true, Secret: "s"}})
	if got := h.m.Snapshot().WhyNoReplica(h.m.Snapshot().Service(1)); got != "" {
		t.Errorf("WhyNoReplica returned %q", got)
	}
	h.must(&ChangeService{UID: 1000, Name: "a", Delete: true})
	h.exit(id, 0)
	h.do(&Requeue{Targets: []Target{{Job: id}}})
	if j := h.job(id); j.State != job.Cancelled || j.Listener.Secret != "" {
		t.Errorf("the replica of a deleted service is %s, with listener %+v", j.State, j.Listener)
	}
}

func TestService_GrantsEndWithTheirOrigin(t *testing.T) {
	h := newHarness(t)
	origin := job.Origin{{Role: "login", Name: "l1", Issued: 1}}
	c := newServiceCmd("a", 1)
	c.Template.Owner.Origin = origin
	c.Sharing = &Sharing{Users: []string{"bob"}, Origin: origin}
	c.AddKey = &ServiceKey{Name: "k", Expires: math.MaxInt64, Origin: origin}
	h.must(c)
	v := h.m.Snapshot().Service(1)
	if snap := h.m.Snapshot(); !slices.Equal(slices.Collect(snap.SharedUsers(v)), []string{"bob"}) || len(snap.ValidKeys(v)) != 1 {
		t.Error("wrong access before the revocation")
	}
	h.must(&ChangeTrust{Revoke: &Revocation{Role: "login", Name: "l1", Through: h.now}})
	if snap := h.m.Snapshot(); len(slices.Collect(snap.SharedUsers(v))) != 0 || len(snap.ValidKeys(v)) != 0 {
		t.Error("wrong access after the revocation")
	}
	h.mustFail(Invalid, addReplicaCmd(v))
}

func TestService_KeysAreUniqueAndBounded(t *testing.T) {
	h := newHarness(t)
	h.must(newServiceCmd("web", 1))
	add := func(i int) *ChangeService {
		return &ChangeService{UID: 1000, Name: "web", AddKey: &ServiceKey{Name: fmt.Sprint("k", i), Hash: SecretHash{1, byte(i)}, Expires: h.now + eightHours}}
	}
	for i := range maxServiceKeys {
		h.must(add(i))
	}
	h.mustFail(Invalid, add(maxServiceKeys))
	h.must(&ChangeService{UID: 1000, Name: "web", RevokeKey: "k1"})
	h.mustFail(Invalid, add(2))
	h.must(add(1))
}

func TestService_RejectsInvalidScaleAndForeignTemplate(t *testing.T) {
	h := newHarness(t)
	for _, scale := range []Scale{{3, 2, 1}, {1, MaxReplicas + 1, 1}} {
		c := newServiceCmd("web", 1)
		c.Scale = &scale
		h.mustFail(Invalid, c)
	}
	c := newServiceCmd("web", 1)
	c.Template.Owner.UID++
	h.mustFail(Invalid, c)
}

func TestService_IsIdleUnlessStopped(t *testing.T) {
	h := newHarness(t)
	c := newServiceCmd("web", 1)
	c.Scale = &Scale{Min: 0, Max: 2, Target: 1}
	h.must(c)
	if v := h.m.Snapshot().Service(1); !v.IsIdle() || !strings.Contains(h.m.Snapshot().WhyNoReplica(v), "idle") {
		t.Errorf("a new service wants %d replicas: %s", v.Desired, h.m.Snapshot().WhyNoReplica(v))
	}
	h.must(&ChangeService{UID: 1000, Name: "web", Scale: &Scale{Target: 1}})
	h.must(&UpdateReplicas{Service: 1, Version: h.m.Snapshot().Service(1).Version, Desired: new(uint32(1))})
	if v := h.m.Snapshot().Service(1); v.IsIdle() || v.Desired != 0 {
		t.Errorf("a stopped service wants %d replicas, and IsIdle is %t", v.Desired, v.IsIdle())
	}
}

func TestAddReplica_KeepsARefusalUntilOneIsAdded(t *testing.T) {
	h := newHarness(t)
	h.must(newServiceCmd("web", 1))
	add := addReplicaCmd(slices.Collect(h.m.Snapshot().Services())[0])
	for _, c := range []*AddReplica{{Service: add.Service, Version: add.Version, Revision: add.Revision, Refusal: "over the limit"}, add} {
		h.must(c)
		wantEqual(t, "refusal", h.m.Snapshot().Service(c.Service).Current.Status.Refusal, c.Refusal)
	}
}
