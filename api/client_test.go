package api

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"muster/internal/wire"
)

// fakeAgent serves a unix socket until the test ends and returns its path. It calls respond for
// the nth call, counting from 1.
func fakeAgent(t *testing.T, respond func(n int, call *Call, w io.Writer) (hangUp bool)) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "a.sock")
	l, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for n := 0; ; {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			in := bufio.NewReader(conn)
			for {
				_, payload, err := ReadFrame(in, nil)
				if err != nil {
					break
				}
				call := new(Call)
				if err := wire.Decode(payload, call); err != nil {
					t.Errorf("call: %v", err)
				}
				n++
				if respond(n, call, conn) {
					break
				}
			}
			conn.Close()
		}
	}()
	return path
}

func writeEnd(t *testing.T, w io.Writer, e *End) {
	if err := WriteFrame(w, FrameEnd, wire.Encode(nil, e)); err != nil {
		t.Error(err)
	}
}

func TestClient_ReusesConnection(t *testing.T) {
	path := fakeAgent(t, func(n int, call *Call, w io.Writer) bool {
		WriteFrame(w, FrameChunk, call.Body)
		WriteFrame(w, FrameChunk, bytes.Repeat([]byte{byte(n)}, 100000))
		writeEnd(t, w, &End{Index: uint64(n)})
		return false
	})
	c := New(path)
	defer c.Close()
	for i := 1; i <= 3; i++ {
		chunks, e, err := c.ReadAll(&Call{Method: MethodJobs.Name, Body: []byte("body")})
		if err != nil {
			t.Fatal(err)
		}
		if e.Index != uint64(i) || len(chunks) != 2 || string(chunks[0]) != "body" || len(chunks[1]) != 100000 {
			t.Errorf("call %d: index %d, %d chunks", i, e.Index, len(chunks))
		}
	}
}

func TestClient_RetriesWithSameRequestID(t *testing.T) {
	var ids [][16]byte
	var firsts []int64
	path := fakeAgent(t, func(n int, call *Call, w io.Writer) bool {
		ids = append(ids, call.RequestID)
		firsts = append(firsts, call.FirstTry)
		switch n {
		case 1:
			return true // the connection breaks
		case 2:
			writeEnd(t, w, &End{Err: Errorf(ErrUnavailable, "no leader")})
		case 3:
			writeEnd(t, w, &End{Err: Errorf(ErrBusy, "queue full")})
		default:
			writeEnd(t, w, &End{Index: 7})
		}
		return false
	})
	c := New(path)
	defer c.Close()
	e, err := c.Do(&Call{Method: MethodSubmit.Name}, nil)
	if err != nil || e.Index != 7 {
		t.Fatalf("got %+v, %v", e, err)
	}
	if len(ids) != 4 {
		t.Fatalf("%d tries, want 4", len(ids))
	}
	for i := range ids {
		if ids[i] != ids[0] || firsts[i] != firsts[0] || ids[i] == ([16]byte{}) {
			t.Errorf("try %d has ID %x and FirstTry %d, want %x and %d", i, ids[i], firsts[i], ids[0], firsts[0])
		}
	}
	if first, second := NewRequestID(), NewRequestID(); first == second {
		t.Error("NewRequestID returned the same ID twice")
	}
}

func TestClient_DoesNotRetryRejection(t *testing.T) {
	tries := 0
	path := fakeAgent(t, func(n int, call *Call, w io.Writer) bool {
		tries = n
		writeEnd(t, w, &End{Err: &Error{Kind: ErrInvalid, Text: "Invalid job id specified", Hint: "see squeue"}})
		return false
	})
	c := New(path)
	defer c.Close()
	_, err := c.Do(&Call{Method: MethodCancel.Name}, nil)
	var rpcErr *Error
	if !errors.As(err, &rpcErr) || rpcErr.Kind != ErrInvalid || rpcErr.Hint != "see squeue" {
		t.Errorf("got %v", err)
	}
	if tries != 1 {
		t.Errorf("%d tries, want 1", tries)
	}
}

