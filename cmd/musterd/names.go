package main

import (
	"context"
	"errors"
	"os"
	"strconv"

	"muster/internal/nss"
)

// nameService returns the host's name service. If that lacks the unprivileged user of this process, as it does after
// docker run --user with an arbitrary ID, the user is named by its number. That grants nothing: the user can read the
// daemon's keys.
func nameService(ctx context.Context) nss.Source {
	if _, err := (nss.System{}).CurrentUser(ctx); os.Getuid() == 0 || !errors.Is(err, nss.ErrUnknown) {
		return nss.System{}
	}
	self := nss.User{UID: uint32(os.Getuid()), GID: uint32(os.Getgid()), Name: strconv.Itoa(os.Getuid()), Home: "/", Shell: "/bin/sh"}
	return withUser{Source: nss.System{}, user: self}
}

// withUser is a name service with one more user, who has no supplementary groups.
type withUser struct {
	nss.Source
	user nss.User
}

// UserByName implements nss.Source.
func (s withUser) UserByName(ctx context.Context, name string) (nss.User, error) {
	if name == s.user.Name {
		return s.user, nil
	}
	return s.Source.UserByName(ctx, name)
}

// UserByID implements nss.Source.
func (s withUser) UserByID(ctx context.Context, uid uint32) (nss.User, error) {
	if uid == s.user.UID {
		return s.user, nil
	}
	return s.Source.UserByID(ctx, uid)
}

// GroupIDs implements nss.Source.
func (s withUser) GroupIDs(ctx context.Context, u nss.User) ([]uint32, error) {
	if u.UID == s.user.UID {
		return []uint32{u.GID}, nil
	}
	return s.Source.GroupIDs(ctx, u)
}
