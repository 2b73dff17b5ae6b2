// Package nsstest provides a name service in memory, which tests can change and make fail.
package nsstest

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"muster/internal/nss"
	"muster/internal/setof"
)

// Directory implements nss.Source. A user's primary group has the user's ID and name. The zero value is empty.
type Directory struct {
	mu     sync.Mutex
	users  map[uint32]nss.Account
	groups map[uint32]string
	err    error

	// HidesMembers makes groups list nobody, like SSSD with ignore_group_members. Set it before the first lookup.
	HidesMembers bool
}

// SetUser adds a user or replaces the user's supplementary groups.
func (d *Directory) SetUser(uid uint32, name string, groups ...nss.Group) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.users == nil {
		d.users = map[uint32]nss.Account{}
		d.groups = map[uint32]string{}
	}
	account := nss.Account{User: nss.User{UID: uid, GID: uid, Name: name, Home: "/", Shell: "/bin/sh"}}
	for _, g := range append(slices.Clip(groups), nss.Group{GID: uid, Name: name}) {
		d.groups[g.GID] = g.Name
		account.GIDs = append(account.GIDs, g.GID)
	}
	slices.Sort(account.GIDs)
	d.users[uid] = account
}

// DeleteUser removes a user.
func (d *Directory) DeleteUser(uid uint32) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.users, uid)
}

// DeleteGroup makes a group unknown until SetUser names it again.
func (d *Directory) DeleteGroup(gid uint32) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.groups, gid)
}

// Fail makes all lookups return err. nil ends that.
func (d *Directory) Fail(err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.err = err
}

func (d *Directory) find(matches func(nss.User) bool) (nss.Account, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.err != nil {
		return nss.Account{}, d.err
	}
	for _, account := range d.users {
		if matches(account.User) {
			return account, nil
		}
	}
	return nss.Account{}, nss.ErrUnknown
}

// UserByName implements nss.Source.
func (d *Directory) UserByName(_ context.Context, name string) (nss.User, error) {
	account, err := d.find(func(u nss.User) bool { return u.Name == name })
	return account.User, err
}

// UserByID implements nss.Source.
func (d *Directory) UserByID(_ context.Context, uid uint32) (nss.User, error) {
	account, err := d.find(func(u nss.User) bool { return u.UID == uid })
	return account.User, err
}

// GroupIDs implements nss.Source.
func (d *Directory) GroupIDs(_ context.Context, user nss.User) ([]uint32, error) {
	account, err := d.find(func(u nss.User) bool { return u.UID == user.UID })
	return account.GIDs, err
}

// GroupByID implements nss.Source. A group whose name is "" is unknown.
func (d *Directory) GroupByID(_ context.Context, gid uint32) (nss.Group, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.err == nil && d.groups[gid] == "" {
		return nss.Group{}, fmt.Errorf("group %d: %w", gid, nss.ErrUnknown)
	}
	return nss.Group{GID: gid, Name: d.groups[gid]}, d.err
}

// ListUsers implements nss.Source.
func (d *Directory) ListUsers(_ context.Context, names []string) (users []nss.User, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	wanted := setof.List(names)
	for _, account := range d.users {
		if wanted[account.Name] && d.err == nil {
			users = append(users, account.User)
		}
	}
	return users, d.err
}

// ListGroups implements nss.Source. As in a real directory, a group does not list those for whom it is the primary one.
func (d *Directory) ListGroups(_ context.Context, names []string) (rosters []nss.Roster, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	members := map[uint32][]string{}
	for _, account := range d.users {
		for _, gid := range account.GIDs {
			if gid != account.GID && !d.HidesMembers {
				members[gid] = append(members[gid], account.Name)
			}
		}
	}
	wanted := setof.List(names)
	for gid, name := range d.groups {
		if wanted[name] && d.err == nil {
			rosters = append(rosters, nss.Roster{Group: nss.Group{GID: gid, Name: name}, Members: members[gid]})
		}
	}
	return rosters, d.err
}

// ListGroupIDs implements nss.Source.
func (d *Directory) ListGroupIDs(_ context.Context, users []nss.User) (map[string][]uint32, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	gids := map[string][]uint32{}
	for _, u := range users {
		gids[u.Name] = d.users[u.UID].GIDs
	}
	return gids, d.err
}