func TestClient_StopsRetryingAtTimeout(t *testing.T) {
	path := fakeAgent(t, func(n int, call *Call, w io.Writer) bool {
		writeEnd(t, w, &End{Err: Errorf(ErrUnavailable, "no leader")})
		return false
	})
	c := New(path)
	defer c.Close()
	c.SetTimeout(200 * time.Millisecond)
	_, err := c.Do(&Call{Method: MethodSubmit.Name}, nil)
	var rpcErr *Error
	if !errors.As(err, &rpcErr) || rpcErr.Kind != ErrUnavailable {
		t.Errorf("got %v", err)
	}
}

// The last try may time out while the agent is still looking for a controller. The client must
// then report the agent's earlier error.
func TestClient_KeepsAgentErrorAfterTimeout(t *testing.T) {
	path := fakeAgent(t, func(n int, _ *Call, w io.Writer) bool {
		if n == 1 {
			writeEnd(t, w, &End{Err: &Error{Kind: ErrUnavailable, Text: "no controller answers"}})
		}
		return false
	})
	c := New(path)
	defer c.Close()
	c.SetTimeout(200 * time.Millisecond)
	if err := MethodPing.Invoke(c, nil, nil); err == nil || err.Error() != "no controller answers" {
		t.Errorf("got %v, want the agent's error", err)
	}
}

func TestClient_InterruptedResponse(t *testing.T) {
	path := fakeAgent(t, func(n int, call *Call, w io.Writer) bool {
		WriteFrame(w, FrameChunk, []byte{byte(n)})
		if n < 3 {
			return true
		}
		writeEnd(t, w, &End{})
		return false
	})
	c := New(path)
	defer c.Close()
	if _, err := c.Do(&Call{Method: MethodJobs.Name}, func([]byte) error { return nil }); !errors.Is(err, ErrInterrupted) {
		t.Errorf("Do: got %v, want ErrBroken", err)
	}
	chunks, _, err := c.ReadAll(&Call{Method: MethodJobs.Name})
	if err != nil || len(chunks) != 1 || chunks[0][0] != 3 {
		t.Errorf("ReadAll: got %v, %v; want only the third response", chunks, err)
	}
}

func TestConnect_ReportsMissingAgent(t *testing.T) {
	path := filepath.Join(t.TempDir(), "none.sock")
	t.Setenv(SocketEnv, path)
	_, err := Connect()
	var noAgent *NoAgentError
	if !errors.As(err, &noAgent) || !errors.Is(err, os.ErrNotExist) {
		t.Fatalf("got %v", err)
	}
	for _, want := range []string{path, "start that agent", "unset " + SocketEnv} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("error %q does not mention %s", err, want)
		}
	}
	t.Setenv(TimeoutEnv, "soon")
	if _, err := Connect(); err == nil || !strings.Contains(err.Error(), `MUSTER_TIMEOUT="soon"`) {
		t.Errorf("a bad timeout: got %v", err)
	}
}

func TestFrames(t *testing.T) {
	var b bytes.Buffer
	long := bytes.Repeat([]byte("x"), 3*frameAllocStep+17)
	for _, p := range [][]byte{nil, []byte("short"), long} {
		if err := WriteFrame(&b, FrameChunk, p); err != nil {
			t.Fatal(err)
		}
	}
	whole := b.Bytes()
	r := bytes.NewReader(whole)
	for _, want := range [][]byte{nil, []byte("short"), long} {
		kind, p, err := ReadFrame(r, make([]byte, 0, 8))
		if err != nil || kind != FrameChunk || !bytes.Equal(p, want) {
			t.Errorf("kind %d, %d bytes, %v; want %d bytes", kind, len(p), err, len(want))
		}
	}
	if _, _, err := ReadFrame(r, nil); err != io.EOF {
		t.Errorf("at the end: %v, want io.EOF", err)
	}
	for name, c := range map[string]struct {
		in   []byte
		want error
	}{
		"truncated header":  {whole[:3], io.ErrUnexpectedEOF},
		"truncated payload": {whole[5:12], io.ErrUnexpectedEOF},
		"no kind":           {[]byte{0, 0, 0, 0, 1}, ErrFrame},
		"too long":          {[]byte{255, 255, 255, 255, 1}, ErrFrame},
	} {
		if _, _, err := ReadFrame(bytes.NewReader(c.in), nil); !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", name, err, c.want)
		}
	}
	if _, err := AppendFrame(nil, FrameCall, make([]byte, MaxFrame)); !errors.Is(err, ErrFrame) {
		t.Errorf("a frame that is too long: got %v", err)
	}
	if _, err := AppendMessage(nil, FrameCall, &Call{Body: make([]byte, MaxFrame)}); !errors.Is(err, ErrFrame) {
		t.Errorf("a message that is too long: got %v", err)
	}
}

