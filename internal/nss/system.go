package nss

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"time"

	"muster/internal/capture"
)

// The databases of getent(1), and its exit status for an unknown key.
const (
	passwdDB     = "passwd"
	groupDB      = "group"
	initgroupsDB = "initgroups"

	exitNotFound = 2
)

// The columns that identify an entry of passwdDB or groupDB.
const (
	nameColumn = 0
	idColumn   = 2
)

const (
	// lookupTimeout bounds one run of getent. A cold cache and hundreds of groups can take many seconds.
	lookupTimeout = 30 * time.Second
	// maxOutputBytes holds maxKeys groups of 10,000 members each.
	maxOutputBytes = 32 << 20
	// maxKeys is what a directory with a cold cache answers well within lookupTimeout.
	maxKeys = 100
)

// System is the host's name service. It reads /etc/passwd and /etc/group, and runs getent(1) for all other
// entries. It caches nothing.
type System struct{}

var _ interface {
	Source
	Editable
} = System{}

// EditTime implements Editable for the local users. A directory gives no such notice.
func (System) EditTime() time.Time {
	info, err := os.Stat("/etc/passwd")
	if err != nil {
		return time.Time{} // its return counts as an edit
	}
	return info.ModTime()
}

// User returns the user with a name or else a numeric ID, in the order of chown(1).
func (System) User(ctx context.Context, key string) (User, error) {
	return findUser(ctx, key, nameColumn, idColumn)
}

// UserByName implements Source.
func (System) UserByName(ctx context.Context, name string) (User, error) {
	u, err := findUser(ctx, name, nameColumn)
	if err == nil && u.Name != name { // another spelling
		return User{}, fmt.Errorf("user %.64s: %w", name, ErrUnknown)
	}
	return u, err
}

// UserByID implements Source.
func (System) UserByID(ctx context.Context, uid uint32) (User, error) {
	return findUser(ctx, formatID(uid), idColumn)
}

func findUser(ctx context.Context, key string, columns ...int) (User, error) {
	line, err := findEntry(ctx, passwdDB, key, columns)
	if err != nil {
		return User{}, fmt.Errorf("user %.64s: %w", key, err)
	}
	return parseUser(line)
}

// CurrentUser returns the user of this process.
func (s System) CurrentUser(ctx context.Context) (User, error) {
	return s.UserByID(ctx, uint32(os.Getuid()))
}

// Group returns the group with a name or else a numeric ID. It finds a name that consists of digits only in
// /etc/group, because no standard program asks a directory for one.
func (System) Group(ctx context.Context, key string) (Group, error) {
	return findGroup(ctx, key, nameColumn, idColumn)
}

func findGroup(ctx context.Context, key string, columns ...int) (Group, error) {
	line, err := findEntry(ctx, groupDB, key, columns)
	if err != nil {
		return Group{}, fmt.Errorf("group %.64s: %w", key, err)
	}
	roster, err := parseGroup(line)
	return roster.Group, err
}

// GroupByID implements Source.
func (System) GroupByID(ctx context.Context, gid uint32) (Group, error) {
	return findGroup(ctx, formatID(gid), idColumn)
}

// GroupIDs implements Source.
func (s System) GroupIDs(ctx context.Context, u User) ([]uint32, error) {
	gids, err := s.ListGroupIDs(ctx, []User{u})
	if err != nil {
		return nil, fmt.Errorf("groups of user %s: %w", u.Name, err)
	}
	return gids[u.Name], nil
}

// findEntry returns the line of passwdDB or groupDB that has key in one of the columns, which it tries in order.
func findEntry(ctx context.Context, database, key string, columns []int) (line string, err error) {
	for _, column := range columns {
		if line, err = searchColumn(ctx, database, key, column); !errors.Is(err, ErrUnknown) {
			break
		}
	}
	return line, err
}

func searchColumn(ctx context.Context, database, key string, column int) (line string, err error) {
	if !isValidKey(key) || column == idColumn && !isNumber(key) {
		return "", ErrUnknown
	}
	for line := range strings.Lines(readFile(database)) {
		if f := strings.SplitN(line, ":", 4); len(f) == 4 && f[column] == key && isValidKey(f[0]) {
			return line, nil
		}
	}
	query := key
	switch {
	case column == nameColumn && database == passwdDB:
		if query, err = passwdKey(ctx, key); err != nil {
			return "", err
		}
	case column == nameColumn && isNumber(key):
		return "", ErrUnknown
	}
	text, err := getent(ctx, database, query)
	line, _, _ = strings.Cut(text, "\n")
	if f := strings.SplitN(line, ":", 4); err == nil && len(f) == 4 && isNumber(key) && f[column] != key {
		return "", ErrUnknown
	}
	return line, err
}

