package nss

import (
	"context"
	"sync"
	"time"
)

const (
	// accountTTL bounds how long a user keeps a group after losing it.
	accountTTL        = 10 * time.Second
	maxCachedAccounts = 10_000
	// maxAccountLookups bounds the getent processes that run at once.
	maxAccountLookups = 8
)

// AccountCache looks up accounts by name, and remembers the answers for ten seconds. It is safe for
// concurrent use.
type AccountCache struct {
	lookup func(ctx context.Context, name string) (Account, error)
	now    func() time.Time
	slots  chan struct{}

	mu      sync.Mutex
	entries map[string]cachedAccount
}

type cachedAccount struct {
	account Account
	expires time.Time
}

// NewAccountCache returns a cache of the accounts that lookup, such as AccountByName, returns.
func NewAccountCache(lookup func(ctx context.Context, name string) (Account, error), now func() time.Time) *AccountCache {
	return &AccountCache{lookup: lookup, now: now, slots: make(chan struct{}, maxAccountLookups), entries: map[string]cachedAccount{}}
}

// Account returns the named account. The error wraps ErrUnknown if there is none. The caller must not
// modify the account's groups.
func (c *AccountCache) Account(ctx context.Context, name string) (Account, error) {
	if account, ok := c.cached(name); ok {
		return account, nil
	}
	select {
	case c.slots <- struct{}{}:
		defer func() { <-c.slots }()
	case <-ctx.Done():
		return Account{}, ctx.Err()
	}
	if account, ok := c.cached(name); ok { // another request has looked it up meanwhile
		return account, nil
	}
	account, err := c.lookup(ctx, name)
	if err != nil {
		return Account{}, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.entries) >= maxCachedAccounts {
		clear(c.entries)
	}
	c.entries[name] = cachedAccount{account: account, expires: c.now().Add(accountTTL)}
	return account, nil
}

func (c *AccountCache) cached(name string) (Account, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	entry, ok := c.entries[name]
	return entry.account, ok && c.now().Before(entry.expires)
}
