package setup

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"muster/api/identity"
	"muster/api/rpc"
	"muster/internal/retry"
)

// Bounds on the time between two checks of a host's certificates.
const (
	minWatchInterval = 3 * time.Second
	maxWatchInterval = time.Minute
)

// KeepUp follows a successful Up, and repeats it whenever the controllers reject one of the host's certificates, until
// ctx ends. It only prints a failure, because the host's jobs and its other role must keep running.
func (h *Host) KeepUp(ctx context.Context, o Options) {
	o.Create = false
	backoff := retry.Backoff{Min: initialBackoff, Max: maxWatchInterval}
	for h.awaitRejection(ctx, o.Roles) {
		if err := h.Up(ctx, o); err != nil && ctx.Err() == nil {
			h.printf("Waiting: %v", err)
			backoff.Wait(ctx)
		}
	}
}

// watchCertificate returns a context that ends with the cause rpc.ErrCertificateRejected if the controllers reject the
// certificate of role, and a secret could replace it. The caller must call stop.
func (h *Host) watchCertificate(ctx context.Context, o *Options, role identity.Role) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() {
		if o.hasSecrets() && h.awaitRejection(ctx, []identity.Role{role}) {
			cancel(rpc.ErrCertificateRejected)
		}
	})
	return ctx, func() {
		cancel(nil)
		watcher.Wait()
	}
}

// awaitRejection returns true once the controllers reject the certificate of one of roles, or false when ctx ends.
func (h *Host) awaitRejection(ctx context.Context, roles []identity.Role) bool {
	backoff := retry.Backoff{Min: minWatchInterval, Max: maxWatchInterval}
	for backoff.Wait(ctx) {
		s, _ := h.loadSettings() // Up reports damaged files
		members, _ := h.members()
		for _, m := range members {
			if slices.Contains(roles, m.id.Role) && errors.Is(newControllerClient(m.id, s.Controllers).handshake(ctx), rpc.ErrCertificateRejected) {
				return true
			}
		}
	}
	return false
}
