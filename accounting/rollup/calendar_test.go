package rollup

import (
	"testing"
	"time"

	"pgregory.net/rapid"
)

func zone(t testing.TB, name string) *time.Location {
	t.Helper()
	z, err := time.LoadLocation(name)
	if err != nil {
		t.Fatal(err)
	}
	return z
}

// zones covers every oddity: half-hour offsets, half-hour shifts (Lord Howe), shifts at midnight
// (Havana, Beirut, Santiago), a skipped day (Apia) and no shifts (UTC).
func zones() []string {
	return []string{"UTC", "Europe/Berlin", "America/New_York", "Asia/Kolkata", "Asia/Kathmandu", "Australia/Lord_Howe",
		"America/Havana", "Asia/Beirut", "America/Santiago", "America/Sao_Paulo", "Pacific/Apia", "Africa/Casablanca"}
}

// Every instant lies in [Start, Next), consecutive periods are adjacent, and finer periods never
// cross the boundaries of coarser ones.
func TestCalendar_PeriodsAreContiguous(t *testing.T) {
	for _, name := range zones() {
		c := Calendar{zone(t, name)}
		t.Run(name, rapid.MakeCheck(func(t *rapid.T) {
			at := rapid.Int64Range(946684800, 2208988800).Draw(t, "at") // 2000 to 2039
			if rapid.Bool().Draw(t, "near a change") {
				if _, to := time.Unix(at, 0).In(c.Zone).ZoneBounds(); !to.IsZero() {
					at = to.Unix() + rapid.Int64Range(-90000, 90000).Draw(t, "by")
				}
			}
			for _, g := range Grains() {
				start := c.Start(g, at)
				next := c.Next(g, start)
				if start > at || next <= at {
					t.Fatalf("grain %d: %s is not in %s to %s", g, show(c, at), show(c, start), show(c, next))
				}
				if c.Start(g, start) != start || c.Start(g, next) != next || c.Start(g, next-1) != start {
					t.Fatalf("grain %d: %s to %s: adjacent periods overlap or leave a gap", g, show(c, start), show(c, next))
				}
				if g > Month {
					longer := c.Start(g-1, at)
					if start < longer || next > c.Next(g-1, longer) {
						t.Fatalf("grain %d: %s to %s crosses the boundary of a coarser period", g, show(c, start), show(c, next))
					}
				}
			}
		}))
	}
}

func show(c Calendar, t int64) string { return time.Unix(t, 0).In(c.Zone).Format(time.RFC3339) }

// The days lie far enough in the past for all versions of the time zone database to agree on them.
func TestCalendar_DSTDayLength(t *testing.T) {
	for _, c := range []struct {
		zone, day string
		hours     int64
	}{
		{"Europe/Berlin", "2021-03-28", 23}, {"Europe/Berlin", "2021-10-31", 25}, {"Europe/Berlin", "2021-11-01", 24},
		{"America/New_York", "2021-03-14", 23}, {"America/New_York", "2021-11-07", 25}, {"UTC", "2021-03-28", 24},
		{"America/Havana", "2021-03-14", 23}, {"America/Havana", "2021-11-07", 25},
	} {
		cal := Calendar{zone(t, c.zone)}
		noon, err := time.ParseInLocation("2006-01-02 15", c.day+" 12", cal.Zone)
		if err != nil {
			t.Fatal(err)
		}
		start := cal.Start(Day, noon.Unix())
		if got := cal.Next(Day, start) - start; got != c.hours*3600 {
			t.Errorf("%s in %s has %d s, want %d h", c.day, c.zone, got, c.hours)
		}
		n := int64(0)
		for h := start; h < cal.Next(Day, start); h = cal.Next(Hour, h) {
			n++
		}
		if n != c.hours {
			t.Errorf("%s in %s has %d hours, want %d", c.day, c.zone, n, c.hours)
		}
	}
}
