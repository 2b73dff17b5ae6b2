package agent

import (
	"bufio"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"strconv"
	"sync/atomic"
	"time"

	"muster/api"
	"muster/api/pb"
	"muster/api/rpc"
	"muster/internal/logbuf"
	"muster/internal/nss"
	"muster/internal/panics"
	"muster/internal/wire"
	"muster/job"
)

// Client timeouts.
const (
	idleTimeout  = 10 * time.Minute // between requests
	readTimeout  = 30 * time.Second // to finish sending a request
	writeTimeout = time.Hour        // to accept part of a response; `squeue | less` may stay open
)

// readBufferSize fits a submit request with a typical environment.
const readBufferSize = 8 << 10

// flushThreshold is how many response bytes are buffered before they are written.
const flushThreshold = 32 << 10

// conn is one client connection. It carries one request at a time.
type conn struct {
	agent        *Agent
	sock         ClientConn
	in           *bufio.Reader
	out          []byte // buffered response bytes
	user         *user
	isStep       bool // see userTable.countAsStep
	awaitsStep   bool // the last request was for a step whose job has no room for it yet
	caller       api.Caller
	callerBytes  []byte               // encoded caller, cached once its names are resolved
	agentCtx     context.Context      // the agent's lifetime
	allocations  []allocation         // allocations that end when the connection closes
	pendingSteps []api.StepEndRequest // steps that were created but not yet run
	grant        []byte               // grant of the latest step, as received from a controller
	history      uint64               // under which the IDs of the allocations and steps are valid; see api.Call
	submitted    api.JobIdentity      // see api.Call
	ranStep      bool                 // a step's goroutines may be writing to the client

	running atomic.Bool // a step is running
}

// shutdownFlushDelay is how long a stopping agent keeps relaying step output.
const shutdownFlushDelay = 300 * time.Millisecond

// serveConn serves the requests of one connection.
func (a *Agent) serveConn(ctx context.Context, sock ClientConn) {
	defer sock.Close()
	c := &conn{agent: a, sock: sock, in: bufio.NewReaderSize(sock, readBufferSize), agentCtx: ctx}
	stop := context.AfterFunc(ctx, func() {
		if c.running.Load() {
			time.Sleep(shutdownFlushDelay)
		}
		sock.Close()
	})
	defer stop()
	creds, err := sock.Credentials()
	if err != nil {
		a.config.Log.Error("agent: failed to get peer credentials", "err", err)
		return
	}
	c.caller = api.Caller{UID: creds.UID, GID: creds.GID, Host: a.config.Host, PID: creds.PID, Sender: a.senderOf(creds), BootID: a.config.BootID}
	c.user = a.users.connect(creds.UID)
	if c.user == nil {
		c.writeEnd(&api.End{Err: api.Errorf(api.ErrBusy, "too many connections to this host's agent: the limit is %d per user", maxUserConnections)})
		return
	}
	defer func() { a.users.disconnect(c.user, c.isStep) }()
	defer a.holds.set(c, hold{})
	defer c.guard(c.releaseResources)
	for {
		err := a.config.Panics.Run("agent request", func() error { return c.serveRequest(ctx) }, "uid", creds.UID)
		if _, panicked := errors.AsType[*panics.Error](err); panicked && !c.ranStep {
			c.writeEnd(&api.End{Err: api.Errorf(api.ErrInternal, "%v", err)})
		}
		if err != nil {
			if !errors.Is(err, io.EOF) && ctx.Err() == nil {
				a.config.Log.Debug("agent: connection closed with error", "uid", creds.UID, "pid", creds.PID, "err", err)
			}
			return
		}
	}
}

// guard runs f, which works for the connection, and closes the connection if f panics.
func (c *conn) guard(f func()) {
	err := c.agent.config.Panics.Run("agent request", func() error {
		f()
		return nil
	}, "uid", c.caller.UID)
	if err != nil {
		c.sock.Close()
	}
}

