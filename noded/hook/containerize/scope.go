package containerize

import (
	"context"

	"muster/job"
	"muster/noded/container"
	"muster/noded/data/cache"
	"muster/noded/hook"
)

// namePrefix returns the text that turns an argument of --container-name into container.Spec.Name.
func namePrefix(a *hook.Attempt) string {
	if a.Settings.Containers.JobScope {
		return container.JobNamePrefix(job.ID(a.Key().Job))
	}
	return container.NamePrefix
}

// ScopeProvider removes the named containers of a job when it ends, if the site scopes them to the job.
type ScopeProvider struct {
	Cache *cache.Manager
}

// Bind implements hook.Provider.
func (p *ScopeProvider) Bind(a *hook.Attempt) hook.Hook {
	if !a.Settings.Containers.JobScope {
		return nil
	}
	return &scopeHook{cache: p.Cache, attempt: a}
}

type scopeHook struct {
	cache   *cache.Manager
	attempt *hook.Attempt
}

// OwnsData implements hook.DataOwner.
func (h *scopeHook) OwnsData() {}

// Setup implements hook.Hook.
func (h *scopeHook) Setup(context.Context) error { return nil }

// Teardown implements hook.Hook.
func (h *scopeHook) Teardown(ctx context.Context) error {
	a := h.attempt
	return h.cache.RemoveContainers(ctx, a.Settings.Cache, a.Launch.Uid, namePrefix(a))
}
