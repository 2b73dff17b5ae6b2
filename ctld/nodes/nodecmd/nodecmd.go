// Package nodecmd declares the one-off commands that the leader sends to node daemons, and sends them.
//
// Each function in commands.go builds one [Command], with its message, its timeout and the validation of
// its result. Results are untrusted, because a node may be compromised.
package nodecmd

import (
	"context"
	"fmt"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"muster/api/pb"
	"muster/ctld/flowcontrol"
)

// Sender carries commands to the node daemons.
type Sender interface {
	// SendCommand sends cmd to a node and waits for the result. It does not modify cmd. The error is an
	// api.ErrState if the node is not connected or the command failed, and an api.ErrUnavailable if ctx is
	// done first or this controller is not the leader.
	SendCommand(ctx context.Context, node string, cmd *pb.NodeCommand) (*pb.NodeCommandResult, error)
}

// Command is a command whose result has type R. It may be sent any number of times.
type Command[R any] struct {
	Message *pb.NodeCommand

	timeout time.Duration // 0 leaves the deadline to the caller
	decode  func(node string, result *pb.NodeCommandResult) (R, error)
}

// Send sends the command to a node and returns its result. A request gives up its CPU slot meanwhile.
func (c Command[R]) Send(ctx context.Context, s Sender, node string) (R, error) {
	defer flowcontrol.Yield(ctx)()
	return c.Exchange(ctx, s, node)
}

// Exchange is like Send for a goroutine that does not hold a request's CPU slot.
func (c Command[R]) Exchange(ctx context.Context, s Sender, node string) (R, error) {
	ctx, cancel := c.withTimeout(ctx)
	defer cancel()
	result, err := s.SendCommand(ctx, node, c.Message)
	if err != nil || c.decode == nil {
		var zero R
		return zero, err
	}
	return c.decode(node, result)
}

// SendAll sends the command to nodes with FanOut. The command's timeout applies to all of them together.
func (c Command[R]) SendAll(ctx context.Context, s Sender, nodes []string) []Reply[R] {
	defer flowcontrol.Yield(ctx)()
	ctx, cancel := c.withTimeout(ctx)
	defer cancel()
	return FanOut(nodes, func(node string) (R, error) { return c.Exchange(ctx, s, node) })
}

func (c Command[R]) withTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	if c.timeout == 0 {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, c.timeout)
}

// Reply is the response of one host. Result is meaningful only if Err is nil.
type Reply[R any] struct {
	Result R
	Err    error
}

// MaxConcurrent is the number of hosts that one FanOut waits for at a time.
const MaxConcurrent = 512

// FanOut calls ask for each host, for at most MaxConcurrent at a time, and returns the replies in the order
// of hosts. A panic in ask is repeated on the caller's goroutine, where it can be recovered.
func FanOut[Host, R any](hosts []Host, ask func(Host) (R, error)) []Reply[R] {
	replies := make([]Reply[R], len(hosts))
	slots := make(chan struct{}, MaxConcurrent)
	var failure atomic.Value
	var wg sync.WaitGroup
	for i, host := range hosts {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() {
				if value := recover(); value != nil {
					failure.Store(fmt.Sprintf("%v\n%s", value, debug.Stack()))
				}
				<-slots
			}()
			replies[i].Result, replies[i].Err = ask(host)
		})
	}
	wg.Wait()
	if value := failure.Load(); value != nil {
		panic(value)
	}
	return replies
}
