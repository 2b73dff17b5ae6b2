package report

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"muster/health"
)

// node runs a Reporter against a leader that records the reports and applies each event once. Tests
// run in a synctest bubble, where sleeping costs no time.
type node struct {
	*Reporter
	t    *testing.T
	path string
	stop func()

	leaderMu sync.Mutex
	away     bool // reports are lost
	reports  []*health.Report
	events   []health.Event
}

func startNode(t *testing.T) *node {
	n := &node{t: t, path: filepath.Join(t.TempDir(), "health.json"), stop: func() {}}
	n.restart("boot-1")
	t.Cleanup(func() { n.stop() })
	return n
}

func (n *node) restart(bootID string) {
	n.stop()
	time.Sleep(time.Second)
	n.Reporter = Open(Config{Path: n.path, BootID: bootID, LeaderNow: time.Now, Log: slog.New(slog.DiscardHandler)})
	n.receive(n.Report())
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { n.Run(ctx, n.receive) })
	n.stop = func() {
		cancel()
		running.Wait()
	}
	synctest.Wait()
}

func (n *node) receive(r *health.Report) {
	n.leaderMu.Lock()
	defer n.leaderMu.Unlock()
	if n.away {
		return
	}
	if len(r.Active) > health.MaxFindings || len(r.Events) > health.MaxFindings {
		n.t.Errorf("report has %d findings and %d events", len(r.Active), len(r.Events))
	}
	n.reports = append(n.reports, r)
	for _, e := range r.Events {
		if len(n.events) == 0 || e.Seq > n.events[len(n.events)-1].Seq {
			n.events = append(n.events, e)
		}
	}
	n.Acknowledge(r.Seq)
}

func (n *node) setAway(away bool) {
	n.leaderMu.Lock()
	defer n.leaderMu.Unlock()
	n.away = away
}

func (n *node) lastReport() *health.Report {
	synctest.Wait()
	return n.reports[len(n.reports)-1]
}

func (n *node) lastEvent() health.Event {
	synctest.Wait()
	// A timer may deliver the next report without the test having done anything to cause it.
	n.leaderMu.Lock()
	defer n.leaderMu.Unlock()
	return n.events[len(n.events)-1]
}

// wantEvents checks the applied events, each written as "CODExCOUNT" or "reset".
func (n *node) wantEvents(want string) {
	n.t.Helper()
	synctest.Wait()
	var got []string
	for _, e := range n.events {
		if e.Reset {
			got = append(got, "reset")
		} else {
			got = append(got, fmt.Sprintf("%dx%d", e.Finding.ErrorCode, e.Count))
		}
	}
	if strings.Join(got, " ") != want {
		n.t.Errorf("events = %v, want %s", got, want)
	}
}

func (n *node) wantActive(want int) {
	n.t.Helper()
	if got := n.lastReport().Active; len(got) != want {
		n.t.Errorf("active = %v, want %d findings", got, want)
	}
}

func xid(code uint32) health.Finding {
	return health.Finding{Check: health.CheckXid, ErrorCode: code, Device: "gpu0", Severity: health.SeverityApplication}
}

func hot(evidence string) []health.Finding {
	return []health.Finding{{Check: health.CheckThermal, Device: "gpu0", Severity: health.SeverityDegraded, Evidence: evidence}}
}

func testNode(t *testing.T, test func(*testing.T, *node)) {
	synctest.Test(t, func(t *testing.T) { test(t, startNode(t)) })
}

func TestReporter_SendsOnlyChanges(t *testing.T) {
	testNode(t, func(t *testing.T, n *node) {
		for range 600 {
			n.Set("gpus", nil)
			time.Sleep(time.Second)
		}
		if n.lastReport(); len(n.reports) != 1 {
			t.Errorf("a healthy node sent %d reports, want only the hello", len(n.reports))
		}
		for i := range 600 {
			n.Set("gpus", hot(fmt.Sprint(i)))
			time.Sleep(time.Second)
		}
		n.wantActive(1)
		if len(n.reports) != 2 {
			t.Errorf("got %d reports, want the hello and one for the fault", len(n.reports))
		}
		n.Set("gpus", nil)
		time.Sleep(2 * time.Second)
		n.wantActive(0)
	})
}

