package api

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/term"

	"muster/internal/retry"
	"muster/internal/statusline"
	"muster/internal/textfile"
	"muster/internal/version"
	"muster/internal/wire"
	"muster/job"
)

// Environment variables that configure a Client, and their defaults.
const (
	// SocketEnv names the variable that overrides DefaultSocket.
	SocketEnv = "MUSTER_SOCKET"
	// TokenEnv names the variable that holds a user token. As with Slurm's commands, calls are
	// then made on behalf of the token's user.
	TokenEnv = "SLURM_JWT"
	// TimeoutEnv names the variable that sets the total timeout of a call, retries included, in
	// seconds. The time during which a controller works on it does not count. For a long poll, it limits each outage.
	TimeoutEnv = "MUSTER_TIMEOUT"
	// DevDirEnv names the variable that holds the directory of a development cluster. The container image sets it.
	DevDirEnv = "MUSTER_DEV_DIR"
	// DefaultSocket is the path on which a host's agent listens.
	DefaultSocket = "/run/muster/agent.sock"
	// NodeSocket is the socket of the node daemon on a compute node that is also a controller or a
	// login host, where another agent listens on DefaultSocket.
	NodeSocket = "/run/muster/node.sock"
)

// Default total timeouts of a call, retries included. A write must survive a brief outage of all
// controllers, whereas a read should fail sooner. They apply to neither waits nor jobs; see Client.timeoutFor.
const (
	writeTimeout = 60 * time.Second
	ReadTimeout  = 20 * time.Second
)

// noTimeout is the timeout of a call that waits for as long as the cluster is unavailable.
const noTimeout = 100 * 365 * 24 * time.Hour

// waitNoticeDelay is how long a call may fail and be retried before the user is notified. It outlasts
// an ordinary failover.
const waitNoticeDelay = 3 * time.Second

// maxExtensions is the number of failed tries whose work does not count toward the timeout of their call. The limit ends a
// call that makes every controller fail.
const maxExtensions = 3

// NoAgentError indicates that the client could not connect to the agent's socket.
type NoAgentError struct {
	Socket string
	Err    error
}

// Error implements error.
func (e *NoAgentError) Error() string {
	remedy := "start the service muster-login or muster-noded; on a new host, run muster init or muster join"
	if e.Socket != DefaultSocket {
		remedy = "start that agent, or unset " + SocketEnv + " to use this host's cluster"
	} else if os.Getenv(DevDirEnv) != "" {
		remedy = "if the cluster is starting, try again after muster dev wait; muster dev up --edit-hosts starts one for tests"
	}
	return fmt.Sprintf("cannot connect to the agent at %s (%v): %s", e.Socket, e.Err, remedy)
}

// Unwrap returns the underlying connection error.
func (e *NoAgentError) Unwrap() error { return e.Err }

// IsTemporary reports whether the agent may be restarting. Its socket then stays in place.
func (e *NoAgentError) IsTemporary() bool {
	return !errors.Is(e.Err, syscall.ENOENT) && !errors.Is(e.Err, syscall.EACCES)
}

// ErrInterrupted is wrapped by the error of a call that failed after part of its response had been
// delivered. The caller may discard that part and repeat the call.
var ErrInterrupted = errors.New("response interrupted")

// Client makes RPCs through the agent on this host. It handles one call at a time and is not safe
// for concurrent use.
type Client struct {
	path    string
	dialer  func(path string, timeout time.Duration) (Conn, error)
	token   string
	timeout time.Duration // 0 selects the method's default
	conn    *socket
	in      *bufio.Reader
	out     []byte
	history uint64   // see Call.History
	held    []job.ID // see Call.Held

	submitted JobIdentity // see Follow

	inJob      bool // the process belongs to a job
	atTerminal bool
	isWaiting  bool // see KeepWaiting
	isQuery    bool // see TreatAsQuery

	onWait     func(reason string) // reports why a call is waiting; nil to stay quiet
	isReported bool                // the user has been told of the current wait
	outage     string              // the agent's report of an outage during the current try
	wasServed  bool                // a controller has sent a keepalive during the current try of a long poll
	servedAt   time.Time           // of the latest keepalive during the current try of another call; zero if there was none

	statusOut   io.Writer              // where status lines go; nil to show none
	status      *statusline.Line       // the current one, if any
	method      atomic.Pointer[string] // of the current call
	isAnswering atomic.Bool            // a controller works on the current try
	received    atomic.Int64           // bytes of the current response
}

