package api

import (
	"errors"
	"io"
	"strings"
	"testing"
	"time"
)

func TestClient_OnlyQueriesAtATerminalAndCallsOutsideJobsTimeOut(t *testing.T) {
	tests := []struct {
		name   string
		client *Client
		method AnyMethod
		want   time.Duration
	}{
		{"query", &Client{}, MethodJobs, ReadTimeout},
		{"submission", &Client{}, MethodSubmit, writeTimeout},
		{"wait", &Client{}, MethodWaitJob, noTimeout},
		{"wait with MUSTER_TIMEOUT", &Client{timeout: time.Second}, MethodWaitJob, time.Second},
		{"lookup of a waiting command", &Client{isWaiting: true, inJob: true, atTerminal: true}, MethodJobs, noTimeout},
		{"sstat", &Client{isQuery: true}, MethodStep, ReadTimeout},
		{"query in a script", &Client{inJob: true}, MethodJobs, noTimeout},
		{"submission in a script", &Client{inJob: true}, MethodSubmit, noTimeout},
		{"script with MUSTER_TIMEOUT", &Client{inJob: true, timeout: time.Second}, MethodSubmit, time.Second},
		{"query in the shell of a job", &Client{inJob: true, atTerminal: true}, MethodJobs, ReadTimeout},
	}
	for _, tt := range tests {
		if got := tt.client.timeoutFor(tt.method.Info()); got != tt.want {
			t.Errorf("%s: timeout is %v, want %v", tt.name, got, tt.want)
		}
	}
}

func TestClient_PrintsOneLineForAnOutage(t *testing.T) {
	path := fakeAgent(t, func(n int, _ *Call, w io.Writer) bool {
		if n == 4 {
			writeEnd(t, w, &End{})
			return false
		}
		WriteFrame(w, FrameKeepalive, []byte(strings.Repeat("x", n)))
		writeEnd(t, w, &End{Err: Errorf(ErrUnavailable, "no leader")})
		return false
	})
	c := New(path)
	defer c.Close()
	lines := 0
	c.onWait = func(string) { lines++ }
	if err := MethodWaitJob.Invoke(c, &WaitRequest{}, &WaitReply{}); err != nil || lines != 1 {
		t.Errorf("got %d lines and error %v, want one line", lines, err)
	}
}

func TestClient_SaysWhenAJobMayHaveBeenSubmitted(t *testing.T) {
	busy := Errorf(ErrBusy, "too many requests")
	tests := []struct {
		name     string
		first    *End // nil breaks the connection
		last     *Error
		testOnly bool
		want     bool
	}{
		{"never sent on", &End{Err: Errorf(ErrUnavailable, "no leader")}, busy, false, false},
		{"lost by the agent", &End{Err: Errorf(ErrUnavailable, "timed out"), MayBeApplied: true}, busy, false, true},
		{"lost with the agent", nil, busy, false, true},
		{"too old", nil, Errorf(ErrTooOld, "too old"), false, true},
		{"rejected later", nil, Errorf(ErrInvalid, "no such partition"), false, false},
		{"only a test", nil, busy, true, false},
	}
	for _, tt := range tests {
		c := New(fakeAgent(t, func(n int, _ *Call, w io.Writer) bool {
			switch {
			case n > 1:
				writeEnd(t, w, &End{Err: tt.last})
			case tt.first != nil:
				writeEnd(t, w, tt.first)
			}
			return n == 1 && tt.first == nil
		}))
		c.SetTimeout(300 * time.Millisecond)
		err := MethodSubmit.Invoke(c, &SubmitRequest{TestOnly: tt.testOnly}, &SubmitReply{})
		c.Close()
		if err == nil || !strings.HasPrefix(err.Error(), tt.last.Text) || strings.Contains(err.Error(), "may have been submitted: check with squeue") != tt.want {
			t.Errorf("%s: got %v", tt.name, err)
		}
	}
}

func TestClient_CountsAgeForDeduplicationFromTheFirstUncertainTry(t *testing.T) {
	calls := make(chan Call, 3)
	c := New(fakeAgent(t, func(n int, call *Call, w io.Writer) bool {
		calls <- *call
		end := &End{MayBeApplied: n == 2}
		if n < 3 {
			end.Err = Errorf(ErrUnavailable, "no leader")
		}
		writeEnd(t, w, end)
		return false
	}))
	defer c.Close()
	if _, err := c.Do(&Call{Method: MethodSubmit.Name}, nil); err != nil {
		t.Fatal(err)
	}
	<-calls
	uncertain, last := <-calls, <-calls
	if uncertain.AgeMS == 0 || uncertain.UnappliedMS != uncertain.AgeMS || last.UnappliedMS != uncertain.AgeMS || last.AgeMS <= last.UnappliedMS {
		t.Errorf("the tries are %+v and %+v", uncertain, last)
	}
}

func TestClient_WaitEndsOnRestore(t *testing.T) {
	c := New(fakeAgent(t, func(n int, call *Call, w io.Writer) bool {
		end := &End{History: min(uint64(n), 2)}
		if call.History != 0 && call.History != end.History {
			end = &End{Err: Errorf(ErrRestored, "restored")}
		}
		writeEnd(t, w, end)
		return false
	}))
	defer c.Close()
	if err := MethodSubmit.Invoke(c, &SubmitRequest{}, &SubmitReply{}); err != nil {
		t.Fatal(err)
	}
	err := MethodWaitJob.Invoke(c, &WaitRequest{}, &WaitReply{})
	if e, ok := errors.AsType[*Error](err); !ok || e.Kind != ErrRestored {
		t.Errorf("wait: got %v, want ErrRestored", err)
	}
	if err := MethodJobs.Invoke(c, &JobQuery{}, &JobList{}); err != nil {
		t.Errorf("next call: %v", err)
	}
}

func TestClient_TimeoutLimitsEachOutageOfAWait(t *testing.T) {
	const timeout = 200 * time.Millisecond
	for _, isServed := range []bool{true, false} {
		c := New(fakeAgent(t, func(n int, _ *Call, w io.Writer) bool {
			if n == 3 {
				writeEnd(t, w, &End{})
				return false
			}
			if isServed {
				WriteFrame(w, FrameKeepalive, nil)
			}
			time.Sleep(timeout)
			writeEnd(t, w, &End{Err: Errorf(ErrUnavailable, "the controller has stopped")})
			return false
		}))
		c.SetTimeout(timeout)
		if err := MethodWaitJob.Invoke(c, &WaitRequest{}, &WaitReply{}); (err == nil) != isServed {
			t.Errorf("served between failures: %t; got error %v", isServed, err)
		}
		c.Close()
	}
}

func TestClient_NamesTheJobThatItFollowsEvenAfterItIsLost(t *testing.T) {
	want := JobIdentity{ID: 7, Time: 1000}
	c := New(fakeAgent(t, func(n int, call *Call, w io.Writer) bool {
		if call.Submitted != want {
			t.Errorf("call %d names %+v, want %+v", n, call.Submitted, want)
		}
		writeEnd(t, w, &End{Err: Errorf(ErrRestored, "lost")})
		return false
	}))
	defer c.Close()
	c.Follow(want)
	for range 2 {
		if err := MethodComplete.Invoke(c, &CompleteRequest{Job: want.ID}, &ChangeReply{}); err == nil {
			t.Error("the call succeeded")
		}
	}
}
