package ctld

import (
	"bytes"
	"context"

	"muster/api"
	"muster/state"
)

// checkSettingsKnown refuses a configuration, or an update of jobs, of which the log would lose a setting, because not
// every controller is known to understand it (state.LeaveOut). It asks them before it refuses.
func (c *Controller) checkSettingsKnown(ctx context.Context, e state.Envelope) error {
	whole := func() bool { return bytes.Equal(state.LeaveOut(e, c.peers.fields()).Body, e.Body) }
	if e.Kind != state.KindConfigure && e.Kind != state.KindUpdate || whole() {
		return nil
	}
	c.ballots(ctx, nil)
	if whole() {
		return nil
	}
	what := "the cluster file has settings"
	if e.Kind == state.KindUpdate {
		what = "the update needs something"
	}
	return api.Errorf(api.ErrState, "%s of a recent version, and a controller is older or has not answered: "+
		"upgrade or start all controllers (scontrol ping), or remove the one that is lost", what)
}

// awaitSettingsKnown waits until checkSettingsKnown passes; its error is that of ctx.
func (c *Controller) awaitSettingsKnown(ctx context.Context, e state.Envelope) error {
	for {
		err := c.checkSettingsKnown(ctx, e)
		if err == nil {
			return nil
		}
		c.log.Warn("the new cluster waits for its controllers", "err", err)
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-c.clock.After(compareEvery):
		}
	}
}
