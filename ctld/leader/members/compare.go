// Package members keeps the users of accounts in step with the Unix groups that the accounts name.
//
// A group's entry is enough to add a user, but not to remove one, because a directory may list only some members or none.
// A user leaves only if the user's own list of groups agrees, and goes on agreeing; see Follower. Those whom no entry
// lists are added when they first submit a job; see Enroll.
package members

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"muster/accounting"
	"muster/internal/naming"
	"muster/internal/nss"
)

// Difference says how the users of an account differ from the members of its groups.
type Difference struct {
	Account string
	Users   int // the number that it has
	Joined  []accounting.Member
	Left    []accounting.Member
	// UnknownGroups holds those of its groups that the name service lacks. If there is one, nobody has left.
	UnknownGroups []string
}

// Compare looks up the groups of some accounts of a registry, and returns one Difference for each account.
func Compare(ctx context.Context, source nss.Source, registry *accounting.Registry, accounts []*accounting.Association) ([]Difference, error) {
	var groupNames []string
	for _, a := range accounts {
		groupNames = append(groupNames, a.Groups...)
	}
	rosters, err := source.ListGroups(ctx, groupNames)
	if err != nil {
		return nil, fmt.Errorf("look up the groups of accounts: %w", err)
	}
	groups := map[string]nss.Roster{}
	for _, g := range rosters {
		groups[g.Name] = g
	}
	claims := make([]claim, len(accounts))
	var doubtful []string
	for i, a := range accounts {
		claims[i] = newClaim(a, registry.Members(a.Account), groups)
		doubtful = append(append(doubtful, claims[i].newcomers...), claims[i].unlisted...)
	}
	users, err := LookUpUsers(ctx, source, doubtful)
	if err != nil {
		return nil, fmt.Errorf("look up the members of accounts: %w", err)
	}
	var unlisted []nss.User
	for _, c := range claims {
		for _, name := range c.unlisted {
			if u, ok := users.exact[name]; ok {
				unlisted = append(unlisted, u)
			}
		}
	}
	gids, err := source.ListGroupIDs(ctx, unlisted)
	if err != nil {
		return nil, fmt.Errorf("look up the groups of the members of accounts: %w", err)
	}
	differences := make([]Difference, len(claims))
	for i := range claims {
		differences[i] = claims[i].verify(registry, users, gids)
	}
	return differences, nil
}

// claim is a Difference according to the entries of the groups alone.
type claim struct {
	Difference
	gids                []uint32
	newcomers, unlisted []string
}

// newClaim compares the sorted names of an account's users with its groups.
func newClaim(a *accounting.Association, users []string, groups map[string]nss.Roster) claim {
	c := claim{Difference: Difference{Account: a.Account, Users: len(users)}}
	var listed []string
	for _, name := range a.Groups {
		g, ok := groups[name]
		if !ok {
			c.UnknownGroups = append(c.UnknownGroups, name)
			continue
		}
		c.gids = append(c.gids, g.GID)
		listed = append(listed, g.Members...)
	}
	slices.Sort(listed)
	c.newcomers = without(slices.Compact(slices.Clone(listed)), users)
	if len(c.UnknownGroups) == 0 {
		c.unlisted = without(users, listed)
	}
	return c
}

// without returns the names that are not in a sorted list.
func without(names, sorted []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		_, found := slices.BinarySearch(sorted, name)
		return found
	})
}

// verify keeps the newcomers who exist, and the unlisted users who do not exist or whose own groups agree.
func (c *claim) verify(registry *accounting.Registry, users *Users, gids map[string][]uint32) Difference {
	d := c.Difference
	for _, listed := range c.newcomers {
		name, ok := users.Spelling(listed)
		if ok && !registry.IsMember(name, d.Account) && naming.Check(naming.User, name) == nil {
			d.Joined = append(d.Joined, accounting.Member{Account: d.Account, User: name})
		}
	}
	for _, name := range c.unlisted {
		isInGroup := slices.ContainsFunc(gids[name], func(gid uint32) bool { return slices.Contains(c.gids, gid) })
		if isRootsOwn := name == "root" && d.Account == accounting.RootAccount; !isInGroup && !isRootsOwn {
			d.Left = append(d.Left, accounting.Member{Account: d.Account, User: name})
		}
	}
	return d
}

// Users holds the answer of the name service for some names.
type Users struct {
	exact  map[string]nss.User
	folded map[string]string // the spelling of a name in lower case
}

// LookUpUsers asks the name service for the given names.
func LookUpUsers(ctx context.Context, source nss.Source, names []string) (*Users, error) {
	users := &Users{exact: map[string]nss.User{}, folded: map[string]string{}}
	if len(names) == 0 {
		return users, nil
	}
	found, err := source.ListUsers(ctx, names)
	for _, u := range found {
		users.exact[u.Name] = u
		users.folded[strings.ToLower(u.Name)] = u.Name
	}
	return users, err
}

// Spelling returns the name that the name service has for a user whose name may be in another case.
func (u *Users) Spelling(name string) (spelled string, isKnown bool) {
	if _, ok := u.exact[name]; ok {
		return name, true
	}
	spelled, isKnown = u.folded[strings.ToLower(name)]
	return spelled, isKnown
}
