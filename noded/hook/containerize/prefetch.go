package containerize

import (
	"bytes"
	"context"
	"encoding/json"
	"log/slog"
	"os/exec"
	"path/filepath"
	"runtime"
	"syscall"

	"muster/api/pb"
	"muster/internal/nss"
	"muster/internal/siteprogram"
	"muster/noded/container"
	"muster/noded/data/cache"
	"muster/noded/hook"
	"muster/noded/shepherd"
)

// PrefetchProvider has a spare pull the images of its job, so that a recovery does not wait for them. A failure is only
// logged, because the step that needs an image pulls whatever is missing.
type PrefetchProvider struct {
	Context  context.Context // ends all pulls
	Shepherd string          // path of muster-shepherd, next to which the other programs are
	Names    *nss.Resolver
	Cache    *cache.Manager
	// SubmittedEnv returns the entries of the job environment with a hash.
	SubmittedEnv func(ctx context.Context, hash []byte) ([]string, error)
	Log          *slog.Logger

	prefetchers hook.Table[*prefetcher]
}

// Bind implements hook.Provider.
func (p *PrefetchProvider) Bind(a *hook.Attempt) hook.Hook {
	if !a.Launch.WantsSpares || a.Settings.Access.NoContainers {
		return nil
	}
	return &prefetcher{provider: p, attempt: a}
}

// Reconcile implements hook.Reconciler. A spare that replaces a node finishes its current pull, for which steps wait.
func (p *PrefetchProvider) Reconcile(d *pb.DesiredState) {
	for _, want := range d.Attempts {
		h := p.prefetchers[hook.KeyOf(want.Attempt)]
		if h == nil {
			continue
		}
		h.wanted = want.Prefetch
		if want.Termination != nil {
			h.stop()
		}
		h.pullNext()
	}
}

// prefetcher is the hook for one attempt.
type prefetcher struct {
	provider *PrefetchProvider
	attempt  *hook.Attempt
	runner   hook.Runner
	wanted   *pb.Prefetch
	next     int                // index in wanted.Images
	cancel   context.CancelFunc // nil unless a pull is running
}

var _ hook.Observer = (*prefetcher)(nil)

// Setup implements hook.Hook.
func (h *prefetcher) Setup(context.Context) error { return nil }

// Teardown implements hook.Hook.
func (h *prefetcher) Teardown(context.Context) error { return nil }

// Attach implements hook.Observer.
func (h *prefetcher) Attach(r hook.Runner) error {
	h.runner = r
	h.provider.prefetchers.Add(h.attempt, h)
	return nil
}

// Observe implements hook.Observer.
func (h *prefetcher) Observe(e hook.Event) {
	switch e {
	case hook.Started:
		h.pullNext()
	case hook.Removed:
		h.stop()
		delete(h.provider.prefetchers, h.attempt.Key())
	}
}

func (h *prefetcher) stop() {
	if h.cancel != nil {
		h.cancel()
	}
}

// pullNext starts the next pull, if there is one and the attempt is ready for it.
func (h *prefetcher) pullNext() {
	s := h.runner.Status()
	if h.cancel != nil || h.next >= len(h.wanted.GetImages()) || !s.Phase.IsActive() || s.Deadlines.Ending != nil {
		return
	}
	image, envHash := h.wanted.Images[h.next], h.wanted.EnvironmentHash
	h.next++
	ctx, cancel := context.WithCancel(h.provider.Context)
	h.cancel = cancel
	h.runner.Go(func() error { return h.pull(ctx, image, envHash) }, func(err error) {
		if err != nil && ctx.Err() == nil {
			h.provider.Log.Warn("spare failed to pull image", "job", h.attempt.Key().Job, "image", image, "err", err)
		}
		cancel()
		h.cancel = nil
		h.pullNext()
	})
}

// pull runs container.PrefetchCommand as the job's user, within the job's limits.
func (h *prefetcher) pull(ctx context.Context, image string, envHash []byte) error {
	p := h.provider
	l := h.attempt.Launch
	defer p.Cache.RequestSweep()
	caches, err := userCache(p.Cache, h.attempt.Settings.Cache, l.Uid, l.Gid)
	if err != nil {
		return err
	}
	env, err := p.SubmittedEnv(ctx, envHash)
	if err != nil {
		return err
	}
	if account, err := p.Names.User(ctx, l.Uid); err == nil { // as for a step, the job's own HOME suffices
		env = append([]string{"HOME=" + account.Home}, env...)
	}
	request, err := json.Marshal(container.Prefetch{Store: *describeStore(caches, &h.attempt.Settings.Containers), Image: image, Env: env})
	if err != nil {
		return err
	}
	cgroups, err := h.runner.ExternCgroups()
	if err != nil {
		return err
	}
	args := []string{filepath.Join(filepath.Dir(p.Shepherd), container.Program), container.PrefetchCommand}
	args = shepherd.AsUserArgs(p.Shepherd, l.Uid, l.Gid, l.Groups, args, cgroups...)
	exited := make(chan error, 1)
	go func() { // ends with the process, which may be frozen or stuck and must not delay the shutdown of noded
		runtime.LockOSThread() // Pdeathsig fires when the parent thread exits
		defer runtime.UnlockOSThread()
		exited <- siteprogram.Run(ctx, noTimeout, args, func(cmd *exec.Cmd) {
			cmd.Dir = "/"
			cmd.Env = []string{siteprogram.PathEnv()}
			cmd.Stdin = bytes.NewReader(request)
			cmd.SysProcAttr.Pdeathsig = syscall.SIGKILL
		})
	}()
	select {
	case err := <-exited:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}