// passwdKey returns the key with which getent finds a named user. getent takes any number for a UID, whereas id(1)
// tries it as a name first. The entry may still be another user's, so the caller must compare its name.
func passwdKey(ctx context.Context, name string) (string, error) {
	if !isNumber(name) {
		return name, nil
	}
	out, status, err := run(ctx, "id", "-u", name)
	if status == 1 || errors.Is(err, exec.ErrNotFound) {
		return name, nil // getent tells an unknown user from an unavailable service
	}
	return strings.TrimSpace(string(out.Bytes)), err
}

func isNumber(key string) bool { return strings.Trim(key, "0123456789") == "" }

// readFile returns the local file of a database, or "" if it cannot be read. getent then decides.
func readFile(database string) string {
	text, _ := os.ReadFile("/etc/" + database)
	return string(text)
}

func hasGetent() bool {
	_, err := exec.LookPath("getent")
	return err == nil
}

// getent returns the entries for some keys. If any is unknown, it returns the others along with an error.
func getent(ctx context.Context, database string, keys ...string) (string, error) {
	if !hasGetent() {
		return "", ErrUnknown
	}
	out, status, err := run(ctx, "getent", append([]string{database}, keys...)...)
	switch {
	case out.Truncated:
		return "", fmt.Errorf("%w: getent %s printed more than %d bytes", ErrUnavailable, database, out.Max)
	case status == exitNotFound: // also the status for a source that fails
		return string(out.Bytes), cmp.Or(CheckDaemons("/"), ErrUnknown)
	case err != nil:
		return "", err
	}
	return string(out.Bytes), nil
}

// run runs a program that asks the name service. status is -1 if it did not exit. Errors wrap ErrUnavailable.
func run(ctx context.Context, program string, args ...string) (out *capture.Head, status int, err error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "LC_ALL=C"}
	cmd.WaitDelay = time.Second // a child of an NSS module may keep the pipe open
	out = &capture.Head{Max: maxOutputBytes}
	cmd.Stdout = out
	err = cmd.Run()
	switch {
	case err == nil || errors.Is(err, exec.ErrWaitDelay):
		return out, 0, nil
	case ctx.Err() != nil:
		return out, -1, fmt.Errorf("%w: %s %s timed out", ErrUnavailable, program, args[0])
	}
	return out, cmd.ProcessState.ExitCode(), fmt.Errorf("%w: %s %s: %w", ErrUnavailable, program, args[0], err)
}

func parseUser(line string) (User, error) {
	f := strings.Split(strings.TrimSuffix(line, "\n"), ":")
	if len(f) != 7 || f[0] == "" {
		return User{}, malformed(passwdDB, line)
	}
	uid, uidErr := parseID(f[2])
	gid, gidErr := parseID(f[3])
	if uidErr != nil || gidErr != nil {
		return User{}, malformed(passwdDB, line)
	}
	fullName, _, _ := strings.Cut(f[4], ",")
	return User{UID: uid, GID: gid, Name: f[0], FullName: fullName, Home: f[5], Shell: f[6]}, nil
}

func parseGroup(line string) (Roster, error) {
	f := strings.SplitN(strings.TrimSuffix(line, "\n"), ":", 4)
	if len(f) != 4 || f[0] == "" {
		return Roster{}, malformed(groupDB, line)
	}
	gid, err := parseID(f[2])
	if err != nil {
		return Roster{}, malformed(groupDB, line)
	}
	members := strings.FieldsFunc(f[3], func(r rune) bool { return r == ',' })
	return Roster{Group: Group{GID: gid, Name: f[0]}, Members: members}, nil
}

func malformed(database, text string) error {
	return fmt.Errorf("%w: malformed %s entry %.100q", ErrUnavailable, database, text)
}

func parseID(text string) (uint32, error) {
	id, err := strconv.ParseUint(text, 10, 32)
	return uint32(id), err
}

func formatID(id uint32) string { return strconv.FormatUint(uint64(id), 10) }

// isValidKey reports whether key can be a name or an ID. That excludes options of getent, and the comments and
// NIS entries of the files. Names from Active Directory may contain spaces.
func isValidKey(key string) bool {
	return key != "" && len(key) <= 256 && !strings.ContainsAny(key[:1], "-+# ") && !strings.ContainsAny(key, ":\t\n\x00")
}
