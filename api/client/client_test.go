package client

import (
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	v1 "muster/api/v1"
)

// step answers one request.
type step func(*http.Request) (*http.Response, error)

func respond(status int, body string) step {
	return func(*http.Request) (*http.Response, error) {
		return &http.Response{StatusCode: status, Body: io.NopCloser(strings.NewReader(body))}, nil
	}
}

func refuse(status int, code string) step {
	return respond(status, fmt.Sprintf(`{"status":%d,"code":%q}`, status, code))
}

func loseResponse(*http.Request) (*http.Response, error) { return nil, io.ErrUnexpectedEOF }

func refuseConnection(r *http.Request) (*http.Response, error) {
	httptrace.ContextClientTrace(r.Context()).GetConn(r.Host)
	return nil, errors.New("connection refused")
}

func hang(r *http.Request) (*http.Response, error) {
	<-r.Context().Done()
	return nil, r.Context().Err()
}

// hangAfter sends the beginning of a body.
func hangAfter(text string) step {
	return func(r *http.Request) (*http.Response, error) {
		rest, w := io.Pipe()
		context.AfterFunc(r.Context(), func() { w.CloseWithError(r.Context().Err()) })
		return &http.Response{StatusCode: 200, Body: io.NopCloser(io.MultiReader(strings.NewReader(text), rest))}, nil
	}
}

// outage lasts for many retry timeouts.
func outage() []step { return slices.Repeat([]step{refuseConnection}, 300) }

// script is a cluster that answers with its steps, the last of which it repeats.
type script struct {
	steps    []step
	requests []*http.Request
}

func (s *script) RoundTrip(r *http.Request) (*http.Response, error) {
	if strings.HasSuffix(r.URL.Path, "/controllers") {
		return respond(200, `{"items":[{"url":"https://c1"},{"url":"http://plain"},{},{"url":"https://c2"}]}`)(r)
	}
	s.requests = append(s.requests, r)
	return s.steps[min(len(s.requests), len(s.steps))-1](r)
}

// sent returns one value of each request, without consecutive repetitions.
func (s *script) sent(value func(*http.Request) string) string {
	var values []string
	for _, r := range s.requests {
		values = append(values, value(r))
	}
	return strings.Join(slices.Compact(values), " ")
}

func play(t *testing.T, steps []step, test func(*testing.T, *Client, *script)) {
	synctest.Test(t, func(t *testing.T) {
		s := &script{steps: steps}
		c, err := New(Config{URLs: []string{"https://c1/"}, Transport: s})
		if err != nil {
			t.Fatal(err)
		}
		test(t, c, s)
	})
}

func TestSubmit_RepeatsOneKeyOnEachController(t *testing.T) {
	steps := []step{loseResponse, hang, refuse(429, v1.CodeBusy), respond(502, "<html>"), hangAfter(`{"id`), respond(201, `{"id":"7"}`)}
	play(t, steps, func(t *testing.T, c *Client, s *script) {
		for range 2 {
			if got, err := c.Submit(t.Context(), v1.JobSubmission{}); err != nil || got.ID != "7" {
				t.Fatalf("got %v, %v", got, err)
			}
		}
		if got := s.sent(func(r *http.Request) string { return r.Host }); got != "c1 c2 c1 c2 c1" {
			t.Errorf("tried %s", got)
		}
		if keys := s.sent(func(r *http.Request) string { return r.Header.Get(v1.IdempotencyKeyHeader) }); len(strings.Fields(keys)) != 2 {
			t.Errorf("two submissions had the keys %s", keys)
		}
	})
}

