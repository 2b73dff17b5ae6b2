package notify

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"muster/ctld/leader/task"
	"muster/event"
	"muster/health"
	"muster/job"
	"muster/state"
	"muster/test/framework/handlertest"
)

// fixture runs a Sender on the test's goroutine, with a clock that never waits.
type fixture struct {
	*handlertest.Core
	t         *testing.T
	stop      context.CancelFunc
	end       job.Time // of the current term
	proposals int
	reports   uint64
	log       bytes.Buffer
	pager     *pager
}

// newFixture returns a cluster whose webhook is f.pager.
func newFixture(t *testing.T, nodes int, moreKeys string) *fixture {
	f := &fixture{t: t}
	f.pager = &pager{f: f, open: map[string]map[string]string{}}
	server := httptest.NewServer(f.pager)
	t.Cleanup(server.Close)
	file := filepath.Join(t.TempDir(), "url")
	if err := os.WriteFile(file, []byte(server.URL+"/secret-token\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	text := fmt.Sprintf("[[node]]\nnames = 'n[1-%d]'\ncpus = 1\nmemory = 100\n[notify]\nwebhook_file = %q\n%s\n", nodes, file, moreKeys)
	f.Core = handlertest.NewFromConfig(t, text)
	return f
}

// Changed never fires, because nothing happens during a term.
func (f *fixture) Changed(*state.Snapshot) <-chan struct{} { return nil }

type instantClock struct{ f *fixture }

func (c instantClock) Now() time.Time { return c.f.Time.Std() }

func (c instantClock) After(d time.Duration) <-chan time.Time {
	c.f.pager.mu.Lock()
	defer c.f.pager.mu.Unlock()
	if c.f.Time = min(c.f.Time.Add(d), c.f.end); c.f.Time == c.f.end {
		c.f.stop()
	}
	return time.After(0)
}

// lead runs a new Sender, as a new leader does, for a term of the given length.
func (f *fixture) lead(receiver event.Receiver, term time.Duration) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	f.stop, f.end = cancel, f.Time.Add(term)
	env := &task.Env{Core: f, Clock: instantClock{f}, Log: slog.New(slog.NewTextHandler(&f.log, nil))}
	env.Commit = func(_ context.Context, cmds ...state.Command) ([]state.Result, error) {
		f.proposals++
		f.MustApply(f.t, cmds[0])
		return nil, nil
	}
	(&Sender{Env: env, Receiver: receiver}).Run(ctx)
}

// expect leads for a minute, and then compares the nodes of each open incident.
func (f *fixture) expect(want ...string) {
	f.t.Helper()
	f.lead(event.Webhook, time.Minute)
	if got := f.pager.incidents(); !slices.Equal(got, want) {
		f.t.Fatalf("the open incidents are %q, want %q\n%s", got, want, &f.log)
	}
}

// lose sets nodes down, or all of them if none is named.
func (f *fixture) lose(names ...string) {
	lost := &state.NodeUnresponsive{Down: true}
	for n := range f.Snapshot().Nodes() {
		if len(names) == 0 || slices.Contains(names, n.Name) {
			lost.Nodes = append(lost.Nodes, n.ID)
		}
	}
	f.MustApply(f.t, lost)
}

func (f *fixture) register(name string) {
	f.MustApply(f.t, &state.NodeRegister{Name: name, BootID: "b", Journal: "j"})
}

// reportLink reports a port of a node as down with the given severity, or as up if that is 0.
func (f *fixture) reportLink(node string, severity health.Severity) {
	f.reports++
	r := health.Report{Stream: "s", Seq: f.reports}
	if severity != 0 {
		r.Active = []health.Finding{{Check: health.CheckIBDown, Device: "mlx5_0/1", Severity: severity}}
	}
	f.MustApply(f.t, &state.HealthReport{Node: node, Report: r})
}

// pager is a receiver that gives the fields Alertmanager's meaning. It has one incident for each groupKey, closes it
// when the top-level status is resolved, and takes a message that is not truncated for the whole group.
type pager struct {
	f *fixture
	// answer, if set, may write an error in place of accepting a message.
	answer func(w http.ResponseWriter, m *message) (hasFailed bool)

	mu       sync.Mutex
	times    []job.Time // of all requests
	accepted []message
	open     map[string]map[string]string // by groupKey and fingerprint, the node
}

func (p *pager) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	p.mu.Lock()
	defer p.mu.Unlock()
	var m message
	if err := json.NewDecoder(r.Body).Decode(&m); err != nil || r.Method != http.MethodPost {
		p.f.t.Errorf("got a %s request with error %v", r.Method, err)
	}
	p.check(&m)
	p.times = append(p.times, p.f.Time)
	if p.answer != nil && p.answer(w, &m) {
		return
	}
	p.accepted = append(p.accepted, m)
	if m.TruncatedAlerts == 0 || p.open[m.GroupKey] == nil {
		p.open[m.GroupKey] = map[string]string{}
	}
	for _, a := range m.Alerts {
		if p.open[m.GroupKey][a.Fingerprint] = a.Labels["node"]; a.Status == resolved {
			delete(p.open[m.GroupKey], a.Fingerprint)
		}
	}
	if m.Status == resolved {
		delete(p.open, m.GroupKey)
	}
}

