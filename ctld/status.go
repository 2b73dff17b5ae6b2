package ctld

import (
	"context"
	"slices"
	"sync"
	"time"

	"muster/api"
	"muster/ctld/service"
	"muster/ctld/store"
	"muster/internal/clock"
)

// statusInterval is how often a controller acts on its status.
const statusInterval = 250 * time.Millisecond

// condition holds the facts from which a controller's status follows.
type condition struct {
	stall           store.Stall
	isLeader        bool
	isCaughtUp      bool
	hasRemoteLeader bool
	hasClockJump    bool
	isHeld          bool
	missingRecords  uint64
}

func (c condition) state() api.ControllerState {
	switch {
	case c.stall == store.StallDisk:
		return api.ControllerDiskStalled
	case c.stall == store.StallNetwork:
		return api.ControllerLargePacketsLost
	case c.stall == store.StallApply:
		return api.ControllerStalled
	case c.stall == store.StallCommit:
		return api.ControllerCannotCommit
	case !c.isLeader && c.hasClockJump:
		return api.ControllerClockJump
	case !c.isLeader && !c.isCaughtUp && !c.hasRemoteLeader:
		return api.ControllerNoLeader
	case !c.isLeader && !c.isCaughtUp:
		return api.ControllerBehind
	case c.missingRecords > 0:
		return api.ControllerLedgerIncomplete
	case c.isHeld:
		return api.ControllerHeld
	case c.isLeader:
		return api.ControllerLeading
	}
	return api.ControllerFollowing
}

// isCurrent reports whether the controller's state follows the cluster's. That of a stalled leader does, until it gives way.
func (c condition) isCurrent() bool { return c.isLeader || c.isCaughtUp && c.stall == store.NoStall }

// condition waits for neither the disk nor another controller.
func (c *Controller) condition() condition {
	return condition{
		stall:           c.store.Health().Stall,
		isLeader:        c.isLeader(),
		isCaughtUp:      c.isCaughtUp(),
		hasRemoteLeader: c.hasRemoteLeader(),
		hasClockJump:    c.store.HasClockJump(),
		isHeld:          c.store.WritesBlocked(),
		missingRecords:  c.ledger.Missing(c.store.Snapshot()),
	}
}

// state returns the controller's status, which ping, /readyz, the metrics and the other controllers report.
func (c *Controller) state() api.ControllerState { return c.condition().state() }

// Controllers implements service.Core.
func (c *Controller) Controllers() []service.Controller {
	leaderName := c.store.Leader()
	health := c.store.Health()
	var out []service.Controller
	for _, m := range c.members.List() {
		info := service.Controller{Name: m.Name, Address: m.Address, Endpoints: c.members.Target(m), Voter: m.Votes, Leader: m.Name == leaderName}
		if m.Name == c.cfg.Name {
			info.Up = true
			info.State = c.state()
			info.Index = c.store.Snapshot().Index()
			info.ClockOffset = c.store.ClockOffsets()[m.Name]
			info.HasClockJump = c.store.HasClockJump()
			if info.HasClockJump {
				info.Leader = c.isLeader()
			}
		} else {
			status := c.peers.Status(m.Name)
			isSilent := slices.Contains(health.Silent, m.Name)
			if isSilent || slices.Contains(health.SmallOnly, m.Name) {
				info.BrokenLink = &api.BrokenLink{From: c.cfg.Name, To: m.Name, PassesSmallPackets: !isSilent}
			}
			info.Up = status.Connected && !isSilent
			info.State = peerState(status.State, info.Up, info.BrokenLink, health.Stall)
			info.Index = status.AppliedIndex
		}
		out = append(out, info)
	}
	return out
}

// peerState returns the state of another controller, whose last report may be out of date if the link to it is broken.
// A link that loses large packets is its fault, unless this controller's other links do too.
func peerState(reported api.ControllerState, isUp bool, link *api.BrokenLink, own store.Stall) api.ControllerState {
	switch {
	case link != nil && link.PassesSmallPackets && own != store.StallNetwork:
		return api.ControllerLargePacketsLost
	case !isUp:
		return api.ControllerUnreachable
	}
	return reported
}

// watchStatus ends the waits of a controller whose state no longer follows the cluster's, until ctx is canceled. They
// would watch a state that does not change. It does not log, because the log may be on a disk that hangs.
func (c *Controller) watchStatus(ctx context.Context) {
	for range clock.Every(ctx, statusInterval) {
		condition := c.condition()
		state := condition.state()
		var refusal *api.Error
		if !condition.isCurrent() {
			err := api.Errorf(api.ErrUnavailable, "%s", state.Describe(c.cfg.Name))
			c.waits.interrupt(err)
			if state.IsStalled() {
				refusal = err
			}
		}
		c.refusal.Store(refusal)
	}
}

// waitSet interrupts many waits at once. The zero value is ready for concurrent use.
type waitSet struct {
	mu     sync.Mutex
	ctx    context.Context // nil if no wait has begun since the last interruption
	cancel context.CancelCauseFunc
}

// join returns a context that the next call of interrupt cancels, with its error as the cause.
func (w *waitSet) join(parent context.Context) (ctx context.Context, leave func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.ctx == nil {
		w.ctx, w.cancel = context.WithCancelCause(context.Background())
	}
	shared := w.ctx
	ctx, cancel := context.WithCancelCause(parent)
	unregister := context.AfterFunc(shared, func() { cancel(context.Cause(shared)) })
	return ctx, func() {
		unregister()
		cancel(nil)
	}
}

func (w *waitSet) interrupt(cause error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.ctx != nil {
		w.cancel(cause)
		w.ctx = nil
	}
}
