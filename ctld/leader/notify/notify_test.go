package notify

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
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
	delays    []time.Duration
	proposals int
	log       bytes.Buffer
}

func newFixture(t *testing.T, nodes int, notifyTable string) *fixture {
	text := fmt.Sprintf("[[node]]\nnames = 'n[1-%d]'\ncpus = 1\nmemory = 100\n[notify]\n%s\n", nodes, notifyTable)
	return &fixture{Core: handlertest.NewFromConfig(t, text), t: t}
}

// Changed ends the run, because the Sender has nothing left to do.
func (f *fixture) Changed(*state.Snapshot) <-chan struct{} {
	f.stop()
	return nil
}

type instantClock struct{ f *fixture }

func (instantClock) Now() time.Time { return time.Time{} }

func (c instantClock) After(d time.Duration) <-chan time.Time {
	c.f.delays = append(c.f.delays, d)
	return time.After(0)
}

// run runs a Sender for one term: until it is idle or f.stop is called.
func (f *fixture) run(receiver event.Receiver) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	f.stop = cancel
	env := &task.Env{Core: f, Clock: instantClock{f}, Log: slog.New(slog.NewTextHandler(&f.log, nil))}
	env.Commit = func(_ context.Context, cmds ...state.Command) ([]state.Result, error) {
		f.proposals++
		f.MustApply(f.t, cmds[0])
		return nil, nil
	}
	s := &Sender{Env: env, Receiver: receiver}
	s.Run(ctx)
}

func (f *fixture) loseAllNodes() {
	lost := &state.NodeUnresponsive{Down: true}
	for n := range f.Snapshot().Nodes() {
		lost.Nodes = append(lost.Nodes, n.ID)
	}
	f.MustApply(f.t, lost)
}

// webhook starts a server that answers with the given statuses and then with 200. It sends every
// message that it receives on the channel.
func webhook(t *testing.T, statuses ...int) (url string, received chan message) {
	received = make(chan message, 100)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var m message
		if err := json.NewDecoder(r.Body).Decode(&m); err != nil || r.Method != http.MethodPost {
			t.Errorf("got a %s request with error %v", r.Method, err)
		}
		if n := len(received); n < len(statuses) {
			w.Header().Set("Location", "/elsewhere")
			w.WriteHeader(statuses[n])
		}
		received <- m
	}))
	t.Cleanup(server.Close)
	return server.URL + "/secret-token", received
}

func TestSender_BatchesAStorm(t *testing.T) {
	url, received := webhook(t)
	f := newFixture(t, maxBatch+1, fmt.Sprintf("webhook = %q", url))
	f.run(event.Webhook)
	if f.proposals != 0 || len(received) != 0 {
		t.Fatalf("a healthy cluster caused %d proposals and %d requests", f.proposals, len(received))
	}
	f.loseAllNodes()
	f.run(event.Webhook)
	f.run(event.Webhook) // the next leader has nothing to repeat
	if len(received) != 2 || f.proposals != 2 {
		t.Fatalf("got %d requests and %d proposals, want 2 of each", len(received), f.proposals)
	}
	if first, second := len((<-received).Alerts), len((<-received).Alerts); first != maxBatch || second != 1 {
		t.Errorf("got batches of %d and %d alerts, want %d and 1", first, second, maxBatch)
	}
}

func TestSender_RetriesWithBoundedBackoff(t *testing.T) {
	statuses := []int{500, 302, 404, 500, 500, 500, 500, 500}
	url, received := webhook(t, statuses...)
	file := filepath.Join(t.TempDir(), "url")
	if err := os.WriteFile(file, []byte(url+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	f := newFixture(t, 1, fmt.Sprintf("webhook_file = %q", file))
	f.loseAllNodes()
	f.run(event.Webhook)
	if len(received) != len(statuses)+1 || f.proposals != 1 {
		t.Fatalf("got %d requests and %d proposals, want %d and 1", len(received), f.proposals, len(statuses)+1)
	}
	for i := range statuses {
		if least := min(minBackoff<<i, maxBackoff) / 2; f.delays[i] < least || f.delays[i] >= 3*least {
			t.Errorf("delay %d is %v, want %v to %v", i, f.delays[i], least, 3*least)
		}
	}
	if log := f.log.String(); strings.Count(log, "will retry") != len(statuses) {
		t.Errorf("want one log line for each failure, got:\n%s", log)
	}
}

func TestSender_GivesUpOnOldAlerts(t *testing.T) {
	f := newFixture(t, 1, "program = '/bin/false'")
	f.loseAllNodes()
	f.Time = f.Time.Add(maxAlertAge + time.Minute)
	f.MustApply(t, &state.Tick{})
	f.run(event.Program)
	if f.proposals != 1 || !strings.Contains(f.log.String(), "giving up") {
		t.Errorf("got %d proposals, want 1, and a log that reports the loss:\n%s", f.proposals, &f.log)
	}
}

// The program gets its alerts while those of the webhook stay queued for the next leader.
func TestSender_ReceiversAreIndependent(t *testing.T) {
	program := filepath.Join(t.TempDir(), "notify")
	if err := os.WriteFile(program, []byte("#!/bin/sh\ncat >> \"$0.out\"\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	url, received := webhook(t)
	f := newFixture(t, 1, fmt.Sprintf("webhook = %q\nprogram = %q", url, program))
	f.loseAllNodes()
	f.MustApply(t, &state.NodeRegister{Name: "n1", BootID: "b", Journal: "j"})
	f.run(event.Program)
	var m message
	if out, err := os.ReadFile(program + ".out"); err != nil || json.Unmarshal(out, &m) != nil || len(m.Alerts) != 2 {
		t.Fatalf("the program got %q (error: %v), want one message with two alerts", out, err)
	}
	down, up := m.Alerts[0], m.Alerts[1]
	if down.Status != firing || up.Status != resolved || down.Fingerprint != up.Fingerprint || !down.StartsAt.Equal(up.StartsAt) {
		t.Errorf("the second alert does not resolve the first: %+v", m.Alerts)
	}
	f.run(event.Webhook)
	if len(received) != 1 || len((<-received).Alerts) != 2 {
		t.Error("the webhook did not get both alerts in one request")
	}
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
	got, err := json.MarshalIndent(newMessage("demo", event.Webhook, batch{dropped: 7, alerts: []*event.Alert{
		{Name: event.AlertCondition, Severity: health.SeverityBroken, Start: 1000, Node: "n1", Transition: transition},
		{Name: event.AlertNodeDown, Severity: health.SeverityBroken, Start: 1000, End: 2000, Node: "n2"},
	}}), "", "  ")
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