// check fails the test unless Alertmanager could have sent m.
func (p *pager) check(m *message) {
	seen := map[string]bool{}
	status := resolved
	for _, a := range m.Alerts {
		inGroup := maps.Clone(m.GroupLabels)
		inGroup.intersect(a.Labels)
		if seen[a.Fingerprint] || a.Fingerprint != a.Labels.fingerprint() || !maps.Equal(inGroup, m.GroupLabels) ||
			a.EndsAt.IsZero() != (a.Status == firing) || a.Status == resolved && a.EndsAt.Before(a.StartsAt) {
			p.f.t.Errorf("the group %s has an invalid or repeated alert: %+v", m.GroupKey, a)
		}
		if seen[a.Fingerprint] = true; a.Status == firing {
			status = firing
		}
	}
	if len(m.Alerts) == 0 || len(m.Alerts) > maxAlerts || m.Status != status {
		p.f.t.Errorf("the group %s is %s with %d alerts that are %s", m.GroupKey, m.Status, len(m.Alerts), status)
	}
}

func (p *pager) incidents() []string {
	var list []string
	for _, nodes := range p.open {
		list = append(list, strings.Join(slices.Sorted(maps.Values(nodes)), ","))
	}
	slices.Sort(list)
	return list
}

// failFor makes the webhook answer with status to the messages about a node, or to all if node is empty.
func (p *pager) failFor(node string, status int) {
	p.answer = func(w http.ResponseWriter, m *message) bool {
		if node != "" && m.CommonLabels["node"] != node {
			return false
		}
		w.Header().Set("Location", "/elsewhere")
		http.Error(w, "Cannot POST /secret-token: unknown team", status)
		return true
	}
}

func TestSender_ResolvesOnlyWhatIsOver(t *testing.T) {
	f := newFixture(t, 4, "")
	f.expect()
	if f.proposals != 0 || len(f.pager.times) != 0 {
		t.Fatalf("a healthy cluster caused %d proposals and %d requests", f.proposals, len(f.pager.times))
	}
	f.lose("n1", "n2")
	f.expect("n1,n2")
	f.lose("n3")
	f.expect("n1,n2", "n3")
	f.register("n1")
	f.expect("n2", "n3")
	f.lose("n1")
	f.expect("n1", "n2", "n3")
	f.MustApply(t, &state.UpdateNodes{Names: []string{"n2"}, State: "DRAIN", Reason: new("ticket 7")})
	f.expect("n1", "n2", "n3")
	for _, name := range []string{"n1", "n2", "n3"} {
		f.register(name)
	}
	f.expect()
}

func TestSender_FollowsAConditionUntilItsNodeIsRemoved(t *testing.T) {
	f := newFixture(t, 3, "")
	f.reportLink("n2", health.SeverityDegraded)
	f.reportLink("n3", health.SeverityDegraded)
	f.expect("n2,n3")
	f.reportLink("n3", health.SeverityBroken)
	f.expect("n2", "n3")
	f.reportLink("n2", 0)
	f.expect("n3")
	smaller := *f.Snapshot().Cluster()
	smaller.Nodes = smaller.Nodes[:2]
	f.MustApply(t, &state.Configure{Cluster: smaller, Force: true})
	f.expect()
}