// Connect returns a Client configured from the environment. It connects immediately, so that a
// missing agent is reported at once as a *NoAgentError. If a call has to wait for the agent or
// for a leader, the client says so on standard error. If that is a terminal, it also shows what a slow call is doing.
func Connect() (*Client, error) {
	path := os.Getenv(SocketEnv)
	if path == "" {
		path = DefaultSocket
	}
	c := New(path)
	c.token = textfile.Trim(os.Getenv(TokenEnv))
	c.inJob = os.Getenv("SLURM_JOB_ID") != ""
	c.atTerminal = c.inJob && term.IsTerminal(syscall.Stdin)
	c.statusOut = os.Stderr
	c.onWait = func(reason string) {
		fmt.Fprintf(os.Stderr, "%s: waiting for the cluster: %s\n", filepath.Base(os.Args[0]), reason)
	}
	if s := os.Getenv(TimeoutEnv); s != "" {
		n, err := strconv.ParseUint(s, 10, 31)
		if err != nil || n == 0 {
			return nil, fmt.Errorf("%s=%q: want a number of seconds, 1 or more", TimeoutEnv, s)
		}
		c.timeout = time.Duration(n) * time.Second
	}
	err := c.dial(time.Now().Add(c.timeoutFor(MethodPing.Info())))
	// A restarting agent refuses connections for a moment; Do will retry.
	if err != nil && !errors.Is(err, syscall.ECONNREFUSED) {
		return nil, &NoAgentError{Socket: path, Err: err}
	}
	return c, nil
}

// New returns a Client for the agent socket at path. It connects on first use.
func New(path string) *Client { return NewWithDialer(path, dialSocket) }

// NewWithDialer is like New for an agent that dial connects to within a timeout.
func NewWithDialer(path string, dial func(path string, timeout time.Duration) (Conn, error)) *Client {
	return &Client{path: path, dialer: dial}
}

// SetTimeout sets the total timeout of each call, retries included.
func (c *Client) SetTimeout(d time.Duration) { c.timeout = d }

// KeepWaiting makes every call outlast an outage of the cluster, as long polls do. It is for commands that wait for a
// job or work for one. An explicit timeout still applies.
func (c *Client) KeepWaiting() { c.isWaiting = true }

// WaitSilently keeps the client from reporting outages. It is for a command's additional connections.
func (c *Client) WaitSilently() {
	c.onWait = nil
	c.HideProgress()
}

// TreatAsQuery gives long polls the timeout of a read. It is for commands that expect a prompt answer to one.
func (c *Client) TreatAsQuery() { c.isQuery = true }

// Hold ties allocations to every connection on which the client makes a call, so that they end with it even after the
// agent has restarted.
func (c *Client) Hold(allocations []job.ID) { c.held = allocations }

// Follow makes every later call fail with ErrRestored if the controllers have lost j, instead of acting on another job
// with its ID.
func (c *Client) Follow(j JobIdentity) { c.submitted = j }

// Socket returns the path of the agent's socket.
func (c *Client) Socket() string { return c.path }

// Close closes the connection. A later call opens a new one.
func (c *Client) Close() error {
	if c.conn == nil {
		return nil
	}
	err := c.conn.Close()
	c.conn = nil
	c.in = nil
	return err
}

// Do sends call and passes each response chunk to onChunk, which must not retain it. Do sets the
// call's Version, and its RequestID and FirstTry unless they are already set.
//
// Do retries after a lost connection, an unavailable controller or a full queue. Retries carry the
// same request ID, so a write is applied only once. onChunk sees the chunks of a single try: if
// the call fails after the first chunk, Do returns an error wrapping ErrInterrupted. The error is
// an *Error if the cluster rejected the call and a *NoAgentError if the agent could not be
// reached. If a write may have been applied nonetheless, it is an *Error that says so.
func (c *Client) Do(call *Call, onChunk func([]byte) error) (*End, error) {
	return c.do(call, c.hidingStatus(onChunk))
}

// do is Do for an onChunk that prints nothing.
func (c *Client) do(call *Call, onChunk func([]byte) error) (*End, error) {
	defer c.showCall(LookUpMethod(call.Method))()
	c.prepare(call)
	end, err := c.retry(call, onChunk)
	switch {
	case err == nil && c.history == 0:
		c.history = end.History
	case end != nil && end.Err != nil && end.Err.Kind == ErrRestored:
		c.history = 0 // the caller knows now
	}
	if err != nil && call.mayBeApplied && !errors.Is(err, ErrInterrupted) {
		err = WithUnknownOutcome(call, err)
	}
	return end, err
}

