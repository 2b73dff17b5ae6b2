package nss

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Account is a user with the IDs of all the user's groups, as a login would set them.
type Account struct {
	User
	GIDs []uint32
}

// AccountByName is like ByName, but also looks up the user's groups. name may be untrusted.
func AccountByName(ctx context.Context, name string) (Account, error) {
	if !isValidName(name) {
		return Account{}, fmt.Errorf("user %q: %w", name, ErrUnknown)
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout+groupsTimeout)
	defer cancel()
	named, err := ByName(ctx, name)
	if err != nil {
		return Account{}, err
	}
	user, err := resolveUID(ctx, named.UID)
	if err != nil {
		return Account{}, err
	}
	line, err := getent(ctx, "initgroups", user.Name)
	if err != nil {
		return Account{}, err
	}
	account := Account{User: user, GIDs: []uint32{user.GID}}
	for field := range strings.FieldsSeq(strings.TrimPrefix(line, user.Name)) {
		if gid, err := strconv.ParseUint(field, 10, 32); err == nil && uint32(gid) != user.GID {
			account.GIDs = append(account.GIDs, uint32(gid))
		}
	}
	return account, nil
}

// Lookup returns the passwd entries of the named users, without their groups, and omits unknown
// users. The names may be untrusted.
func Lookup(ctx context.Context, names []string) (map[string]User, error) {
	users := map[string]User{}
	names = slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !isValidName(name) })
	if len(names) == 0 {
		return users, nil
	}
	text, err := getentAll(ctx, "passwd", names...)
	if err != nil && !errors.Is(err, ErrUnknown) {
		return nil, err
	}
	for line := range strings.Lines(text) {
		user, err := parseUser(strings.TrimSuffix(line, "\n"))
		if err != nil {
			return nil, err
		}
		users[user.Name] = user
	}
	return users, nil
}

// isValidName reports whether name is safe to pass to getent.
func isValidName(name string) bool {
	return name != "" && !strings.HasPrefix(name, "-") && !strings.ContainsAny(name, ": \t\n\x00")
}