func TestSubmit_SaysWhetherTheJobMayExist(t *testing.T) {
	for name, tt := range map[string]struct {
		steps []step
		want  string
	}{
		"refused":             {[]step{refuse(400, v1.CodeInvalid), loseResponse}, v1.CodeInvalid},
		"never connected":     {[]step{refuseConnection}, v1.CodeUnavailable},
		"no leader":           {[]step{refuse(503, v1.CodeUnavailable)}, v1.CodeUnavailable},
		"redirected":          {[]step{respond(301, "")}, v1.CodeInternal},
		"lost response":       {[]step{loseResponse, refuseConnection}, v1.CodeOutcomeUnknown},
		"lost leader":         {[]step{refuse(503, v1.CodeOutcomeUnknown), refuse(503, v1.CodeUnavailable)}, v1.CodeOutcomeUnknown},
		"token expired since": {[]step{loseResponse, refuse(401, v1.CodeUnauthenticated)}, v1.CodeOutcomeUnknown},
		"timeout of a proxy":  {[]step{respond(504, ""), refuseConnection}, v1.CodeOutcomeUnknown},
		"garbled response":    {[]step{respond(201, "{")}, v1.CodeOutcomeUnknown},
	} {
		play(t, tt.steps, func(t *testing.T, c *Client, _ *script) {
			start := time.Now()
			if _, err := c.Submit(t.Context(), v1.JobSubmission{}); Code(err) != tt.want || time.Since(start) > time.Minute+maxDelay {
				t.Errorf("%s: got %q (%v) after %s, want %q", name, Code(err), err, time.Since(start), tt.want)
			}
		})
	}
}

func TestSubmit_LeavesAHungControllerAfterTheCallersDeadline(t *testing.T) {
	play(t, []step{hang}, func(t *testing.T, c *Client, _ *script) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := c.Submit(ctx, v1.JobSubmission{})
		if next, _ := c.controllers.pick(); Code(err) != v1.CodeOutcomeUnknown || !errors.Is(err, context.DeadlineExceeded) || next != "https://c2" {
			t.Errorf("got %v, and the next controller is %s", err, next)
		}
	})
}

func TestEvents_ResumeAfterTheLastWholeEvent(t *testing.T) {
	message := func(n int) string { return fmt.Sprintf("id: %d\nevent: message\ndata: {\"cursor\":%[1]d}\n\n", n) }
	steps := slices.Concat([]step{
		respond(200, message(2)+"id: 3\nevent: mess"),
		hangAfter(message(3) + "id: 8\nevent: ping\ndata: {}\n\n"),
	}, outage(), []step{respond(200, message(9)+"event: renew\ndata: {}\n\n"), refuse(401, v1.CodeUnauthenticated)})
	play(t, steps, func(t *testing.T, c *Client, s *script) {
		var got []any
		for event, err := range c.Events(t.Context(), v1.EventFilter{After: 1}) {
			if err != nil {
				got = append(got, Code(err))
			} else {
				got = append(got, event.Cursor)
			}
		}
		after := s.sent(func(r *http.Request) string { return r.FormValue("after") })
		if fmt.Sprint(got) != "[2 3 9 unauthenticated]" || after != "1 2 8 9" {
			t.Errorf("got %v from requests after %s", got, after)
		}
	})
}

func TestFollowing_FailsIfTheClusterNeverAnswers(t *testing.T) {
	play(t, []step{refuseConnection}, func(t *testing.T, c *Client, _ *script) {
		_, err := c.Wait(t.Context(), "1")
		codes := []string{Code(err), Code(c.Output(t.Context(), "1", io.Discard, OutputOptions{Follow: true}))}
		for _, err := range c.Events(t.Context(), v1.EventFilter{}) {
			codes = append(codes, Code(err))
		}
		if !slices.Equal(codes, slices.Repeat([]string{v1.CodeUnavailable}, 3)) {
			t.Errorf("got %q", codes)
		}
	})
}

func TestWait_OutlastsARequeueAndAnOutage(t *testing.T) {
	steps := slices.Concat([]step{respond(200, `{"state":"NODE_FAIL"}`)}, outage(), []step{respond(200, `{"state":"FAILED","finished":true}`)})
	play(t, steps, func(t *testing.T, c *Client, _ *script) {
		if job, err := c.Wait(t.Context(), "1"); err != nil || job.State != "FAILED" {
			t.Errorf("got %+v, %v", job, err)
		}
	})
}