// retry sends call until it is answered or its timeout has passed.
func (c *Client) retry(call *Call, onChunk func([]byte) error) (*End, error) {
	method := LookUpMethod(call.Method)
	waitingSince := time.Now()
	deadline := waitingSince.Add(c.timeoutFor(method))
	var lastEnd *End // from the most recent try that the agent answered
	c.isReported = false
	backoff := newBackoff()
	extensions := 0
	for try := 0; ; try++ {
		triedAt := time.Now()
		end, delivered, err := c.tryOnce(call, onChunk, deadline)
		if err == nil {
			return end, nil
		}
		timedOut := !delivered && errors.Is(err, os.ErrDeadlineExceeded)
		switch {
		case end != nil:
			lastEnd = end
		case timedOut && c.outage != "":
			return nil, NewOutageError(c.outage)
		case timedOut && lastEnd != nil:
			return lastEnd, lastEnd.Err // this try was too short for the agent to repeat its error
		}
		if method.LongPoll && try == 0 {
			waitingSince = time.Now() // until now it may have been waiting for its job
		}
		if c.wasServed { // this failure begins a new outage
			try = 0
			backoff.Reset()
			waitingSince = time.Now()
			deadline = waitingSince.Add(c.timeoutFor(method))
		}
		isQueued := end != nil && end.Err.Kind == ErrBusy
		if !c.servedAt.IsZero() && !isQueued && extensions < maxExtensions { // the time of its work was no outage
			extensions++
			waitingSince = waitingSince.Add(c.servedAt.Sub(triedAt))
			deadline = deadline.Add(c.servedAt.Sub(triedAt))
		}
		if delivered && isRetryable(err) && !errors.Is(err, ErrInterrupted) {
			err = fmt.Errorf("%w: %w", ErrInterrupted, err)
		}
		if delivered || !isRetryable(err) || !backoff.WaitBefore(context.Background(), deadline) {
			return end, err
		}
		if time.Since(waitingSince) > waitNoticeDelay {
			c.reportWait(err.Error())
		}
	}
}

// reportWait tells the user why the current call is waiting, once for each outage.
func (c *Client) reportWait(reason string) {
	if c.onWait != nil && !c.isReported {
		defer c.status.Hide()()
		c.onWait(reason)
	}
	c.isReported = true
}

// ReadAll sends call and returns all response chunks, starting over if the response is
// interrupted. Use it for reads that need the complete response.
func (c *Client) ReadAll(call *Call) ([][]byte, *End, error) { return c.read(call, math.MaxInt, nil) }

// Stream passes the chunks of a read to onChunk, which may retain them. It holds back the beginning of the response, so
// that it can start a short one over if it is interrupted.
func (c *Client) Stream(call *Call, onChunk func([]byte) error) error {
	const maxHeld = 256 << 10
	held, _, err := c.read(call, maxHeld, onChunk)
	for i := 0; i < len(held) && err == nil; i++ {
		err = onChunk(held[i])
	}
	return err
}

// read returns the chunks of a response of up to maxHeld bytes, and passes those of a longer one to onChunk.
func (c *Client) read(call *Call, maxHeld int, onChunk func([]byte) error) ([][]byte, *End, error) {
	deadline := time.Now().Add(c.timeoutFor(LookUpMethod(call.Method)))
	for backoff := newBackoff(); ; {
		var held [][]byte
		size := 0
		end, err := c.do(call, func(b []byte) (err error) {
			held = append(held, bytes.Clone(b))
			for size += len(b); size > maxHeld && len(held) > 0 && err == nil; held = held[1:] {
				err = c.hidingStatus(onChunk)(held[0])
			}
			return err
		})
		switch {
		case size > maxHeld || !errors.Is(err, ErrInterrupted):
			return held, end, err
		case !backoff.WaitBefore(context.Background(), deadline):
			return held, end, WithUnknownOutcome(call, err)
		}
	}
}

// prepare fills in the fields that every call carries.
func (c *Client) prepare(call *Call) {
	call.Version = version.Newest
	call.Token = c.token
	call.History = c.history
	call.Held = c.held
	call.Submitted = c.submitted
	if call.RequestID == ([16]byte{}) {
		call.RequestID = NewRequestID()
	}
	if call.FirstTry == 0 {
		call.FirstTry = time.Now().UnixMilli()
	}
}

// NewRequestID returns a random, unique request ID. It uses the runtime's ChaCha8 generator, which
// is seeded by the kernel at program start, because the self-tests of crypto/rand would take a
// tenth of a client's total run time.
func NewRequestID() (id [16]byte) {
	for i := range 2 {
		v := rand.Uint64()
		for k := range 8 {
			id[i*8+k] = byte(v >> (8 * k))
		}
	}
	return id
}

// tryOnce sends call once, connecting first if necessary. delivered reports whether onChunk was
// called.
func (c *Client) tryOnce(call *Call, onChunk func([]byte) error, deadline time.Time) (end *End, delivered bool, err error) {
	c.outage = ""
	c.wasServed = false
	c.servedAt = time.Time{}
	defer c.isAnswering.Store(false)
	if c.conn == nil {
		if err := c.dial(deadline); err != nil {
			return nil, false, &NoAgentError{Socket: c.path, Err: err}
		}
	}
	end, delivered, err = c.exchange(call, onChunk, deadline)
	if err != nil {
		c.Close() // the next call must not read the rest of this response
		return nil, delivered, err
	}
	if end.Err != nil {
		return end, delivered, end.Err
	}
	return end, delivered, nil
}

