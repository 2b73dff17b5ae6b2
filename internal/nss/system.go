package nss

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"

	"muster/internal/capture"
)

// exitNotFound is getent's exit status for an unknown key (getent(1)).
const exitNotFound = 2

// maxLineBytes limits the length of an entry. A group may list thousands of members.
const maxLineBytes = 4 << 20

// resolveUID looks up a user and their groups with getent, or in /etc if getent is not installed.
func resolveUID(ctx context.Context, uid uint32) (User, error) {
	get := getent
	if _, err := exec.LookPath("getent"); err != nil {
		get = readFromFile
	}
	u, err := lookupUser(ctx, uid, get)
	if err != nil {
		return u, err
	}
	limited, cancel := context.WithTimeout(ctx, groupsTimeout)
	defer cancel()
	if u.Groups, err = lookupGroups(limited, &u); err != nil {
		u.Groups = nil // a user without groups is better than no user
	}
	return u, nil
}

// ByName looks up a user by name, without groups and without caching. The error wraps ErrUnknown
// if there is no such user.
func ByName(ctx context.Context, name string) (User, error) {
	limited, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	line, err := getent(limited, "passwd", name)
	if err != nil {
		return User{}, fmt.Errorf("user %s: %w", name, err)
	}
	u, err := parseUser(line)
	if err == nil && u.Name != name { // getent interprets a numeric name as a UID
		err = fmt.Errorf("user %s: %w", name, ErrUnknown)
	}
	return u, err
}

// groupsTimeout limits the lookup of a user's groups.
const groupsTimeout = 2 * time.Second

// lookupGroups returns the sorted names of a user's groups.
func lookupGroups(ctx context.Context, u *User) ([]string, error) {
	if _, err := exec.LookPath("getent"); err != nil {
		text, err := os.ReadFile("/etc/group")
		return parseMembership(string(text), u), err
	}
	line, err := getent(ctx, "initgroups", u.Name)
	if err != nil {
		return nil, err
	}
	keys := append(strings.Fields(line)[min(1, len(strings.Fields(line))):], strconv.FormatUint(uint64(u.GID), 10))
	text, err := getentAll(ctx, "group", keys...)
	if err != nil && !errors.Is(err, ErrUnknown) { // partitions cannot refer to a group without a name
		return nil, err
	}
	var names []string
	for line := range strings.Lines(text) {
		if name, _, ok := strings.Cut(line, ":"); ok && name != "" {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

// parseMembership returns a user's groups from the contents of a group(5) file.
func parseMembership(text string, u *User) []string {
	gid := strconv.FormatUint(uint64(u.GID), 10)
	var names []string
	for line := range strings.Lines(text) {
		f := strings.Split(strings.TrimSpace(line), ":")
		if len(f) == 4 && (f[2] == gid || slices.Contains(strings.Split(f[3], ","), u.Name)) {
			names = append(names, f[0])
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// lookupUser builds a User from the passwd and group databases.
func lookupUser(ctx context.Context, uid uint32, get func(ctx context.Context, database, key string) (string, error)) (User, error) {
	line, err := get(ctx, "passwd", strconv.FormatUint(uint64(uid), 10))
	if err != nil {
		return User{}, fmt.Errorf("uid %d: %w", uid, err)
	}
	u, err := parseUser(line)
	if err != nil {
		return User{}, err
	}
	if u.UID != uid {
		return User{}, fmt.Errorf("uid %d: %w (the name service returned uid %d)", uid, ErrUnknown, u.UID)
	}
	u.Group = strconv.FormatUint(uint64(u.GID), 10)
	line, err = get(ctx, "group", u.Group)
	switch name, _, _ := strings.Cut(line, ":"); {
	case err == nil && name != "":
		u.Group = name
	case err != nil && !errors.Is(err, ErrUnknown):
		return User{}, fmt.Errorf("group %s of uid %d: %w", u.Group, uid, err)
	}
	return u, nil
}

// parseUser parses a passwd(5) line.
func parseUser(line string) (User, error) {
	f := strings.Split(line, ":")
	if len(f) != 7 || f[0] == "" {
		return User{}, fmt.Errorf("the name service returned %q, want a passwd line with 7 fields", line)
	}
	uid, err := strconv.ParseUint(f[2], 10, 32)
	gid, err2 := strconv.ParseUint(f[3], 10, 32)
	if err := errors.Join(err, err2); err != nil {
		return User{}, fmt.Errorf("passwd line of %s: %w", f[0], err)
	}
	return User{Name: f[0], UID: uint32(uid), GID: uint32(gid), Home: f[5], Shell: f[6]}, nil
}

// getent returns the entry for one key of a name service database.
func getent(ctx context.Context, database, key string) (string, error) {
	text, err := getentAll(ctx, database, key)
	if err != nil {
		return "", err
	}
	line, _, _ := strings.Cut(text, "\n")
	return line, nil
}

// getentAll returns the entries for several keys. If some are unknown, it returns the others along
// with ErrUnknown.
func getentAll(ctx context.Context, database string, keys ...string) (string, error) {
	cmd := exec.CommandContext(ctx, "getent", append([]string{database}, keys...)...)
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "LC_ALL=C"}
	cmd.WaitDelay = time.Second // a child of an NSS module may keep the pipe open
	out := capture.Head{Max: maxLineBytes * len(keys)}
	cmd.Stdout = &out
	err := cmd.Run()
	var exit *exec.ExitError
	switch {
	case out.Truncated:
		return "", fmt.Errorf("getent %s %s: more than %d bytes", database, keys[0], out.Max)
	case errors.As(err, &exit) && exit.ExitCode() == exitNotFound:
		return string(out.Bytes), ErrUnknown
	case ctx.Err() != nil:
		return "", fmt.Errorf("getent %s %s: %w", database, keys[0], ErrTimeout)
	case err != nil && !errors.Is(err, exec.ErrWaitDelay):
		return "", fmt.Errorf("getent %s %s: %w", database, keys[0], err)
	}
	return string(out.Bytes), nil
}

// readFromFile returns the line of /etc/passwd or /etc/group whose numeric ID is key.
func readFromFile(_ context.Context, database, key string) (string, error) {
	text, err := os.ReadFile("/etc/" + database)
	if err != nil {
		return "", err
	}
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSuffix(line, "\n")
		if f := strings.SplitN(line, ":", 4); len(f) == 4 && f[2] == key {
			return line, nil
		}
	}
	return "", ErrUnknown
}