func TestReporter_FlappingProbeStaysRaised(t *testing.T) {
	for _, period := range []time.Duration{100 * time.Millisecond, 2 * time.Second, 30 * time.Second} {
		testNode(t, func(t *testing.T, n *node) {
			for range 100 {
				n.Set("gpus", hot(""))
				time.Sleep(period)
				n.Set("gpus", nil)
				time.Sleep(period)
			}
			time.Sleep(time.Minute) // however often it has flapped
			n.wantActive(0)
			if len(n.reports) > 13 {
				t.Errorf("100 flaps of %s caused %d reports", period, len(n.reports))
			}
		})
	}
}

func TestReporter_EscalatesAtOnce(t *testing.T) {
	testNode(t, func(t *testing.T, n *node) {
		worse := hot("")
		worse[0].Severity = health.SeverityBroken
		for _, findings := range [][]health.Finding{hot(""), worse, hot("")} {
			n.Set("gpus", findings)
			synctest.Wait()
		}
		if got := n.lastReport().Active[0].Severity; got != health.SeverityBroken {
			t.Errorf("severity of the polled finding = %v, want broken", got)
		}
		fatal := xid(149)
		fatal.Severity = health.SeverityBroken
		n.Emit(xid(149))
		n.wantEvents("149x1")
		n.Emit(xid(149))
		n.Emit(fatal)
		n.wantEvents("149x1 149x2")
		if got := n.events[1].Finding.Severity; got != health.SeverityBroken {
			t.Errorf("severity of the event = %v, want broken", got)
		}
	})
}

func TestReporter_MergesStorm(t *testing.T) {
	testNode(t, func(t *testing.T, n *node) {
		n.Emit(xid(13))
		n.wantEvents("13x1")
		const storm = 3000
		for range storm {
			n.Emit(xid(13))
			time.Sleep(10 * time.Millisecond)
		}
		n.Emit(xid(31))
		if last := n.lastEvent(); last.Finding.ErrorCode != 31 {
			t.Errorf("a new finding waits behind the storm; the last event is %+v", last)
		}
		time.Sleep(maxRepeatDelay)
		synctest.Wait()
		var total uint32
		for _, e := range n.events {
			total += e.Count
		}
		if total != storm+2 || len(n.reports) > 6 {
			t.Errorf("%d reports count %d occurrences, want at most 6 for %d", len(n.reports), total, storm+2)
		}
	})
}

func TestReporter_LimitsRateOfDistinctEvents(t *testing.T) {
	testNode(t, func(t *testing.T, n *node) {
		for code := range uint32(500) {
			n.Emit(xid(code))
			time.Sleep(10 * time.Millisecond)
		}
		time.Sleep(10 * time.Second)
		if n.lastReport(); len(n.events) != 500 || len(n.reports) > reportBurst+16 {
			t.Errorf("got %d events in %d reports", len(n.events), len(n.reports))
		}
	})
}

func TestReporter_KeepsResetsInOrder(t *testing.T) {
	testNode(t, func(t *testing.T, n *node) {
		n.Emit(xid(48))
		n.wantEvents("48x1")
		n.Emit(xid(48))
		n.Add(Occurrence{Finding: health.Finding{Device: "gpu0"}, Reset: true})
		n.Add(Occurrence{Finding: health.Finding{Device: "gpu0"}, Reset: true})
		n.Emit(xid(48))
		n.wantEvents("48x1 48x1 reset 48x1")
	})
}

func TestReporter_TakeUnsentReleasesMergedEvents(t *testing.T) {
	testNode(t, func(t *testing.T, n *node) {
		n.Emit(xid(31))
		n.wantEvents("31x1")
		if r := n.TakeUnsent(); r != nil {
			t.Errorf("TakeUnsent = %+v, want nil", r)
		}
		n.Emit(xid(31))
		n.wantEvents("31x1")
		n.receive(n.TakeUnsent())
		n.wantEvents("31x1 31x1")
	})
}

