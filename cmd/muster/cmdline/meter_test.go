package cmdline

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestMeter_LogsOnlyLongTasks(t *testing.T) {
	for seconds, want := range map[int]string{
		29: "",
		70: "muster: restoring: 30 B of 100 B (30%), 1 B/s, 1m10s left\nmuster: restoring: 65 B of 100 B (65%), 1 B/s, 35s left\n",
	} {
		synctest.Test(t, func(t *testing.T) {
			var log strings.Builder
			m := NewMeter(&log, "restoring", 100)
			for range seconds {
				time.Sleep(time.Second)
				m.Write([]byte{0})
			}
			m.Clear()
			if log.String() != want {
				t.Errorf("after %d s: got %q, want %q", seconds, &log, want)
			}
		})
	}
}