// exchange writes call and reads frames until the End. The boolean reports whether onChunk was
// called.
func (c *Client) exchange(call *Call, onChunk func([]byte) error, deadline time.Time) (*End, bool, error) {
	var err error
	call.AgeMS = uint64(max(0, time.Now().UnixMilli()-call.FirstTry))
	wasUncertain := call.mayBeApplied
	if !wasUncertain {
		call.UnappliedMS = call.AgeMS
	}
	if c.out, err = AppendMessage(c.out[:0], FrameCall, call); err != nil {
		return nil, false, fmt.Errorf("%s: %w", call.Method, err)
	}
	c.conn.readTimeout = idleTimeout(call.Method, deadline)
	if _, err := c.conn.Write(c.out); err != nil {
		return nil, false, newConnLostError(err)
	}
	call.mayBeApplied = true // until the agent says otherwise
	delivered := false
	var buf []byte
	for {
		kind, payload, err := ReadFrame(c.in, buf)
		if err != nil {
			if delivered {
				err = fmt.Errorf("%w: %v", ErrInterrupted, err)
			}
			return nil, delivered, newConnLostError(err)
		}
		buf = payload
		switch kind {
		case FrameChunk:
			delivered = true
			c.received.Add(int64(len(payload)))
			if err := onChunk(payload); err != nil {
				return nil, delivered, err
			}
		case FrameKeepalive:
			if len(payload) > 0 {
				c.outage = string(payload)
				c.reportWait(c.outage)
				c.conn.readTimeout = idleTimeout(call.Method, deadline) // this frame is not progress
			} else if LookUpMethod(call.Method).LongPoll {
				c.wasServed = true
				c.isReported = false
			} else {
				c.servedAt = time.Now()
			}
			c.isAnswering.Store(len(payload) == 0)
		case FrameEnd:
			end := new(End)
			if err := wire.Decode(payload, end); err != nil {
				return nil, delivered, fmt.Errorf("decode end of response to %s: %w", call.Method, err)
			}
			call.mayBeApplied = wasUncertain || delivered || end.MayBeApplied
			return end, delivered, nil
		default:
			return nil, delivered, fmt.Errorf("read response to %s: %w: kind %d", call.Method, ErrFrame, kind)
		}
	}
}

func (c *Client) dial(deadline time.Time) error {
	timeout := max(time.Until(deadline), time.Second)
	conn, err := c.dialer(c.path, timeout)
	if err != nil {
		return err
	}
	c.conn = &socket{conn: conn, writeTimeout: timeout}
	c.in = bufio.NewReader(c.conn)
	return nil
}

// timeoutFor returns the total timeout of a call to method, retries included. An outage must fail neither a job nor a
// wait for one, whereas somebody who types a query wants an answer, even in the shell of a job.
func (c *Client) timeoutFor(method MethodInfo) time.Duration {
	isQuery := c.isQuery || method.ReadOnly && !method.LongPoll
	switch {
	case c.timeout != 0:
		return c.timeout
	case c.isWaiting:
		return noTimeout
	case isQuery && (!c.inJob || c.atTerminal):
		return ReadTimeout
	case c.inJob || method.LongPoll:
		return noTimeout
	}
	return writeTimeout
}

// idleTimeout returns how long to wait for the next frame from the agent; 0 means forever. It
// extends past deadline so that the agent gives up first and its more specific error arrives.
func idleTimeout(method string, deadline time.Time) time.Duration {
	if LookUpMethod(method).LongPoll {
		return 0
	}
	left := max(time.Until(deadline), 0)
	return left + min(left, 5*time.Second) + time.Second
}

// connLostError indicates a broken connection. The call may be retried on a new one.
type connLostError struct{ err error }

func (e *connLostError) Error() string { return "connection to the agent lost: " + e.err.Error() }
func (e *connLostError) Unwrap() error { return e.err }

func newConnLostError(err error) error {
	if errors.Is(err, io.EOF) {
		err = errors.New("closed by the agent")
	}
	return &connLostError{err}
}

// isRetryable reports whether a call that failed with err may be tried again.
func isRetryable(err error) bool {
	var rpcErr *Error
	var connErr *connLostError
	var noAgent *NoAgentError
	switch {
	case errors.As(err, &rpcErr):
		return rpcErr.IsRetryable()
	case errors.As(err, &noAgent):
		return noAgent.IsTemporary()
	case errors.Is(err, ErrFrame), errors.Is(err, os.ErrDeadlineExceeded):
		return false
	}
	return errors.As(err, &connErr)
}

// newBackoff returns the waits between the tries of a call.
func newBackoff() retry.Backoff {
	return retry.Backoff{Min: 15 * time.Millisecond, Max: 960 * time.Millisecond}
}