func TestSender_BoundsAStorm(t *testing.T) {
	const nodes = 2*maxAlerts + 1
	f := newFixture(t, nodes, "")
	f.lose()
	f.lead(event.Webhook, time.Minute)
	f.lead(event.Webhook, time.Minute) // the next leader has nothing to repeat
	if got := f.pager.incidents(); len(f.pager.times) != 3 || len(got) != 1 || strings.Count(got[0], "n") != nodes {
		t.Fatalf("got %d requests and %d incidents, want 3 requests for one incident with all nodes", len(f.pager.times), len(got))
	}
	if first := f.pager.accepted[0]; len(first.Alerts)+first.TruncatedAlerts != nodes {
		t.Errorf("%d alerts and %d truncated ones do not add up to %d", len(first.Alerts), first.TruncatedAlerts, nodes)
	}
	for i := 1; i < nodes; i++ {
		f.register(fmt.Sprint("n", i))
	}
	f.expect(fmt.Sprint("n", nodes))
}

func TestSender_PacesABacklog(t *testing.T) {
	f := newFixture(t, 2, "")
	for range 5 * maxDeliveries {
		f.lose("n1")
		f.Time = f.Time.Add(time.Second)
		f.register("n1")
	}
	f.lose("n2")
	f.expect("n2")
	if times := f.pager.times; len(times) != 5*maxDeliveries+1 || times[len(times)-1].Sub(times[0]) < 5*groupWait {
		t.Errorf("the requests came at %v, want %d a second", times, maxDeliveries)
	}
	if f.pager.accepted[0].Status != firing {
		t.Error("the fault that lasts waited for those that are over")
	}
}

func TestSender_RepeatsWhatFires(t *testing.T) {
	f := newFixture(t, 2, "")
	f.lose()
	f.register("n2")
	for range 3 {
		f.lead(event.Webhook, 3*time.Hour)
	}
	if got := f.pager.accepted; len(got) != 3 || len(got[2].Alerts) != 1 || got[2].GroupKey != got[0].GroupKey {
		t.Errorf("got %+v in nine hours, want two repeats of the alert about n1", got)
	}
}

func TestSender_SendsWhatFiresAfterAnOverflow(t *testing.T) {
	f := newFixture(t, 2, "")
	f.lose("n1")
	for dropped := uint64(0); dropped == 0; _, dropped = f.Snapshot().PendingAlerts(event.Webhook) {
		f.reportLink("n2", health.SeverityBroken)
		f.reportLink("n2", 0)
	}
	f.pager.failFor("", http.StatusServiceUnavailable)
	f.expect()
	f.pager.answer = nil
	f.expect("n1")
}

func TestSender_RetriesWithBoundedBackoff(t *testing.T) {
	for _, status := range []int{500, 503, 408, 429} {
		f := newFixture(t, 1, "")
		f.pager.failFor("", status)
		f.lose()
		f.lead(event.Webhook, 5*time.Minute)
		times := f.pager.times
		for i := range len(times) - 1 {
			if least, got := min(minBackoff<<i, maxBackoff)/2, times[i+1].Sub(times[i]); got < least || got > 3*least+groupWait {
				t.Errorf("status %d: delay %d is %v, want %v to %v", status, i, got, least, 3*least)
			}
		}
		if len(times) < 8 || f.proposals != 0 || strings.Count(f.log.String(), "will retry") != len(times) {
			t.Errorf("status %d: got %d requests, %d proposals and the log:\n%s", status, len(times), f.proposals, &f.log)
		}
		f.pager.answer = nil
		f.expect("n1")
	}
}

func TestSender_HonorsRetryAfter(t *testing.T) {
	f := newFixture(t, 2, "")
	f.pager.answer = func(w http.ResponseWriter, _ *message) bool {
		w.Header().Set("Retry-After", "120")
		w.WriteHeader(http.StatusTooManyRequests)
		return true
	}
	f.lose("n1")
	f.reportLink("n2", health.SeverityBroken)
	f.lead(event.Webhook, 3*time.Minute)
	if times := f.pager.times; len(times) != 2 || times[1].Sub(times[0]) < 2*time.Minute {
		t.Errorf("the requests came at %v, want two with two minutes between them", times)
	}
}

