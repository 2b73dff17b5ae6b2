package nss

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

const (
	// MembershipTTL bounds how long a user keeps a group after losing it, like Slurm's GroupUpdateTime.
	MembershipTTL = time.Minute
	// userNameTTL bounds how long a deleted user's tokens work.
	userNameTTL = 10 * time.Second
	// Groups are seldom renamed, and looking one up fetches all of its members.
	groupNameTTL = 10 * time.Minute
)

// Limits on the wait for a lookup, counted from its start.
const (
	// ShortWait is for a request that a person is waiting for.
	ShortWait = 3 * time.Second
	// LongWait is for work in the background.
	LongWait = lookupTimeout
)

// FirstRegularUID is the default UID_MIN of login.defs(5). Lower IDs belong to system accounts.
const FirstRegularUID = 1000

// Account is a user with the user's current groups.
type Account struct {
	User
	GIDs []uint32 // see Source.GroupIDs; must not be modified
}

// PrimaryGroup returns requested if the user is root or belongs to that group, and otherwise the user's own.
func (a *Account) PrimaryGroup(requested uint32) uint32 {
	if a.UID == 0 || slices.Contains(a.GIDs, requested) {
		return requested
	}
	return a.GID
}

// Resolver caches the answers of a Source. It is safe for concurrent use.
type Resolver struct {
	Source Source // for lookups without a cache

	lookups    *lookups
	stop       context.CancelFunc
	users      *cache[uint32, User]
	userNames  *cache[string, User]
	accounts   *cache[uint32, Account]
	groupNames *cache[uint32, Group]
}

// NewResolver returns a Resolver with an empty cache. The caller must close it.
func NewResolver(source Source, now func() time.Time) *Resolver {
	ctx, stop := context.WithCancel(context.Background())
	l := &lookups{now: now, ctx: ctx}
	if editable, ok := source.(Editable); ok {
		l.editTime = editable.EditTime
		l.edited = editable.EditTime()
	}
	r := &Resolver{
		Source:     source,
		lookups:    l,
		stop:       stop,
		users:      newCache(l, MembershipTTL, source.UserByID),
		userNames:  newCache(l, userNameTTL, source.UserByName),
		groupNames: newCache(l, groupNameTTL, source.GroupByID),
	}
	r.users.keepsAnswers = true
	r.groupNames.keepsAnswers = true
	r.groupNames.expectsUnknown = true // common with Active Directory
	r.accounts = newCache(l, MembershipTTL, func(ctx context.Context, uid uint32) (Account, error) {
		u, err := source.UserByID(ctx, uid)
		if err != nil {
			return Account{}, err
		}
		gids, err := source.GroupIDs(ctx, u)
		return Account{User: u, GIDs: gids}, err
	})
	return r
}

// Close cancels the lookups in progress and waits for them.
func (r *Resolver) Close() {
	r.stop()
	r.lookups.running.Wait()
}

// User returns the user of a process that the kernel has identified. It outlasts an outage with the last known
// answer, so that running jobs can go on using commands. It waits for ShortWait.
func (r *Resolver) User(ctx context.Context, uid uint32) (User, error) {
	return r.users.get(ctx, uid, ShortWait)
}

// UserByName returns a user who exists now. It waits for ShortWait.
func (r *Resolver) UserByName(ctx context.Context, name string) (User, error) {
	return r.userNames.get(ctx, name, ShortWait)
}

// Account returns a user's groups as they were at most MembershipTTL ago.
func (r *Resolver) Account(ctx context.Context, uid uint32, wait time.Duration) (Account, error) {
	r.users.prefetch(uid) // the user's job may need it during an outage
	return r.accounts.get(ctx, uid, wait)
}

// NamedAccount is like Account for a user whom another host has identified. It returns ErrUnknown unless this host has
// the same UID for that name, because the UID may be somebody else's here.
func (r *Resolver) NamedAccount(ctx context.Context, uid uint32, name string, wait time.Duration) (Account, error) {
	account, err := r.Account(ctx, uid, wait)
	if err != nil || account.Name == name {
		return account, err
	}
	// Directories have aliases, such as names with and without a domain.
	switch alias, err := r.userNames.get(ctx, name, wait); {
	case err == nil && alias.UID == uid:
		return account, nil
	case err != nil && !errors.Is(err, ErrUnknown):
		return Account{}, err
	}
	return Account{}, fmt.Errorf("user %s: %w, which has %s for UID %d", name, ErrUnknown, account.Name, uid)
}

// GroupLabel returns the name of a group for display, or its number if the lookup fails or takes ShortWait.
func (r *Resolver) GroupLabel(ctx context.Context, gid uint32) string {
	if g, err := r.groupNames.get(ctx, gid, ShortWait); err == nil {
		return g.Name
	}
	return formatID(gid)
}

// GroupNames returns the sorted names of the groups of Account, with the number for a group that has no name. The
// list is not empty. Another host has identified the user, so both uid and name must match.
func (r *Resolver) GroupNames(ctx context.Context, uid uint32, name string, wait time.Duration) ([]string, error) {
	account, err := r.accounts.get(ctx, uid, wait)
	if err != nil {
		return nil, err
	}
	if account.Name != name {
		return nil, fmt.Errorf("user %s: %w, which has %s for UID %d", name, ErrUnknown, account.Name, uid)
	}
	for _, gid := range account.GIDs {
		r.groupNames.prefetch(gid)
	}
	names := make([]string, len(account.GIDs))
	for i, gid := range account.GIDs {
		g, err := r.groupNames.get(ctx, gid, wait)
		if errors.Is(err, ErrUnknown) {
			g.Name = formatID(gid)
		} else if err != nil {
			return nil, err
		}
		names[i] = g.Name
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}
