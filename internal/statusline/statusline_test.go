package statusline

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// writes is a writer that passes on each write.
type writes chan string

func (w writes) Write(b []byte) (int, error) {
	w <- string(b)
	return len(b), nil
}

func (w writes) drain() string {
	synctest.Wait()
	var all strings.Builder
	for len(w) > 0 {
		all.WriteString(<-w)
	}
	return all.String()
}

func TestLine_AppearsLateAndLeavesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out := make(writes, 100)
		expect := func(after time.Duration, want string) {
			t.Helper()
			time.Sleep(after)
			if got := out.drain(); got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		}
		l := start(out, func() bool { return true }, time.Duration.String)
		expect(Delay-1, "")
		expect(1, beforeText+"2s"+afterText)
		show := l.Hide()
		expect(time.Second, erase)
		show()
		expect(redrawInterval, beforeText+"3.25s"+afterText)
		l.Stop()
		expect(time.Minute, erase)
	})
}

func TestLine_NeedsTerminal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out := make(writes, 100)
		l := Start(out, time.Duration.String)
		time.Sleep(10 * time.Second)
		l.Stop()
		if got := out.drain(); got != "" {
			t.Errorf("got %q, want nothing", got)
		}
	})
}
