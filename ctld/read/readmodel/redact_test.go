package readmodel

import (
	"testing"

	"muster/api"
	"muster/ctld/service"
	"muster/job"
	"muster/partition"
	"muster/state"
	"muster/test/framework/handlertest"
)

func TestRedactDetail(t *testing.T) {
	c := handlertest.New(t)
	cluster := *c.Snapshot().Cluster()
	cluster.Policy.Permissions.PrivateData = []string{"jobs", "reservations"}
	c.MustApply(t, &state.Configure{Cluster: cluster})
	for _, uid := range []uint32{1000, 1001} {
		c.MustApply(t, &state.Submit{Jobs: []state.NewJob{{Owner: job.Owner{UID: uid}, Request: job.Request{Partitions: []string{"debug"}}}}})
	}
	c.MustApply(t, &state.SetReservation{Create: true, Value: partition.Reservation{Name: "secret", Users: []string{"alice"}, Start: c.Now(), End: c.Now() + 60_000}})
	bob := &service.Request{Caller: api.Caller{Authority: api.AuthorityLogin, UID: 1001, User: "bob"}}
	got := Redact(c.Snapshot(), bob, "job 1, job 1_7, job 2 and reservation secret are in the way")
	if want := "another job, another job, job 2 and a reservation are in the way"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