func TestSender_RejectedGroupHoldsUpNoOther(t *testing.T) {
	for _, status := range []int{302, 400, 404, 413, 500} {
		f := newFixture(t, 2, "")
		f.pager.failFor("n1", status)
		f.lose("n1")
		f.Time = f.Time.Add(time.Second)
		f.lose("n2")
		f.lead(event.Webhook, groupInterval+time.Minute)
		if got := f.pager.incidents(); !slices.Equal(got, []string{"n2"}) || status != 500 && len(f.pager.times) != 3 {
			t.Errorf("status %d: got the incidents %q after %d requests, want n2 and one retry", status, got, len(f.pager.times))
		}
		if log := f.log.String(); !strings.Contains(log, "unknown team") || strings.Contains(log, "secret") {
			t.Errorf("want the reply without the secret in the log:\n%s", log)
		}
		f.pager.answer = nil
		f.expect("n1", "n2")
	}
}

func TestSender_GivesUpOnlyOnWhatIsLongOver(t *testing.T) {
	f := newFixture(t, 2, "")
	f.pager.failFor("", http.StatusBadRequest)
	f.lose("n1")
	f.register("n1")
	f.Time = f.Time.Add(time.Second)
	f.lose("n2")
	f.lead(event.Webhook, maxAlertAge+time.Hour)
	if f.proposals != 1 || strings.Count(f.log.String(), "giving up") != 1 {
		t.Errorf("got %d proposals, want 1, and a log that reports one loss", f.proposals)
	}
	f.pager.answer = nil
	f.expect("n2")
}

// The program gets its alerts while those of the webhook stay queued for the next leader.
func TestSender_ReceiversAreIndependent(t *testing.T) {
	program := filepath.Join(t.TempDir(), "notify")
	if err := os.WriteFile(program, []byte("#!/bin/sh\ncat >> \"$0.out\"\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	f := newFixture(t, 2, fmt.Sprintf("program = %q", program))
	f.lose()
	f.register("n1")
	f.lead(event.Program, time.Minute)
	var m message
	if out, err := os.ReadFile(program + ".out"); err != nil || json.Unmarshal(out, &m) != nil || len(m.Alerts) != 2 {
		t.Fatalf("the program got %q (error: %v), want one message with two alerts", out, err)
	}
	f.pager.check(&m)
	f.expect("n2")
}

func TestPostWebhook_ErrorsHideTheURL(t *testing.T) {
	hanging := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		<-r.Context().Done()
	}))
	defer hanging.Close()
	for want, url := range map[string]string{
		"Timeout exceeded":             hanging.URL + "/secret",
		"connection refused":           "http://user:secret@127.0.0.1:1/secret?secret",
		"does not contain a valid URL": "http://%secret",
	} {
		err := postWebhook(context.Background(), &event.NotifyConfig{Webhook: url, Timeout: 1}, nil)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("got error %v, want %q without the secret", err, want)
		}
	}
}

func TestNewMessage(t *testing.T) {
	finding := health.Finding{Check: health.CheckXid, ErrorCode: 79, Device: "gpu3", Severity: health.SeverityBroken, Summary: "Xid 79", Evidence: "NVRM: Xid"}
	transition := &health.Transition{Node: "n1", Jobs: []job.ID{4, 5}, Condition: &health.Condition{Finding: finding, Action: health.ActionFail}}
	cleared := &health.Transition{Node: "n2", User: "root", Condition: transition.Condition}
	got, err := json.MarshalIndent(newMessage("demo", event.Webhook, []*event.Alert{
		{Name: event.AlertCondition, Severity: health.SeverityBroken, Start: 1000, Node: "n1", Transition: transition},
		{Name: event.AlertCondition, Severity: health.SeverityBroken, Start: 1500, End: 2000, Node: "n2", Transition: cleared},
	}, 7), "", "  ")
	if err != nil {
		t.Fatal(err)
	}
	want, err := os.ReadFile("testdata/message.json")
	if err != nil {
		t.Fatal(err)
	}
	expected := strings.TrimSpace(string(want))
	if actual := string(got); actual != expected {
		t.Errorf("message:\n%s\nwant:\n%s", actual, expected)
	}
}
