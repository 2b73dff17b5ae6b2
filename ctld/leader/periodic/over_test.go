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
	"muster/test/handlertest"
)

// reserved is a cluster of one CPU with reservations of it, one after the other for ten minutes each.
func reserved(t *testing.T, flags string, names ...string) *handlertest.Core {
	c := handlertest.OfFile(t, fmt.Sprintf(zonedFile, "UTC"), admit.Methods(), reservations.Methods())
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

// pass lets minutes go by, and does what is due then.
func pass(t *testing.T, c *handlertest.Core, v *reserving, minutes job.Time) {
	c.Time += minutes * 60_000
	for _, cmd := range v.due(c.Snapshot(), c.Time) {
		c.Must(t, cmd)
	}
	for _, cmd := range feed.Commands(feed.New().Update(c.Snapshot()).Plan(c.Time, sched.Budget{}), c.Snapshot()) {
		c.Must(t, cmd)
	}
}

func quiet() *reserving { return &reserving{log: slog.New(slog.DiscardHandler)} }

func TestAJobWhoseReservationIsGoneRunsOnceItIsReleased(t *testing.T) {
	c := reserved(t, "", "r")
	id := submitTo(t, c, "r")
	pass(t, c, quiet(), 10)
	if j := c.Snapshot().Job(id); j.State != job.Pending || j.Priority != 0 || j.Reason != job.ReasonReservationDeleted || j.Detail != "Reservation r was deleted" {
		t.Fatalf("it is %v with priority %d: %v, %q", j.State, j.Priority, j.Reason, j.Detail)
	}
	c.Must(t, &state.Update{Target: state.Target{Job: id}, Held: new(job.NotHeld)})
	if j := c.Snapshot().Job(id); j.Reason != job.ReasonNone {
		t.Errorf("released, it waits for %v", j.Reason)
	}
	pass(t, c, quiet(), 1)
	if c.Snapshot().Job(id).State != job.Running {
		t.Error("released, it does not run")
	}
}

func TestWhoIsNotHeldWhenAReservationIsGone(t *testing.T) {
	for _, x := range []struct {
		flags string
		names []string
		asked string
		in    string
	}{{"NO_HOLD_JOBS_AFTER", []string{"r"}, "r", ""}, {"", []string{"r", "next"}, "r,next", "next"}} {
		c := reserved(t, x.flags, x.names...)
		id := submitTo(t, c, x.asked)
		pass(t, c, quiet(), 10)
		if j := c.Snapshot().Job(id); j.State != job.Running || j.Request.Reservation != x.in {
			t.Errorf("%+v: it is %v, and asks for %q", x, j.State, j.Request.Reservation)
		}
	}
}

func TestAJobEndsWithAReservationThatIsNoLongerFlexible(t *testing.T) {
	for flags, ends := range map[string]bool{"FLEX": false, "-FLEX": true} {
		c := reserved(t, "FLEX", "r")
		id := submitTo(t, c, "r")
		pass(t, c, quiet(), 1)
		v := *c.Snapshot().Reservation("r")
		if ends {
			v.Flags = nil
		}
		c.Must(t, &state.Reservation{Value: v})
		pass(t, c, quiet(), 10)
		if (c.Snapshot().Job(id).State == job.Timeout) != ends {
			t.Errorf("%s: the job is %v", flags, c.Snapshot().Job(id).State)
		}
	}
}

func TestARecurringReservationThatIsPurgedComesAgain(t *testing.T) {
	c := reserved(t, "DAILY,PURGE_COMP=2", "r")
	v := quiet()
	want := c.Snapshot().Reservation("r").Start + 24*3600_000
	pass(t, c, v, 0)
	pass(t, c, v, 2)
	if r := c.Snapshot().Reservation("r"); r == nil || r.Start != want {
		t.Errorf("it is %+v, want it to start at %d", r, want)
	}
}

func TestAReservationOfAllNodesGetsThoseThatAreAdded(t *testing.T) {
	for fields, want := range map[string]string{"Nodes=ALL": "n[1-2]", "Nodes=ALL PartitionName=main Flags=PART_NODES": "n[1-2]", "Nodes=n1": "n1"} {
		c := reserved(t, "")
		if _, err := c.Reserve(t, "create", "r", append(strings.Fields(fields), "Users=root", "Duration=10", handlertest.Tomorrow)...); err != nil {
			t.Fatal(err)
		}
		larger := handlertest.OfFile(t, strings.Replace(fmt.Sprintf(zonedFile, "UTC"), "n1", "n[1-2]", 1))
		c.Configure(t, *larger.Snapshot().Cluster())
		v := quiet()
		pass(t, c, v, 1)
		if c.Snapshot().Reservation("r").NodeList != want {
			t.Errorf("%s: it has %s, want %s", fields, c.Snapshot().Reservation("r").NodeList, want)
		}
		if again := v.due(c.Snapshot(), c.Time); len(again) > 0 {
			t.Errorf("%s: it is changed again: %+v", fields, again[0])
		}
	}
}
