package retry

import (
	"context"
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"
)

func TestPolicy_GivesUp(t *testing.T) {
	for name, test := range map[string]struct {
		err         error
		least, most time.Duration
	}{
		"permanent":        {io.EOF, 0, 0},
		"doubtful":         {&TransientError{Err: io.EOF, Doubtful: true}, time.Second, 6 * time.Second},
		"transient":        {&TransientError{Err: io.EOF}, 9 * time.Minute, 10 * time.Minute},
		"long waits":       {&TransientError{Err: io.EOF, After: 6 * time.Minute}, 6 * time.Minute, 10 * time.Minute},
		"closed for hours": {&TransientError{Err: io.EOF, After: 6 * time.Hour}, 0, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			err := ForTransfers().Do(t.Context(), func() error { return test.err })
			if took := time.Since(start); !errors.Is(err, io.EOF) || took < test.least || took > test.most {
				t.Errorf("%s: %v after %s, want EOF after %s to %s", name, err, took, test.least, test.most)
			}
		})
	}
}

func TestPolicy_SpreadsCallersAfterTheServersWait(t *testing.T) {
	seconds := map[time.Duration]bool{}
	for range 100 {
		ctx, cancel := context.WithCancel(t.Context())
		p := ForTransfers()
		p.OnWait = func(_ error, wait time.Duration) {
			if wait < time.Minute {
				t.Errorf("waits only %s", wait)
			}
			seconds[wait/time.Second] = true
			cancel()
		}
		if err := p.Do(ctx, func() error { return &TransientError{Err: io.EOF, After: time.Minute} }); !errors.Is(err, context.Canceled) {
			t.Fatalf("got %v, want a cancellation", err)
		}
	}
	if len(seconds) < 8 {
		t.Errorf("the callers return within %d seconds", len(seconds))
	}
}