func TestReporter_RepeatsUntilAcknowledged(t *testing.T) {
	testNode(t, func(t *testing.T, n *node) {
		n.setAway(true)
		for code := range uint32(100) {
			n.Emit(xid(code))
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := n.Flush(ctx); err == nil {
			t.Error("Flush returned without an acknowledgment")
		}
		n.setAway(false)
		if err := n.Flush(t.Context()); err != nil {
			t.Fatal(err)
		}
		if n.lastReport(); len(n.events) != 100 || len(n.Findings()) != 0 {
			t.Errorf("the leader has %d of 100 events, and the node still holds %d", len(n.events), len(n.Findings()))
		}
	})
}

func TestReporter_SurvivesRestart(t *testing.T) {
	testNode(t, func(t *testing.T, n *node) {
		first := n.lastReport()
		n.Emit(xid(13))
		n.wantEvents("13x1")
		n.setAway(true)
		n.Add(Occurrence{Finding: xid(79), Cursor: 7})
		n.Set("gpus", hot(""))
		n.SetBaseline("rate", Baseline{Value: 400})
		n.SetBaseline("downs", Baseline{Value: 2, PerBoot: true})
		n.stop()
		n.setAway(false)

		n.restart("boot-1")
		time.Sleep(time.Hour)
		n.wantEvents("13x1 79x1")
		n.wantActive(1)
		if r := n.lastReport(); r.Stream != first.Stream || r.Seq <= first.Seq || n.Cursor() != 7 || n.Start() != Restart {
			t.Errorf("report %+v follows %+v; cursor %d, start %d", r, first, n.Cursor(), n.Start())
		}

		n.restart("boot-2")
		n.wantEvents("13x1 79x1")
		n.wantActive(1)
		if names := n.BaselineNames(""); !slices.Equal(names, []string{"rate"}) || n.Cursor() != 0 || n.Start() != AfterReboot {
			t.Errorf("after a reboot: baselines %v, cursor %d, start %d", names, n.Cursor(), n.Start())
		}
		n.Set("gpus", nil)
		n.wantActive(0)
	})
}

func TestReporter_WorksWithoutItsFile(t *testing.T) {
	testNode(t, func(t *testing.T, n *node) {
		if err := os.Mkdir(n.path+".new", 0o700); err != nil { // makes every save fail
			t.Fatal(err)
		}
		n.Set("mounts", hot(""))
		n.wantActive(1)
		unsaved := n.lastReport()
		n.restart("boot-1")
		if r := n.lastReport(); r.Seq <= unsaved.Seq {
			t.Errorf("report %d would be obsolete after %d", r.Seq, unsaved.Seq)
		}

		if err := os.WriteFile(n.path, []byte("{garbage"), 0o600); err != nil {
			t.Fatal(err)
		}
		n.restart("boot-1")
		if r := n.lastReport(); r.Stream == unsaved.Stream || n.Start() != FirstStart {
			t.Errorf("a damaged file gave stream %q and start %d", r.Stream, n.Start())
		}
		if kept, err := os.ReadFile(n.path + ".unreadable"); string(kept) != "{garbage" {
			t.Errorf("the damaged file was not kept: %q, %v", kept, err)
		}
	})
}

func TestReporter_DropsIgnoredFindings(t *testing.T) {
	for name, change := range map[string]func(*health.CheckConfig){
		"check":  func(c *health.CheckConfig) { c.Disabled = []health.Check{health.CheckThermal, health.CheckXid} },
		"device": func(c *health.CheckConfig) { c.IgnoredDevices = []string{"gpu*"} },
	} {
		t.Run(name, func(t *testing.T) {
			testNode(t, func(t *testing.T, n *node) {
				n.Set("gpus", hot(""))
				n.wantActive(1)
				config := health.NodeConfig{Checks: health.DefaultCheckConfig()}
				change(&config.Checks)
				n.Configure(config)
				n.wantActive(0)
				n.restart("boot-1")
				n.Set("gpus", hot(""))
				n.Emit(xid(13))
				n.wantActive(0)
				n.wantEvents("")
			})
		})
	}
}

func TestSanitizeText(t *testing.T) {
	for _, tt := range []struct{ text, want string }{
		{"a\x1b[2Jb\nc", "a [2Jb c"},
		{"x" + strings.Repeat("é", health.MaxText), "x" + strings.Repeat("é", health.MaxText/2-1)},
	} {
		if got := sanitizeText(tt.text); got != tt.want {
			t.Errorf("sanitizeText(%q) = %q, want %q", tt.text, got, tt.want)
		}
	}
}
