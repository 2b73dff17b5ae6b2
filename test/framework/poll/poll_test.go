package poll

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

func TestHappens(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		if !Happens(time.Minute, func() bool { return time.Since(start) > time.Second }) {
			t.Error("missed an event after one second")
		}
		if waited := time.Since(start); waited > time.Second+maxInterval {
			t.Errorf("noticed the event after %v", waited)
		}
		if Happens(time.Minute, func() bool { return false }) {
			t.Error("reported an event that never happened")
		}
	})
}

func TestSucceeds_ReturnsLastError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tries := 0
		err := Succeeds(time.Second, func() error {
			tries++
			return fmt.Errorf("try %d", tries)
		})
		if err == nil || err.Error() != fmt.Sprintf("try %d", tries) {
			t.Errorf("got %v after %d tries", err, tries)
		}
	})
}
