package setup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"muster/api"
	"muster/api/identity"
	"muster/api/pb"
	"muster/api/rpc"
	"muster/conf"
	"muster/internal/nss"
	"muster/internal/retry"
	"muster/internal/wire"
)

// callTimeout bounds a single RPC attempt.
const callTimeout = 10 * time.Second

// Bounds on the backoff between attempts, before ±50% jitter.
const (
	initialBackoff = 50 * time.Millisecond
	maxPollBackoff = time.Second
	maxJoinBackoff = 5 * time.Second // thousands of nodes may boot at once
)

// When keepTrying first says what it waits for, and how often it repeats that.
const (
	firstNotice    = 8 * time.Second
	noticeInterval = 30 * time.Second
)

// permanentError marks an error that retry returns at once.
type permanentError struct{ error }

// keepTrying calls try until it succeeds, returns a permanentError or ctx ends. If ctx ends, it returns
// the last error from before that point, if any, which is more informative than a timeout.
// It says what it waits for, unless the wait is short.
func (h *Host) keepTrying(ctx context.Context, maxBackoff time.Duration, try func() error) error {
	var last error
	nextNotice := time.Now().Add(firstNotice)
	backoff := retry.Backoff{Min: initialBackoff, Max: maxBackoff}
	for {
		err := try()
		if err == nil {
			return nil
		}
		if permanent, ok := errors.AsType[permanentError](err); ok {
			return permanent.error
		}
		deadline, hasDeadline := ctx.Deadline() // dials fail a moment before ctx does
		isOver := ctx.Err() != nil || hasDeadline && !time.Now().Before(deadline)
		if last == nil || !isOver {
			last = err
		}
		if !isOver && time.Now().After(nextNotice) {
			h.printf("Waiting: %v", err)
			nextNotice = time.Now().Add(noticeInterval)
		}
		if !backoff.Wait(ctx) {
			return last
		}
	}
}

// needsAdministrator marks an error as permanent, unless there is no timeout. The daemons may then be children of
// this process, and must keep running for the repair.
func needsAdministrator(ctx context.Context, err error) error {
	if _, ok := ctx.Deadline(); ok {
		return permanentError{err}
	}
	return err
}

// classify marks the rejections that a retry cannot fix as permanent.
func classify(err error) error {
	apiErr, ok := errors.AsType[*api.Error](err)
	if ok && (apiErr.Kind == api.ErrDenied || apiErr.Kind == api.ErrInvalid) {
		return permanentError{err}
	}
	return err
}

// controllerClient calls the controllers with this host's certificate. It needs no agent, so it
// works before this host's services run.
type controllerClient struct {
	transport rpc.Transport
	addresses []string
}

func newControllerClient(id *identity.Identity, addresses []string) *controllerClient {
	return &controllerClient{transport: rpc.NewTransport(id), addresses: addresses}
}

// invoke sends one RPC to the first controller that accepts it.
func invoke[Request, Reply wire.Message](ctx context.Context, c *controllerClient, m api.Method[Request, Reply], request Request, reply Reply) error {
	me, err := nss.System{}.CurrentUser(ctx)
	if err != nil {
		return err
	}
	if m.ReadOnly {
		m = m.At(api.ReadLive)
	}
	call := m.NewCall(request)
	call.RequestID = api.NewRequestID()
	call.FirstTry = time.Now().UnixMilli()
	caller := api.Caller{UID: uint32(os.Geteuid()), GID: uint32(os.Getegid()), User: me.Name, Host: c.transport.Identity.Name}
	message := &pb.CallRequest{Call: wire.Encode(nil, call), Caller: wire.Encode(nil, &caller)}
	var failures []error
	for _, address := range c.addresses {
		err := c.send(ctx, address, message, reply)
		apiErr, isResponse := errors.AsType[*api.Error](err)
		if err == nil || isResponse && !apiErr.IsRetryable() {
			return err
		}
		failures = append(failures, fmt.Errorf("%s: %w", address, err))
	}
	return errors.Join(failures...)
}

func (c *controllerClient) send(ctx context.Context, address string, message *pb.CallRequest, reply wire.Message) error {
	c.awaitNames(ctx, address)
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	conn, err := c.transport.Dial(address)
	if err != nil {
		return err
	}
	defer conn.Close()
	stream, err := pb.NewControllerClient(conn).Call(ctx, message)
	if err != nil {
		return err
	}
	return rpc.ReceiveReply(stream, reply)
}

// awaitNames waits for the name servers, so that slow ones do not use up a time limit. A failure is reported by the
// call that follows.
func (c *controllerClient) awaitNames(ctx context.Context, addresses ...string) {
	for _, address := range addresses {
		first, _, _ := strings.Cut(address, ",")
		_, _ = c.transport.Network.Resolve(ctx, first)
	}
}

// probeTimeout bounds a question to controllers that need not be running.
const probeTimeout = 3 * time.Second

// handshake returns nil if any controller accepts the host's certificate, and otherwise the errors of all.
func (c *controllerClient) handshake(ctx context.Context) error {
	c.awaitNames(ctx, c.addresses...)
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	results := make(chan error, len(c.addresses))
	for _, address := range c.addresses {
		go func() { results <- c.transport.Handshake(ctx, address) }()
	}
	var failures []error
	for range c.addresses {
		err := <-results
		if err == nil {
			return nil
		}
		failures = append(failures, err)
	}
	return errors.Join(failures...)
}

// activeConfig returns the cluster's configuration.
func (c *controllerClient) activeConfig(ctx context.Context) (*conf.File, error) {
	var reply api.ConfigReply
	if err := invoke(ctx, c, api.MethodConfig, nil, &reply); err != nil {
		return nil, err
	}
	if reply.Source == "" {
		return nil, errors.New("the cluster has no configuration yet, or this user is not among its administrators")
	}
	return conf.ParseDaemons("the active configuration", []byte(reply.Source))
}

func (c *controllerClient) createToken(ctx context.Context, request *api.TokenRequest) (*api.TokenReply, error) {
	request.Verb = "create"
	reply := new(api.TokenReply)
	return reply, invoke(ctx, c, api.MethodTokens, request, reply)
}

// invokeAgent sends one RPC through the agent at socket, as a command would.
func invokeAgent[Request, Reply wire.Message](socket string, m api.Method[Request, Reply], request Request, reply Reply) error {
	client := api.New(socket)
	defer client.Close()
	client.SetTimeout(2 * time.Second)
	return m.Invoke(client, request, reply)
}
