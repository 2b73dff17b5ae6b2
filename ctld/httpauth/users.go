package httpauth

import (
	"context"
	"errors"
	"fmt"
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
)

// userCache resolves the user names that portals and identity providers send.
type userCache struct {
	lookup func(ctx context.Context, name string) (nss.Account, error)
	slots  chan struct{}

	mu      sync.Mutex
	entries map[string]cachedUser
}

type cachedUser struct {
	account nss.Account
	expires time.Time
}

func newUserCache() *userCache {
	return &userCache{lookup: nss.AccountByName, slots: make(chan struct{}, maxLookups), entries: map[string]cachedUser{}}
}

// resolve returns the named user according to the controller's name service. It refuses root.
func (c *userCache) resolve(ctx context.Context, name string) (api.Caller, error) {
	account, err := c.account(ctx, name)
	switch {
	case errors.Is(err, nss.ErrUnknown):
		return api.Caller{}, fmt.Errorf("the controller's name service has no user %q", name)
	case err != nil:
		return api.Caller{}, api.Errorf(api.ErrUnavailable, "look up user %q: %v", name, err)
	case account.UID == 0 || account.Name == "root":
		return api.Caller{}, errors.New("portals and identity providers cannot act for root")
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
