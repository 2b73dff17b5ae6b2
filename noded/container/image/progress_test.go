package image

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
)

// pull returns the messages of a transfer of 1 MiB per second.
func pull(d Display, duration time.Duration, err error) []string {
	var messages []string
	m := newMeter(pulling, "x", Options{Display: d, Notify: func(line string) { messages = append(messages, line) }})
	start := time.Now()
	m.start(duration.Milliseconds()<<20/1000, func() int64 { return time.Since(start).Milliseconds() << 20 / 1000 })
	m.announce()
	time.Sleep(duration)
	m.stop(err)
	return messages
}

func TestMeter_Log(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		want := []string{
			"pulling image x",
			"pulling image x: 5.0 MiB of 20.0 MiB (25%), 1.0 MiB/s, 15s left",
			"pulling image x: 15.0 MiB of 20.0 MiB (75%), 1.0 MiB/s, 5s left",
			"pulled image x: 20.0 MiB in 20s (1.0 MiB/s)",
		}
		if got := pull(Display{}, 20*time.Second, nil); !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
		if got := pull(Display{}, 20*time.Second, errors.New("failed")); !slices.Equal(got, want[:3]) {
			t.Errorf("after an error: got %q, want no summary", got)
		}
	})
}

func TestMeter_NodesTakeTurns(t *testing.T) {
	for _, terminal := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			const nodes, duration = 200, 20 * time.Second
			counts := make(chan int)
			for i := range nodes {
				go func() { counts <- len(pull(Display{terminal, nodes, i, fmt.Sprint("n", i)}, duration, nil)) }()
			}
			total := 0
			for range nodes {
				total += <-counts
			}
			alone := len(pull(Display{Terminal: terminal}, duration, nil))
			if total < alone || total > maxLoggingNodes*alone {
				t.Errorf("terminal = %t: %d nodes print %d messages, and one node %d", terminal, nodes, total, alone)
			}
		})
	}
}

func TestLayerCounts_IgnoreRetries(t *testing.T) {
	var counts layerCounts
	for _, attempt := range [][2]string{{"a", "123"}, {"a", "12345"}, {"a", "1"}, {"b", "12"}} {
		_, err := io.ReadAll(counts.count(v1.Hash{Hex: attempt[0]}, io.NopCloser(strings.NewReader(attempt[1]))))
		must(t, err)
	}
	if got := counts.sum(); got != 7 {
		t.Errorf("counted %d bytes, want 7", got)
	}
}