// serveRequest reads and answers one request. An error closes the connection.
func (c *conn) serveRequest(ctx context.Context) error {
	idle := time.Now().Add(idleTimeout)
	if len(c.allocations)+len(c.pendingSteps) > 0 { // closing the connection would end them
		idle = time.Time{}
	}
	if err := c.sock.SetReadDeadline(idle); err != nil {
		return err
	}
	length, err := c.in.Peek(4)
	if err != nil {
		return err
	}
	size := int64(binary.BigEndian.Uint32(length))
	release, err := c.user.reserveRequest(ctx, size)
	if err != nil {
		// The client reads the error only after it has written its request.
		c.sock.SetReadDeadline(time.Now().Add(readTimeout))
		io.CopyN(io.Discard, c.in, int64(len(length))+size)
		return c.refuse(err)
	}
	defer release()
	if err := c.sock.SetReadDeadline(time.Now().Add(readTimeout)); err != nil {
		return err
	}
	kind, payload, err := api.ReadFrame(c.in, nil)
	if err != nil {
		return err
	}
	var call callHeader
	if err := wire.Decode(payload, &call); err != nil || kind != api.FrameCall && kind != api.FrameHold {
		return c.refuse(api.Errorf(api.ErrInvalid, "malformed request (frame kind %d): %v", kind, err))
	}
	c.submitted = cmp.Or(call.submitted, c.submitted)
	c.history = cmp.Or(c.history, call.history)
	c.adoptAllocations(call.held)
	c.publishHolds(call.method == api.MethodAllocate.Name)
	defer c.publishHolds(false)
	if kind == api.FrameHold {
		return nil
	}
	if !c.isStep && startsStep(call.method, len(payload)) {
		c.isStep = c.agent.users.countAsStep(c.user)
	}
	if countsTowardLimit(call.method, len(payload), c.isStep) {
		if err := acquireSlot(ctx, c.user.calls); err != nil {
			return c.refuse(err)
		}
		defer func() { <-c.user.calls }()
	}
	if err := c.handleRequest(ctx, call, payload); err != nil {
		return err
	}
	if c.isStep && c.grant == nil && !c.ranStep && !c.awaitsStep {
		c.isStep = false
		if !c.agent.users.countAsCommand(c.user) {
			return errors.New("the step was refused, and its user has too many other connections")
		}
	}
	return nil
}

// refuse sends err to the client if it is an API error, and returns it so that the connection
// closes.
func (c *conn) refuse(err error) error {
	var apiErr *api.Error
	if errors.As(err, &apiErr) {
		c.writeEnd(&api.End{Err: apiErr})
	}
	return err
}

// logDenial records that the caller lacks the permission for an RPC that the agent serves itself.
func (c *conn) logDenial(method string) {
	c.agent.config.Log.Warn(logbuf.Refused, "uid", c.caller.UID, "host", c.caller.Host, "method", method)
}

// callHeader holds the fields of an api.Call that the agent needs. The rest, which may be large,
// is forwarded without decoding. The field numbers are those of api.Call.
type callHeader struct {
	method   string        `wire:"1"`
	read     api.ReadLevel `wire:"5"`
	minIndex uint64        `wire:"6"`
	history  uint64        `wire:"11"`
	held     []job.ID      `wire:"12"`

	submitted api.JobIdentity `wire:"20"`
}

// handleRequest forwards a request to a controller and streams the response back. The RPCs that are
// ServedByAgent are handled locally.
func (c *conn) handleRequest(ctx context.Context, call callHeader, payload []byte) error {
	switch call.method {
	case api.MethodRun.Name:
		return c.runStep(ctx, payload)
	case api.MethodAdopt.Name:
		return c.adopt(ctx, payload)
	case api.MethodContainerStore.Name:
		return c.locateContainers()
	}
	method := api.LookUpMethod(call.method)
	isRead := method.ReadOnly
	caller, apiErr := c.encodedCaller(ctx, isRead)
	if apiErr != nil {
		return c.writeEnd(&api.End{Err: apiErr})
	}
	if call.method == api.MethodPing.Name && call.read == api.ReadLocal {
		return c.ping(ctx, &pb.CallRequest{Call: payload, Caller: caller})
	}
	index, wroteRecently := c.user.lastWrite(time.Now())
	if isRead && index > call.minIndex {
		payload = withMinIndex(payload, index)
	}
	isLongRunning := method.LongPoll
	target := toLeader
	switch {
	case !isRead || wroteRecently || call.read == api.ReadLive:
	case isLongRunning:
		target = toLastUsed
	default:
		target = toNextInTurn
	}
	// A write must not be retried for a command that has given up: its user is told to check the effect, and would find none
	// yet. A prompt reply is still awaited, because it may grant resources that the connection has to release.
	grace := outageCheckDelay
	if isLongRunning {
		grace = 0
	}
	ctx, release := c.cancelOnHangup(ctx, grace)
	defer release()
	relay := func(b []byte) error {
		if len(b) == 0 {
			return c.writeKeepalive()
		}
		c.trackResponse(call.method, payload, b)
		return c.writeChunk(b, isLongRunning)
	}
	sent := time.Now()
	stopWatching := c.agent.upstream.watchForOutage(ctx, c.notifyOutage)
	ctx = rpc.AnnounceUpload(ctx, c.caller.UID, len(payload))
	end, err := c.agent.upstream.forward(ctx, &pb.CallRequest{Call: payload, Caller: caller}, method, target, relay)
	outage := stopWatching()
	if call.method == api.MethodComplete.Name {
		c.trackCompletion(payload, sent, err == nil && end.Err == nil)
	}
	if err != nil {
		return err
	}
	if outage != nil && end.Err != nil && end.Err.Kind == api.ErrUnavailable {
		end.Err = api.NewOutageError(outage.Summary())
	}
	c.history = cmp.Or(c.history, end.History)
	c.awaitsStep = call.method == api.MethodStep.Name && end.Err != nil && end.Err.Errno == api.CodeNodesBusy
	if !isRead && end.Err == nil {
		c.user.recordWrite(end.Index, time.Now())
	}
	end.Leader = "" // used only between agents and controllers
	return c.writeEnd(end)
}