func TestOutput_ContinuesAfterAnOutage(t *testing.T) {
	steps := slices.Concat([]step{respond(200, `{}`), respond(200, `{"exists":true,"data":"YQ==","next_offset":1,"size_bytes":1,"check":"x"}`)},
		outage(), []step{respond(200, `{"exists":true,"data":"Yg==","next_offset":2,"size_bytes":2,"complete":true}`)})
	play(t, steps, func(t *testing.T, c *Client, s *script) {
		var out strings.Builder
		err := c.Output(t.Context(), "1", &out, OutputOptions{Follow: true})
		first, last := s.requests[0], s.requests[len(s.requests)-1]
		if err != nil || out.String() != "ab" || first.FormValue("offset") != "0" || last.FormValue("offset") != "1" || last.FormValue("check") != "x" {
			t.Errorf("got %q and %v from the requests %s to %s", &out, err, first.URL, last.URL)
		}
	})
}

func TestOutput_GivesUpOnTheDeadNodeOfAFinishedJob(t *testing.T) {
	deadNode := func(r *http.Request) (*http.Response, error) {
		if strings.HasSuffix(r.URL.Path, "/output") {
			return refuse(503, v1.CodeUnavailable)(r)
		}
		return respond(200, `{"finished":true}`)(r)
	}
	play(t, []step{respond(200, `{}`), deadNode}, func(t *testing.T, c *Client, _ *script) {
		if err := c.Output(t.Context(), "1", io.Discard, OutputOptions{Follow: true}); Code(err) != v1.CodeUnavailable {
			t.Errorf("got %v", err)
		}
	})
}

func TestJobs_PassAnEmptyPage(t *testing.T) {
	steps := []step{respond(200, `{"items":[],"next_cursor":"a"}`), respond(200, `{"items":[{"id":"1"}]}`)}
	play(t, steps, func(t *testing.T, c *Client, s *script) {
		var ids string
		for job, err := range c.As("alice").Jobs(t.Context(), v1.JobSearch{Mine: true, Since: v1.Time{Time: time.Now()}}) {
			if err != nil {
				t.Fatal(err)
			}
			ids += job.ID
		}
		last := s.requests[1]
		if ids != "1" || last.URL.RawQuery != "cursor=a&mine=true&since=2000-01-01T00%3A00%3A00Z" || last.Header.Get("X-SLURM-USER-NAME") != "alice" {
			t.Errorf("got the jobs %q from %s with %v", ids, last.URL, last.Header)
		}
	})
}

func TestNew_TrustsOnlyTheNamedCertificate(t *testing.T) {
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "{}") }))
	defer server.Close()
	file := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	for caFile, want := range map[string]string{"": "MUSTER_CA_FILE", file: "<nil>"} {
		c, err := New(Config{URLs: []string{server.URL}, Token: "x", CAFile: caFile})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := c.Node(t.Context(), "n1"); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("with the CA file %q: got %v, want %s", caFile, err, want)
		}
	}
}

func TestNew_NamesTheRemedy(t *testing.T) {
	urls := []string{"https://c1:6820"}
	for want, config := range map[string]Config{
		"MUSTER_URL":     {Token: "x"},
		"scontrol token": {URLs: urls},
		"white space":    {URLs: urls, Token: "x\n"},
		"want a URL":     {URLs: []string{"c1:6820"}, Token: "x"},
		"to 10m":         {URLs: urls, Token: "x", RetryTimeout: v1.IdempotencyWindow},
	} {
		if _, err := New(config); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestAs_RefusesAnEmptyUser(t *testing.T) {
	play(t, []step{respond(201, `{"id":"7"}`)}, func(t *testing.T, c *Client, s *script) {
		if _, err := c.As("").Submit(t.Context(), v1.JobSubmission{}); err == nil || len(s.requests) > 0 {
			t.Errorf("got %v after %d requests", err, len(s.requests))
		}
	})
}
