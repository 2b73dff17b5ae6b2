package timezone

import (
	"testing"
	"time"
	_ "time/tzdata"
)

func TestLoadOrUTC(t *testing.T) {
	for name, want := range map[string]string{"Europe/Berlin": "Europe/Berlin", "": "UTC", "Nowhere/City": "UTC"} {
		if got := LoadOrUTC(name).String(); got != want {
			t.Errorf("LoadOrUTC(%q) = %s, want %s", name, got, want)
		}
	}
}

func TestDate_DelaysSkippedTime(t *testing.T) {
	for want, got := range map[string]time.Time{
		"2027-03-14T01:30:00-05:00": Date(2027, 3, 14, 1, 30, 0, 0, LoadOrUTC("America/New_York")),
		"2027-03-14T03:30:00-04:00": Date(2027, 3, 14, 2, 30, 0, 0, LoadOrUTC("America/New_York")),
		"2027-03-28T03:30:00+02:00": Date(2027, 3, 28, 2, 30, 0, 0, LoadOrUTC("Europe/Berlin")),
		"2024-09-08T01:00:00-03:00": Date(2024, 9, 8, 0, 0, 0, 0, LoadOrUTC("America/Santiago")),
	} {
		if got.Format(time.RFC3339) != want {
			t.Errorf("got %v, want %s", got, want)
		}
	}
}
