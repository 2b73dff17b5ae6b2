package periodic

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"muster/api"
	"muster/ctld/handler/admit"
	"muster/ctld/handler/reservations"
	"muster/job"
	"muster/sched"
	"muster/sched/feed"
	"muster/state"
	"muster/test/framework/handlertest"
)

// newReservedCluster returns a one-CPU cluster with consecutive ten-minute reservations of the
// given names.
func newReservedCluster(t *testing.T, flags string, names ...string) *handlertest.Core {
	c := handlertest.NewFromConfig(t, fmt.Sprintf(configTemplate, "UTC"), admit.Methods(), reservations.Methods())
	for i, name := range names {
		start := fmt.Sprint("StartTime=", c.Time/1000+job.Time(i)*600)
		if _, err := c.Reserve(t, "create", name, "Nodes=n1", "Users=-root", "Duration=10", "Flags="+flags, start); err != nil {
			t.Fatal(err)
		}
	}
	return c
}

func submitTo(t *testing.T, c *handlertest.Core, names string) job.ID {
	id, err := c.Submit(t, 1000, func(j *api.SubmitJob) { j.Request.Reservation = names })
	if err != nil {
		t.Fatal(err)
	}
	return id
}

// advance moves the clock forward, applies the due reservation changes and runs a scheduling
// cycle.
func advance(t *testing.T, c *handlertest.Core, v *reservationUpdater, minutes job.Time) {
	c.Time += minutes * 60_000
	for _, cmd := range v.commands(c.Snapshot(), c.Time) {
		c.MustApply(t, cmd)
	}
	for _, cmd := range feed.Commands(sched.Schedule(feed.New().Update(c.Snapshot()), c.Time, sched.Budget{}), c.Snapshot()) {
		c.MustApply(t, cmd)
	}
}

func newTestUpdater() *reservationUpdater {
	return &reservationUpdater{log: slog.New(slog.DiscardHandler)}
}

func TestReservationExpiry_HoldsJobUntilReleased(t *testing.T) {
	c := newReservedCluster(t, "", "r")
	id := submitTo(t, c, "r")
	advance(t, c, newTestUpdater(), 10)
	if j := c.Snapshot().Job(id); j.State != job.Pending || j.Priority != 0 || j.Reason != job.ReasonReservationDeleted || j.Detail != "Reservation r was deleted" {
		t.Fatalf("got state %v, priority %d, reason %v, detail %q; want the job held", j.State, j.Priority, j.Reason, j.Detail)
	}
	c.MustApply(t, &state.Update{Target: state.Target{Job: id}, Hold: new(job.NotHeld)})
	if j := c.Snapshot().Job(id); j.Reason != job.ReasonNone {
		t.Errorf("reason after release = %v, want none", j.Reason)
	}
	advance(t, c, newTestUpdater(), 1)
	if c.Snapshot().Job(id).State != job.Running {
		t.Error("the released job is not running")
	}
}

func TestReservationExpiry_JobsThatAreNotHeld(t *testing.T) {
	for _, x := range []struct {
		flags string
		names []string
		asked string
		in    string
	}{{"NO_HOLD_JOBS_AFTER", []string{"r"}, "r", ""}, {"", []string{"r", "next"}, "r,next", "next"}} {
		c := newReservedCluster(t, x.flags, x.names...)
		id := submitTo(t, c, x.asked)
		advance(t, c, newTestUpdater(), 10)
		if j := c.Snapshot().Job(id); j.State != job.Running || j.Request.Reservation != x.in {
			t.Errorf("%+v: got state %v and reservation %q", x, j.State, j.Request.Reservation)
		}
	}
}

func TestReservationExpiry_EndsJobAfterFlexRemoved(t *testing.T) {
	for flags, ends := range map[string]bool{"FLEX": false, "-FLEX": true} {
		c := newReservedCluster(t, "FLEX", "r")
		id := submitTo(t, c, "r")
		advance(t, c, newTestUpdater(), 1)
		v := *c.Snapshot().Reservation("r")
		if ends {
			v.Flags = nil
		}
		c.MustApply(t, &state.SetReservation{Value: v})
		advance(t, c, newTestUpdater(), 10)
		if (c.Snapshot().Job(id).State == job.Timeout) != ends {
			t.Errorf("%s: unexpected job state %v", flags, c.Snapshot().Job(id).State)
		}
	}
}

func TestReservationExpiry_PurgedRecurringReturns(t *testing.T) {
	c := newReservedCluster(t, "DAILY,PURGE_COMP=2", "r")
	v := newTestUpdater()
	want := c.Snapshot().Reservation("r").Start + 24*3600_000
	advance(t, c, v, 0)
	advance(t, c, v, 2)
	if r := c.Snapshot().Reservation("r"); r == nil || r.Start != want {
		t.Errorf("got %+v, want a reservation that starts at %d", r, want)
	}
}

func TestReservationUpdater_AllNodesIncludesNewNodes(t *testing.T) {
	for fields, want := range map[string]string{"Nodes=ALL": "n[1-2]", "Nodes=ALL PartitionName=main Flags=PART_NODES": "n[1-2]", "Nodes=n1": "n1"} {
		c := newReservedCluster(t, "")
		if _, err := c.Reserve(t, "create", "r", append(strings.Fields(fields), "Users=root", "Duration=10", handlertest.Tomorrow)...); err != nil {
			t.Fatal(err)
		}
		larger := handlertest.NewFromConfig(t, strings.Replace(fmt.Sprintf(configTemplate, "UTC"), "n1", "n[1-2]", 1))
		c.Configure(t, *larger.Snapshot().Cluster())
		v := newTestUpdater()
		advance(t, c, v, 1)
		if c.Snapshot().Reservation("r").NodeList != want {
			t.Errorf("%s: got nodes %s, want %s", fields, c.Snapshot().Reservation("r").NodeList, want)
		}
		if again := v.commands(c.Snapshot(), c.Time); len(again) > 0 {
			t.Errorf("%s: unexpected second update %+v", fields, again[0])
		}
	}
}
