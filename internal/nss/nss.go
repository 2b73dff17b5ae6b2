// Package nss looks up users and groups in the host's name service (files, LDAP, SSSD), from programs that are
// built without cgo. Commands use [System], and daemons a [Resolver], which caches the answers.
//
// A lookup has three outcomes: an answer, [ErrUnknown] or [ErrUnavailable]. A failure is never an empty result.
// ErrUnknown is not proof, however. The C library and SSSD also give that answer for an entry that they have
// not cached while the directory server is unreachable.
package nss

import (
	"context"
	"errors"
)

// User is an entry of passwd(5).
type User struct {
	UID, GID    uint32
	Name        string
	FullName    string // the GECOS field up to its first comma
	Home, Shell string
}

// Group is an entry of group(5), without the members.
type Group struct {
	GID  uint32
	Name string
}

// Roster is a group with the users that its entry lists. It lacks those for whom it is the primary group, and some
// directories omit others or all of them; see Source.ListGroupIDs.
type Roster struct {
	Group
	Members []string
}

// Errors that those of a lookup wrap.
var (
	ErrUnknown     = errors.New("not found in the name service")
	ErrUnavailable = errors.New("the name service is unavailable")
)

// Source is a name service. Its methods are safe for concurrent use, and accept untrusted arguments.
type Source interface {
	UserByName(ctx context.Context, name string) (User, error)
	UserByID(ctx context.Context, uid uint32) (User, error)
	GroupByID(ctx context.Context, gid uint32) (Group, error)
	// GroupIDs returns the groups that a login would give u, including the primary one, in ascending order.
	GroupIDs(ctx context.Context, u User) ([]uint32, error)

	// The following methods look up many entries at once. They omit the unknown ones.

	// ListUsers returns the named users. A directory that ignores case may spell a name differently.
	ListUsers(ctx context.Context, names []string) ([]User, error)
	// ListGroups is like ListUsers for groups.
	ListGroups(ctx context.Context, names []string) ([]Roster, error)
	// ListGroupIDs returns the GroupIDs of each user, by name.
	ListGroupIDs(ctx context.Context, users []User) (map[string][]uint32, error)
}
