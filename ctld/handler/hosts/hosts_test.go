package hosts

import (
	"context"
	"errors"
	"strings"
	"testing"

	"muster/api"
)

// A node cannot forge another host's report, flood the response or send escape sequences.
func TestCollect_SanitizesReports(t *testing.T) {
	check := func(_ context.Context, name string, _ *api.HostCheck) (*api.HostReport, error) {
		if name == "down" {
			return nil, errors.New("not connected")
		}
		report := &api.HostReport{Name: "c1", IsController: true, Users: make([]api.HostUser, 5), Problems: make([]api.HostProblem, 1000)}
		report.Problems[0].Text = "\x1b[2J" + strings.Repeat("x", 10_000)
		report.Expiries = []api.Expiry{{Host: "c1"}}
		return report, nil
	}
	reports := collect(t.Context(), []string{"n1", "down"}, check, &api.HostCheck{Users: []string{"alice"}}, false)
	got := reports[0]
	if got.Name != "n1" || got.IsController || got.Users != nil || got.Expiries != nil || len(got.Problems) != maxProblems {
		t.Errorf("got host %s (controller: %t) with %d users and %d problems", got.Name, got.IsController, len(got.Users), len(got.Problems))
	}
	if text := got.Problems[0].Text; len(text) > maxText || strings.Contains(text, "\x1b") {
		t.Errorf("got text %q", text)
	}
	if reports[1].Error == "" {
		t.Error("the unreachable node has no error")
	}
}

func TestAcquireUserSlot_WaitsForRelease(t *testing.T) {
	c := &checker{userSlots: make(chan struct{}, 1)}
	release, err := c.acquireUserSlot(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := c.acquireUserSlot(canceled); !errors.Is(err, context.Canceled) {
		t.Errorf("with no free slot: got error %v, want %v", err, context.Canceled)
	}
	release()
	if _, err := c.acquireUserSlot(t.Context()); err != nil {
		t.Errorf("after the release: %v", err)
	}
}
