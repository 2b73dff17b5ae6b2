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
	"muster/test/framework/handlertest"
)

// configTemplate is a cluster.toml with a placeholder for the time zone.
const configTemplate = "time_zone = %q\n[[node]]\nnames = \"n1\"\ncpus = 1\nmemory = 100\n[[partition]]\nname = \"main\"\n"

// The test steps hourly through nine days that include a daylight saving change. Jobs in the
// reservation start at 08:00 on its days, and a job longer than the gap between occurrences never
// starts.
func TestRecurringReservation_JobsStartInEachOccurrence(t *testing.T) {
	zone, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		t.Skip("no time zone database: ", err)
	}
	for _, friday := range []time.Time{time.Date(2037, 3, 27, 8, 0, 0, 0, zone), time.Date(2037, 10, 23, 8, 0, 0, 0, zone)} {
		for flag, days := range map[string][]int{"DAILY": {0, 1, 2, 3, 4, 5, 6, 7, 8}, "WEEKLY": {0, 7}, "WEEKDAY": {0, 3, 4, 5, 6, 7}} {
			c := handlertest.NewFromConfig(t, fmt.Sprintf(configTemplate, zone), admit.Methods(), reservations.Methods())
			c.Time = job.NewTime(friday.Add(-time.Hour))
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
				if now := friday.Add(hour * time.Hour); jobStartsAt(t, c, job.NewTime(now)) {
					got = append(got, now.String())
				}
			}
			if !slices.Equal(got, want) {
				t.Errorf("%s: jobs started at\n%q, want\n%q", flag, got, want)
			}
		}
	}
}

// jobStartsAt finishes the running jobs at now and reports whether another one starts. A
// scheduling cycle may run before or after the reservation is advanced, so it runs one of each.
func jobStartsAt(t *testing.T, c *handlertest.Core, now job.Time) (started bool) {
	c.Time = now
	for _, j := range slices.Collect(c.Snapshot().AllocatedJobs()) {
		c.MustApply(t, &state.AttemptReport{Job: j.ID, Attempt: j.Attempt.Number, Node: "n1", Ended: true, Released: true, At: now})
	}
	v := &reservationUpdater{log: slog.New(slog.DiscardHandler)}
	for range 2 {
		plan := sched.Schedule(feed.New().Update(c.Snapshot()), c.Time, sched.Budget{})
		started = started || len(plan.Starts) > 0
		for _, diagnosis := range plan.Diagnoses {
			if reason := diagnosis.Reasons[0]; reason.Reason == job.ReasonReservationDeleted {
				t.Fatalf("job %d lost its reservation: %s", diagnosis.Job, reason.Detail)
			}
		}
		for _, cmd := range append(feed.Commands(plan, c.Snapshot()), v.commands(c.Snapshot(), c.Time)...) {
			c.MustApply(t, cmd)
		}
	}
	return started
}

func TestRecurringReservation_SkippedHourShiftsOnce(t *testing.T) {
	for name, want := range map[string][]string{
		"Europe/Berlin":    {"2037-03-28 02:30:00", "2037-03-29 03:30:00", "2037-03-30 02:30:00"},
		"America/New_York": {"2037-03-07 02:30:00", "2037-03-08 03:30:00", "2037-03-09 02:30:00"},
		"America/Havana":   {"2037-03-07 00:30:00", "2037-03-08 01:30:00", "2037-03-09 00:30:00"},
	} {
		zone, err := time.LoadLocation(name)
		if err != nil {
			t.Skip("no time zone database: ", err)
		}
		first, err := time.ParseInLocation(time.DateTime, want[0], zone)
		if err != nil {
			t.Fatal(err)
		}
		c := handlertest.NewFromConfig(t, fmt.Sprintf(configTemplate, name), reservations.Methods())
		if _, err := c.Reserve(t, "create", "r", "Nodes=n1", "Users=-root", "Duration=60", "Flags=DAILY", fmt.Sprint("StartTime=", first.Unix())); err != nil {
			t.Fatal(err)
		}
		for _, start := range want {
			r := c.Snapshot().Reservation("r")
			if got := r.Start.Std().In(zone).Format(time.DateTime); got != start {
				t.Errorf("%s: reservation starts at %s, want %s", name, got, start)
			}
			jobStartsAt(t, c, r.End)
		}
	}
}
