package containerize

import (
	"sync"

	"muster/api"
	"muster/conf/settings"
	"muster/job"
	"muster/noded/container"
	"muster/noded/data/cache"
)

// Locator tells the enroot command, which may run outside any job, where a user's containers are. The zero value is
// ready for use, and safe for concurrent use.
type Locator struct {
	mu       sync.Mutex
	cache    *cache.Manager
	settings *settings.Node
}

// Configure applies the node's current settings.
func (l *Locator) Configure(m *cache.Manager, s *settings.Node) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.cache = m
	l.settings = s
}

// Locate creates the user's directory in the cache if necessary, and describes it.
func (l *Locator) Locate(uid, gid uint32) (*api.ContainerStore, *api.Error) {
	l.mu.Lock()
	m, s := l.cache, l.settings
	l.mu.Unlock()
	if s == nil {
		return nil, api.Errorf(api.ErrUnavailable, "the node daemon has not yet received its configuration")
	}
	if s.Access.NoContainers {
		return nil, api.Errorf(api.ErrDenied, "%v", job.ErrContainersDisabled)
	}
	c, err := userCache(m, s.Cache, uid, gid)
	if err != nil {
		return nil, api.Errorf(api.ErrInvalid, "%v", err)
	}
	return describeStore(c, &s.Containers), nil
}

func describeStore(c container.Cache, site *settings.Containers) *api.ContainerStore {
	return &api.ContainerStore{
		Dir:                c.Dir,
		MaxBytes:           c.MaxBytes,
		SharedDir:          c.SharedDir,
		SharedMaxBytes:     c.SharedMaxBytes,
		InsecureRegistries: site.InsecureRegistries,
		InternalRegistries: site.InternalRegistries,
		Mirrors:            site.Mirrors,
	}
}