// FuzzReadFrame checks that ReadFrame never panics and does not allocate much more memory than the
// input's size.
func FuzzReadFrame(f *testing.F) {
	f.Add([]byte{0, 0, 0, 2, 1, 7})
	f.Add([]byte{0, 255, 0, 0, 1})
	f.Fuzz(func(t *testing.T, b []byte) {
		_, p, err := ReadFrame(bytes.NewReader(b), nil)
		if err == nil && len(p) != len(b)-frameHeaderSize && len(p)+frameHeaderSize > len(b) {
			t.Errorf("got a payload of %d bytes from %d bytes of input", len(p), len(b))
		}
		if cap(p) > len(b)+frameAllocStep {
			t.Errorf("allocated %d bytes for %d bytes of input", cap(p), len(b))
		}
	})
}

// The agent's report of an outage is passed on once, and explains a timeout.
func TestClient_ReportsOutage(t *testing.T) {
	const summary = "1 of 3 controllers are up; no quorum"
	path := fakeAgent(t, func(n int, _ *Call, w io.Writer) bool {
		WriteFrame(w, FrameKeepalive, nil)
		WriteFrame(w, FrameKeepalive, []byte(summary))
		if n == 1 {
			writeEnd(t, w, &End{Err: Errorf(ErrUnavailable, "no leader")})
		}
		return false
	})
	c := New(path)
	defer c.Close()
	c.SetTimeout(200 * time.Millisecond)
	var reasons []string
	c.onWait = func(reason string) { reasons = append(reasons, reason) }
	t.Parallel() // the client waits another second for the agent
	if err := MethodJobs.Invoke(c, &JobQuery{}, &JobList{}); err == nil || !strings.Contains(err.Error(), summary) {
		t.Errorf("got %v, want an error with %q", err, summary)
	}
	if len(reasons) != 1 || reasons[0] != summary {
		t.Errorf("reported %q, want %q once", reasons, summary)
	}
}

func TestNoAgentError_NamesDevelopmentCluster(t *testing.T) {
	err := &NoAgentError{Socket: DefaultSocket, Err: os.ErrNotExist}
	for dir, want := range map[string]string{"": "muster join", "/var/tmp/muster": "muster dev wait"} {
		t.Setenv(DevDirEnv, dir)
		if !strings.Contains(err.Error(), want) {
			t.Errorf("with %s=%q, error %q does not mention %s", DevDirEnv, dir, err, want)
		}
	}
}

// A failover after long work is retried, although the timeout has passed. A long wait in a queue is not.
func TestClient_WorkDoesNotCountTowardTimeout(t *testing.T) {
	for kind, wantTries := range map[ErrorKind]int{ErrUnavailable: 1 + maxExtensions, ErrBusy: 1} {
		synctest.Test(t, func(t *testing.T) {
			tries := 0
			c := NewWithDialer("agent", func(string, time.Duration) (Conn, error) {
				client, agent := net.Pipe()
				go func() {
					for _, _, err := ReadFrame(agent, nil); err == nil; _, _, err = ReadFrame(agent, nil) {
						tries++
						for range 100 {
							time.Sleep(time.Second)
							WriteFrame(agent, FrameKeepalive, nil)
						}
						writeEnd(t, agent, &End{Err: Errorf(kind, "failed")})
					}
				}()
				return client, nil
			})
			defer c.Close()
			if _, err := c.Do(&Call{Method: MethodUpdateJob.Name}, nil); err == nil || tries != wantTries {
				t.Errorf("kind %d: got %v after %d tries, want an error after %d", kind, err, tries, wantTries)
			}
		})
	}
}
