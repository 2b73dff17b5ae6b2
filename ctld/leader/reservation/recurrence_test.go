package reservation

import (
	"testing"
	"time"
	_ "time/tzdata"

	"muster/job"
	"muster/partition"
)

// In 2027, New York skips 02:00 to 03:00 on March 14 and repeats 01:00 to 02:00 on November 7.
func newYork(t *testing.T) *time.Location {
	t.Helper()
	zone, err := time.LoadLocation("America/New_York")
	if err != nil {
		t.Fatal(err)
	}
	return zone
}

const layout = "Mon 2006-01-02 15:04 -07"

func parse(t *testing.T, text string) job.Time {
	t.Helper()
	at, err := time.Parse(layout, text)
	if err != nil {
		t.Fatal(err)
	}
	return job.NewTime(at)
}

// recurring returns a reservation whose first occurrence lasts 30 minutes. flag may be "".
func recurring(flag string, start job.Time) partition.Reservation {
	periods := map[string]job.Time{partition.FlagHourly: hour, partition.FlagDaily: day, partition.FlagWeekly: week}
	return partition.Reservation{Start: start, End: start + hour/2, Flags: []string{flag}, Period: periods[flag]}
}

func TestAdvance(t *testing.T) {
	zone := newYork(t)
	for _, tt := range []struct {
		name, flag string
		starts     []string
	}{
		{"keeps the time of day", "DAILY", []string{"Sat 2027-11-06 09:00 -04", "Sun 2027-11-07 09:00 -05"}},
		{"returns to a skipped time", "DAILY", []string{"Sat 2027-03-13 02:30 -05", "Sun 2027-03-14 03:30 -04", "Mon 2027-03-15 02:30 -04"}},
		{"repeated hour", "HOURLY", []string{"Sun 2027-11-07 01:00 -04", "Sun 2027-11-07 01:00 -05", "Sun 2027-11-07 02:00 -05"}},
		{"new year", "WEEKLY", []string{"Tue 2027-12-28 09:00 -05", "Tue 2028-01-04 09:00 -05"}},
		{"local weekdays", "WEEKDAY", []string{"Thu 2027-01-07 23:00 -05", "Fri 2027-01-08 23:00 -05", "Mon 2027-01-11 23:00 -05"}},
		{"local weekends", "WEEKEND", []string{"Wed 2027-01-06 23:00 -05", "Sat 2027-01-09 23:00 -05", "Sun 2027-01-10 23:00 -05", "Sat 2027-01-16 23:00 -05"}},
	} {
		r := recurring(tt.flag, parse(t, tt.starts[0]))
		for _, want := range tt.starts[1:] {
			ok := Advance(&r, zone)
			if got := r.Start.Std().In(zone).Format(layout); !ok || got != want || r.End-r.Start != hour/2 {
				t.Errorf("%s: got %v and %s for %v, want %s for 30m", tt.name, ok, got, r.End.Sub(r.Start), want)
			}
		}
	}
	if once := recurring("", day); Advance(&once, zone) || once.Start != day {
		t.Errorf("a one-off reservation advanced to %v", once.Start)
	}
}

func TestAdvancePast_EqualsRepeatedAdvance(t *testing.T) {
	zone := newYork(t)
	for _, flag := range []string{"HOURLY", "DAILY", "WEEKLY", "WEEKDAY", "WEEKEND"} {
		first := recurring(flag, parse(t, "Sun 2027-02-07 02:30 -05"))
		want := first
		for at := first.Start; at < first.Start+400*day; at += 23*hour + hour/2 {
			for want.End <= at {
				Advance(&want, zone)
			}
			if got := first; !advancePast(&got, at, zone) || got.Start != want.Start || got.End != want.End {
				t.Fatalf("%s past %v: got %v, want %v", flag, at.Std(), got.Start.Std(), want.Start.Std())
			}
		}
	}
}

func TestFirstCoincidence(t *testing.T) {
	zone := newYork(t)
	const monday = "Mon 2027-01-04 09:00 -05"
	for _, tt := range []struct{ flagA, flagB, startB, want string }{
		{"", "", "Mon 2027-01-04 09:29 -05", "Mon 2027-01-04 09:29 -05"},
		{"", "", "Mon 2027-01-04 09:30 -05", ""},
		{"", "DAILY", "Tue 2027-01-05 09:00 -05", ""},
		{"DAILY", "", "Thu 2077-07-01 09:10 -04", "Thu 2077-07-01 09:10 -04"},
		{"DAILY", "", "Thu 2027-07-01 10:00 -04", ""}, // a multiple of 24 hours later
		{"DAILY", "DAILY", "Mon 2027-01-04 10:00 -05", ""},
		{"WEEKLY", "DAILY", "Tue 2027-01-05 08:45 -05", "Mon 2027-01-11 09:00 -05"},
		{"WEEKLY", "HOURLY", "Tue 2027-01-05 00:15 -05", "Mon 2027-01-11 09:15 -05"},
		{"WEEKDAY", "WEEKEND", "Sat 2027-01-09 09:00 -05", ""},
	} {
		a, b := recurring(tt.flagA, parse(t, monday)), recurring(tt.flagB, parse(t, tt.startB))
		var want job.Time
		if tt.want != "" {
			want = parse(t, tt.want)
		}
		if got, reversed := firstCoincidence(a, b, zone), firstCoincidence(b, a, zone); got != want || reversed != want {
			t.Errorf("%+v: got %v, and %v in reverse", tt, got.Std(), reversed.Std())
		}
	}
}
