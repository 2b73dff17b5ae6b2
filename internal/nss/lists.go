package nss

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Users returns the users with exactly the given names. After an error, it returns those that it has found so far.
func (s System) Users(ctx context.Context, names []string) (map[string]User, error) {
	found, err := s.ListUsers(ctx, names)
	isWanted := map[string]bool{}
	for _, name := range names {
		isWanted[name] = true
	}
	users := map[string]User{}
	for _, u := range found {
		if isWanted[u.Name] {
			users[u.Name] = u
		}
	}
	return users, err
}

// ListUsers implements Source. After an error, it returns the users that it has found so far.
func (System) ListUsers(ctx context.Context, names []string) ([]User, error) {
	return listEntries(ctx, passwdDB, names, parseUser)
}

// ListGroups implements Source. It finds a name that consists of digits only in /etc/group.
func (System) ListGroups(ctx context.Context, names []string) ([]Roster, error) {
	return listEntries(ctx, groupDB, names, parseGroup)
}

// listEntries returns the named entries of passwdDB or groupDB.
func listEntries[E any](ctx context.Context, database string, names []string, parse func(string) (E, error)) (found []E, err error) {
	missing := map[string]bool{}
	isWanted := map[string]bool{} // in lower case
	for _, name := range names {
		if isValidKey(name) {
			missing[name] = true
			isWanted[strings.ToLower(name)] = true
		}
	}
	for line := range strings.Lines(readFile(database)) {
		if name, _, _ := strings.Cut(line, ":"); missing[name] {
			if entry, err := parse(line); err == nil {
				found = append(found, entry)
				delete(missing, name)
			}
		}
	}
	keys := slices.Sorted(maps.Keys(missing))
	for i := 0; i < len(keys) && database == passwdDB; i++ {
		if keys[i], err = passwdKey(ctx, keys[i]); err != nil {
			return found, err
		}
	}
	for batch := range slices.Chunk(keys, maxKeys) {
		text, lookupErr := getent(ctx, database, batch...)
		for line := range strings.Lines(text) {
			if name, _, _ := strings.Cut(line, ":"); !isWanted[strings.ToLower(name)] {
				continue // getent has taken a number for an ID
			}
			entry, err := parse(line)
			if err != nil {
				return found, err
			}
			found = append(found, entry)
		}
		if lookupErr != nil && !errors.Is(lookupErr, ErrUnknown) {
			return found, lookupErr
		}
	}
	return found, nil
}

// ListGroupIDs implements Source.
func (System) ListGroupIDs(ctx context.Context, users []User) (map[string][]uint32, error) {
	all := map[string][]uint32{}
	for batch := range slices.Chunk(users, maxKeys) {
		lists, err := listMemberships(ctx, batch)
		if err != nil {
			return nil, err
		}
		for i, u := range batch {
			gids := []uint32{u.GID}
			for _, field := range lists[i] {
				gid, err := parseID(field)
				if err != nil {
					return nil, malformed(initgroupsDB, field)
				}
				gids = append(gids, gid)
			}
			slices.Sort(gids)
			all[u.Name] = slices.Compact(gids)
		}
	}
	return all, nil
}

// listMemberships returns, for each user, the numeric IDs of the groups that list the user as a member.
func listMemberships(ctx context.Context, users []User) (lists [][]string, err error) {
	var names []string
	for _, u := range users {
		names = append(names, u.Name)
	}
	if !hasGetent() {
		lists = make([][]string, len(users))
		for line := range strings.Lines(readFile(groupDB)) {
			roster, _ := parseGroup(line) // a malformed line has no members
			for i, name := range names {
				if slices.Contains(roster.Members, name) {
					lists[i] = append(lists[i], formatID(roster.GID))
				}
			}
		}
		return lists, nil
	}
	// initgroups(3) skips a source that fails. Its daemon may stop or start meanwhile, so check twice.
	if err := CheckDaemons("/"); err != nil {
		return nil, err
	}
	text, err := getent(ctx, initgroupsDB, names...)
	if err != nil {
		return nil, err
	}
	lines := slices.Collect(strings.Lines(text))
	if len(lines) != len(names) {
		return nil, fmt.Errorf("%w: getent %s printed %d lines for %d users", ErrUnavailable, initgroupsDB, len(lines), len(names))
	}
	for i, line := range lines {
		lists = append(lists, strings.Fields(strings.TrimPrefix(line, names[i])))
	}
	return lists, CheckDaemons("/")
}
