package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"muster/api"
	"muster/internal/nss"
	"muster/slurm/opt"
)

// UserExists reports whether the host may know a user by that name or numeric ID. While the name service is
// unavailable, every name passes. Inside a job, so does the job's user, because a container may lack the entry.
// For the same reason, the ID of this process always passes.
func UserExists(name string) bool {
	if name == strconv.Itoa(os.Getuid()) || name != "" && (name == os.Getenv("SLURM_JOB_USER") || name == os.Getenv("SLURM_JOB_UID")) {
		return true
	}
	_, err := nss.System{}.User(context.Background(), name)
	return !errors.Is(err, nss.ErrUnknown)
}

// KnowsUser is like UserExists, but also accepts a user who has been deleted and still has jobs in the queue.
func (in *Invocation) KnowsUser(name string) bool {
	if UserExists(name) {
		return true
	}
	var list api.JobList
	return Fetch(in, api.MethodJobs, &api.JobQuery{Users: []string{name}, AnyState: true}, &list) == nil && len(list.Jobs) > 0
}

// GroupExists is like UserExists for a group.
func GroupExists(name string) bool {
	_, err := nss.System{}.Group(context.Background(), name)
	return !errors.Is(err, nss.ErrUnknown)
}

// UserName returns the name of the user with a name or a numeric ID, or key itself if the lookup fails.
func UserName(key string) string {
	if u, err := (nss.System{}).User(context.Background(), key); err == nil {
		return u.Name
	}
	return key
}

// GroupName is like UserName for a group.
func GroupName(key string) string {
	if g, err := (nss.System{}).Group(context.Background(), key); err == nil {
		return g.Name
	}
	return key
}

// HostUID returns the ID by which the cluster knows the user of this process. That differs from the
// process's ID in a job's container with --container-remap-root.
func HostUID() uint32 {
	uid := uint32(os.Getuid())
	jobUID := os.Getenv("SLURM_JOB_UID")
	if uid != 0 || jobUID == "" {
		return uid
	}
	uidMap, _ := os.ReadFile("/proc/self/uid_map") // without it, the process counts as root
	return remappedUID(string(uidMap), jobUID)
}

// remappedUID returns jobUID if uidMap, in the format of user_namespaces(7), maps root to that user, and
// otherwise 0. Other mappings are ignored, because the whole cluster may run in a user namespace.
func remappedUID(uidMap, jobUID string) uint32 {
	uid, err := strconv.ParseUint(jobUID, 10, 32)
	if err != nil || !slices.Equal(strings.Fields(uidMap), []string{"0", jobUID, "1"}) {
		return 0
	}
	return uint32(uid)
}

// LookupUser finds a user by name or numeric ID. An empty name selects defaultUID.
func LookupUser(name string, defaultUID uint32) (*nss.User, error) {
	var u nss.User
	var err error
	if name == "" {
		name = strconv.FormatUint(uint64(defaultUID), 10)
		u, err = nss.System{}.UserByID(context.Background(), defaultUID)
	} else {
		u, err = nss.System{}.User(context.Background(), name)
	}
	if errors.Is(err, nss.ErrUnknown) {
		return nil, fmt.Errorf("Could not find user %s", name)
	}
	return &u, err
}

// SwitchUserByName calls SwitchUser for the values of --uid and --gid. It does nothing if both are
// empty; an empty user keeps the current user.
func (in *Invocation) SwitchUserByName(user, group string) error {
	if user == "" && group == "" {
		return nil
	}
	u := &nss.User{UID: in.UID, GID: uint32(os.Getgid())}
	var err error
	if user != "" {
		if u, err = LookupUser(user, 0); err != nil {
			return invalidID("--uid", err)
		}
	}
	if group != "" {
		if u.GID, err = LookupGID(group); err != nil {
			return invalidID("--gid", err)
		}
	}
	return in.SwitchUser(u)
}

func invalidID(option string, cause error) error {
	if errors.Is(cause, nss.ErrUnavailable) {
		return cause
	}
	return &opt.Error{Text: "Invalid " + option + " specification", Code: 255}
}

// LookupGID returns the ID of the group with that name or numeric ID on this host.
func LookupGID(group string) (uint32, error) {
	g, err := nss.System{}.Group(context.Background(), group)
	if errors.Is(err, nss.ErrUnknown) {
		return 0, fmt.Errorf("Invalid group id: %s", group)
	}
	return g.GID, err
}

// SwitchUser permanently changes the process's user and primary group to those of u, with the user's other
// groups, so that the agent and the file system see that user from then on. Only root may call it.
func (in *Invocation) SwitchUser(u *nss.User) error {
	if in.UID != 0 {
		return fmt.Errorf("only root may act as user %s", u.Name)
	}
	var groups []int
	if u.Name != "" {
		gids, err := nss.System{}.GroupIDs(context.Background(), *u)
		if err != nil {
			return err
		}
		for _, gid := range gids {
			groups = append(groups, int(gid))
		}
	}
	if err := errors.Join(syscall.Setgroups(groups), syscall.Setgid(int(u.GID)), syscall.Setuid(int(u.UID))); err != nil {
		return fmt.Errorf("switch to user %s: %w", u.Name, err)
	}
	in.UID = u.UID
	return nil
}

// KnownUsers returns the entries of the named users for display, without those whose lookup fails.
func KnownUsers(logins []string) map[string]nss.User {
	users, _ := nss.System{}.Users(context.Background(), logins) // a report is useful without full names
	return users
}

// FullNames maps login names to full names.
func FullNames(logins []string) map[string]string {
	names := map[string]string{}
	for login, u := range KnownUsers(logins) {
		names[login] = u.FullName
	}
	return names
}
