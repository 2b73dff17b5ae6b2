package periodic

import (
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"time"

	"muster/api"
	"muster/ctld/handler/admit"
	"muster/ctld/handler/reservations"
	"muster/job"
	"muster/sched"
	"muster/sched/feed"
	"muster/state"
	"muster/test/handlertest"
)

// zonedFile takes the time zone.
const zonedFile = "time_zone = %q\n[[node]]\nnames = \"n1\"\ncpus = 1\nmemory = 100\n[[partition]]\nname = \"main\"\n"

// Admission, planner and state go through nine days and a change of daylight saving, hour by hour. Jobs of
// the reservation start at 8 on its days, and one that is longer than the time between never does.
func TestJobsFollowARecurringReservation(t *testing.T) {
	zone, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		t.Skip("this machine has no tzdata: ", err)
	}
	for _, friday := range []time.Time{time.Date(2037, 3, 27, 8, 0, 0, 0, zone), time.Date(2037, 10, 23, 8, 0, 0, 0, zone)} {
		for flag, days := range map[string][]int{"DAILY": {0, 1, 2, 3, 4, 5, 6, 7, 8}, "WEEKLY": {0, 7}, "WEEKDAY": {0, 3, 4, 5, 6, 7}} {
			c := handlertest.OfFile(t, fmt.Sprintf(zonedFile, zone), admit.Methods(), reservations.Methods())
			c.Time = job.TimeOf(friday.Add(-time.Hour))
			if _, err := c.Reserve(t, "create", "r", "Nodes=n1", "Users=-root", "Duration=60", "Flags="+flag, fmt.Sprint("StartTime=", friday.Unix())); err != nil {
				t.Fatal(err)
			}
			submit := func(in string, limit job.Minutes) {
				if _, err := c.Submit(t, 1000, func(j *api.SubmitJob) {
					j.Request.Reservation = in
					j.Request.Timing.Limit = limit
				}); err != nil {
					t.Fatal(err)
				}
			}
			submit("", 8*24*60)
			var got, want []string
			for _, day := range days {
				submit("r", 30)
				want = append(want, friday.AddDate(0, 0, day).String())
			}
			for hour := range time.Duration(9*24 - 2) {
				if now := friday.Add(hour * time.Hour); startsAt(t, c, job.TimeOf(now)) {
					got = append(got, now.String())
				}
			}
			if !slices.Equal(got, want) {
				t.Errorf("%s: jobs start at\n%q, want\n%q", flag, got, want)
			}
		}
	}
}

// startsAt ends the jobs that run and tells whether another starts. A plan may come before the
// reservation is moved on, so there is one before and one after.
func startsAt(t *testing.T, c *handlertest.Core, now job.Time) (started bool) {
	c.Time = now
	for _, j := range slices.Collect(c.Snapshot().Holding()) {
		c.Must(t, &state.Report{Job: j.ID, Attempt: j.Attempt, Node: "n1", Ended: true, Released: true, At: now})
	}
	v := &reserving{log: slog.New(slog.DiscardHandler)}
	for range 2 {
		plan := feed.New().Update(c.Snapshot()).Plan(c.Time, sched.Budget{})
		started = started || len(plan.Starts) > 0
		for _, verdict := range plan.Diagnoses {
			if why := verdict.Reasons[0]; why.Reason == job.ReasonReservationDeleted {
				t.Fatalf("job %d is told: %s", verdict.Job, why.Detail)
			}
		}
		for _, cmd := range append(feed.Commands(plan, c.Snapshot()), v.due(c.Snapshot(), c.Time)...) {
			c.Must(t, cmd)
		}
	}
	return started
}

func TestAReservationInTheSkippedHourIsLateOnce(t *testing.T) {
	for name, want := range map[string][]string{
		"Europe/Berlin":    {"2037-03-28 02:30:00", "2037-03-29 03:30:00", "2037-03-30 02:30:00"},
		"America/New_York": {"2037-03-07 02:30:00", "2037-03-08 03:30:00", "2037-03-09 02:30:00"},
		"America/Havana":   {"2037-03-07 00:30:00", "2037-03-08 01:30:00", "2037-03-09 00:30:00"},
	} {
		zone, err := time.LoadLocation(name)
		if err != nil {
			t.Skip("this machine has no tzdata: ", err)
		}
		first, err := time.ParseInLocation(time.DateTime, want[0], zone)
		if err != nil {
			t.Fatal(err)
		}
		c := handlertest.OfFile(t, fmt.Sprintf(zonedFile, name), reservations.Methods())
		if _, err := c.Reserve(t, "create", "r", "Nodes=n1", "Users=-root", "Duration=60", "Flags=DAILY", fmt.Sprint("StartTime=", first.Unix())); err != nil {
			t.Fatal(err)
		}
		for _, start := range want {
			r := c.Snapshot().Reservation("r")
			if got := r.Start.Std().In(zone).Format(time.DateTime); got != start {
				t.Errorf("%s: it begins at %s, want %s", name, got, start)
			}
			startsAt(t, c, r.End)
		}
	}
}
