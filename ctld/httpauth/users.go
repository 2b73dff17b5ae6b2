package httpauth

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"muster/api"
	"muster/internal/nss"
)

const (
	userTTL        = time.Minute
	maxCachedUsers = 10_000
	// maxLookups bounds the getent processes that run at once.
	maxLookups = 8
	// firstRegularUID is the default UID_MIN of login.defs(5). Lower IDs belong to system accounts.
	firstRegularUID = 1000
)

// userCache resolves the user names that portals and identity providers send.
type userCache struct {
	lookup func(ctx context.Context, name string) (nss.Account, error)
	slots  chan struct{}
	ownUID uint32 // of this process

	mu      sync.Mutex
	entries map[string]cachedUser
}

type cachedUser struct {
	account nss.Account
	expires time.Time
}

func newUserCache() *userCache {
	return &userCache{
		lookup:  nss.AccountByName,
		slots:   make(chan struct{}, maxLookups),
		ownUID:  uint32(os.Geteuid()),
		entries: map[string]cachedUser{},
	}
}

// resolve returns the named user according to the controller's name service. It refuses root and the
// controller's own system account, whose jobs could read the CA key on a host that also runs jobs.
func (c *userCache) resolve(ctx context.Context, name string) (api.Caller, error) {
	account, err := c.account(ctx, name)
	switch {
	case errors.Is(err, nss.ErrUnknown):
		return api.Caller{}, fmt.Errorf("the controller's name service has no user %q", name)
	case err != nil:
		return api.Caller{}, api.Errorf(api.ErrUnavailable, "look up user %q: %v", name, err)
	case account.UID == 0 || account.Name == "root":
		return api.Caller{}, errors.New("portals and identity providers cannot act for root")
	case account.UID == c.ownUID && account.UID < firstRegularUID:
		return api.Caller{}, fmt.Errorf("portals and identity providers cannot act for %s, the controller's own account", name)
	}
	return api.Caller{UID: account.UID, GID: account.GID, User: account.Name, Group: account.Group, Groups: account.GIDs, GroupNames: account.Groups}, nil
}

func (c *userCache) account(ctx context.Context, name string) (nss.Account, error) {
	c.mu.Lock()
	entry := c.entries[name]
	c.mu.Unlock()
	if time.Now().Before(entry.expires) {
		return entry.account, nil
	}
	select {
	case c.slots <- struct{}{}:
		defer func() { <-c.slots }()
	case <-ctx.Done():
		return nss.Account{}, ctx.Err()
	}
	account, err := c.lookup(ctx, name)
	if err != nil {
		return nss.Account{}, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.entries) >= maxCachedUsers {
		clear(c.entries)
	}
	c.entries[name] = cachedUser{account: account, expires: time.Now().Add(userTTL)}
	return account, nil
}