// withMinIndex returns the encoded request with its MinIndex replaced.
func withMinIndex(payload []byte, index uint64) []byte {
	var call api.Call
	if err := wire.Decode(payload, &call); err != nil {
		return payload // let the controller report the error
	}
	call.MinIndex = index
	return wire.Encode(nil, &call)
}

// encodedCaller returns the encoded caller with its user and group names. If the name service
// fails, reads proceed with numeric names, but writes are rejected.
func (c *conn) encodedCaller(ctx context.Context, isRead bool) ([]byte, *api.Error) {
	if c.callerBytes != nil {
		return c.callerBytes, nil
	}
	caller := c.caller
	u, err := c.agent.config.Names.User(ctx, caller.UID)
	uid := strconv.FormatUint(uint64(caller.UID), 10)
	switch {
	case err == nil:
		caller.User = u.Name
		caller.Group = c.agent.config.Names.GroupLabel(ctx, caller.GID)
		c.callerBytes = wire.Encode(nil, &caller)
		return c.callerBytes, nil
	case isRead:
		caller.User = uid
		caller.Group = strconv.FormatUint(uint64(caller.GID), 10)
		return wire.Encode(nil, &caller), nil
	case errors.Is(err, nss.ErrUnknown):
		return nil, api.Reject(api.ErrDenied, api.CodeInvalidUser).WithHint("the name service of " + caller.Host + " has no user " + uid)
	}
	c.agent.config.Log.Warn("agent: failed to look up caller", "uid", caller.UID, "err", err)
	return nil, &api.Error{Kind: api.ErrUnavailable, Text: err.Error(), Hint: "try `getent passwd " + uid + "` on " + caller.Host}
}

// cancelOnHangup returns a context that is canceled if the client disconnects during a request, in which it sends
// nothing, but not before grace has passed. The returned function must be called before the next read.
func (c *conn) cancelOnHangup(ctx context.Context, grace time.Duration) (context.Context, func()) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	c.sock.SetReadDeadline(time.Time{})
	watch := time.AfterFunc(grace, func() {
		defer close(done)
		if _, err := c.in.Peek(1); err != nil {
			cancel()
		}
	})
	return ctx, func() {
		if !watch.Stop() {
			c.sock.SetReadDeadline(time.Unix(1, 0))
			<-done
		}
		cancel()
	}
}

// writeChunk buffers part of a response. It flushes when flushThreshold is reached, or at once if
// now is set because the next part may take a while.
func (c *conn) writeChunk(b []byte, now bool) error {
	var err error
	c.out, err = api.AppendFrame(c.out, api.FrameChunk, b)
	if err != nil || len(c.out) < flushThreshold && !now {
		return err
	}
	return c.flush()
}

// writeMessage is like writeChunk for the encoding of m.
func (c *conn) writeMessage(m wire.Message, now bool) error {
	var err error
	c.out, err = api.AppendMessage(c.out, api.FrameChunk, m)
	if err != nil || len(c.out) < flushThreshold && !now {
		return err
	}
	return c.flush()
}

// writeKeepalive tells the client that the response is still being prepared.
func (c *conn) writeKeepalive() error {
	var err error
	if c.out, err = api.AppendFrame(c.out, api.FrameKeepalive, nil); err != nil {
		return err
	}
	return c.flush()
}

// writeEnd completes a response and flushes it.
func (c *conn) writeEnd(e *api.End) error {
	var err error
	if c.out, err = api.AppendMessage(c.out, api.FrameEnd, e); err != nil {
		return err
	}
	return c.flush()
}

func (c *conn) flush() error {
	deadline := time.Now().Add(writeTimeout)
	if c.agent.holds.has(c) { // the client may be stopped, and closing the connection would end its allocations
		deadline = time.Time{}
	}
	if err := c.sock.SetWriteDeadline(deadline); err != nil {
		return err
	}
	_, err := c.sock.Write(c.out)
	c.out = c.out[:0]
	return err
}
