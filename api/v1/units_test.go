package v1

import (
	"encoding/json"
	"math"
	"testing"
	"time"
)

func TestTime_HasOneForm(t *testing.T) {
	for want, value := range map[string]time.Time{
		`"2027-01-31T11:00:00.000Z"`: time.Date(2027, 1, 31, 12, 0, 0, 0, time.FixedZone("", 3600)),
		`"1970-01-01T00:00:01.250Z"`: time.UnixMilli(1250),
		`"9999-12-31T23:59:59.999Z"`: time.UnixMilli(math.MaxInt64),
		`"0000-01-01T00:00:00.000Z"`: time.UnixMilli(math.MinInt64),
	} {
		got, err := json.Marshal(Time{value})
		if err != nil || string(got) != want || json.Unmarshal(got, new(Time)) != nil {
			t.Errorf("got %s and %v, want %s", got, err, want)
		}
	}
}

func TestSeconds_Duration(t *testing.T) {
	for seconds, want := range map[Seconds]time.Duration{1.001: 1001 * time.Millisecond, 1e300: math.MaxInt64, -1e300: math.MinInt64} {
		if got := seconds.Duration(); got != want {
			t.Errorf("%g seconds are %s, want %s", seconds, got, want)
		}
	}
}
