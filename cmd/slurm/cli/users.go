package cli

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"muster/api/slurm/opt"
)

// UserExists reports whether the host knows a user by that name or numeric ID. Inside a job, the job's
// user counts as known, because a container may lack the passwd entry.
func UserExists(name string) bool {
	isJobUser := name == os.Getenv("SLURM_JOB_USER") || name == os.Getenv("SLURM_JOB_UID")
	return name != "" && isJobUser || entryExists("passwd", name)
}

// GroupExists reports whether the host knows a group by that name or numeric ID.
func GroupExists(name string) bool { return entryExists("group", name) }

// entryExists reports whether database ("passwd" or "group") has an entry with that name or
// numeric ID. It checks the file in /etc first, which usually avoids running getent.
func entryExists(database, name string) bool {
	data, _ := os.ReadFile("/etc/" + database)
	for line := range strings.Lines(string(data)) {
		if f := strings.SplitN(line, ":", 4); len(f) == 4 && (f[0] == name || f[2] == name) {
			return true
		}
	}
	return exec.Command("getent", database, "--", name).Run() == nil
}

// LookupName returns the name for a numeric ID in database ("passwd" or "group"), or the ID itself
// if the host has no such entry.
func LookupName(database, number string) string {
	line, err := exec.Command("getent", database, "--", number).Output()
	if name, _, ok := strings.Cut(string(line), ":"); ok && err == nil {
		return name
	}
	return number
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

// User is a user's passwd entry on this host.
type User struct {
	Name, Home string
	UID, gid   uint32
}

// LookupUser finds a user by name or numeric ID. An empty name selects defaultUID.
func LookupUser(name string, defaultUID uint32) (*User, error) {
	if name == "" {
		name = strconv.FormatUint(uint64(defaultUID), 10)
	}
	line, err := exec.Command("getent", "passwd", "--", name).Output()
	f := strings.Split(strings.TrimSpace(string(line)), ":")
	if err != nil || len(f) < 7 {
		return nil, fmt.Errorf("Could not find user %s", name)
	}
	uid, err := strconv.ParseUint(f[2], 10, 32)
	if err != nil {
		return nil, fmt.Errorf("parse UID of user %s: %w", name, err)
	}
	gid, err := strconv.ParseUint(f[3], 10, 32)
	if err != nil {
		return nil, fmt.Errorf("parse GID of user %s: %w", name, err)
	}
	return &User{Name: f[0], Home: f[5], UID: uint32(uid), gid: uint32(gid)}, nil
}

// SwitchUserByName calls SwitchUser for the values of --uid and --gid. It does nothing if both are
// empty; an empty user keeps the current user.
func (in *Invocation) SwitchUserByName(user, group string) error {
	if user == "" && group == "" {
		return nil
	}
	u := &User{UID: in.UID, gid: uint32(os.Getgid())}
	if user != "" {
		var err error
		if u, err = LookupUser(user, 0); err != nil {
			return &opt.Error{Text: "Invalid --uid specification", Code: 255}
		}
	}
	if group != "" {
		var err error
		if u.gid, err = LookupGID(group); err != nil {
			return &opt.Error{Text: "Invalid --gid specification", Code: 255}
		}
	}
	return in.SwitchUser(u)
}

// LookupGID returns the ID of the group with that name or numeric ID on this host.
func LookupGID(group string) (uint32, error) {
	line, err := exec.Command("getent", "group", "--", group).Output()
	if f := strings.Split(string(line), ":"); err == nil && len(f) > 2 {
		gid, err := strconv.ParseUint(f[2], 10, 32)
		return uint32(gid), err
	}
	return 0, fmt.Errorf("Invalid group id: %s", group)
}

// lookupGroupIDs returns the IDs of all groups that user belongs to.
func lookupGroupIDs(user string) ([]int, error) {
	if user == "" {
		return nil, nil
	}
	out, err := exec.Command("id", "-G", "--", user).Output()
	if err != nil {
		return nil, fmt.Errorf("list groups of user %s: %w", user, err)
	}
	var groups []int
	for word := range strings.FieldsSeq(string(out)) {
		gid, err := strconv.Atoi(word)
		if err != nil {
			return nil, fmt.Errorf("parse groups of user %s: %w", user, err)
		}
		groups = append(groups, gid)
	}
	return groups, nil
}

// SwitchUser permanently changes the process's user and groups to those of u, so that the agent
// and the file system see that user from then on. Only root may call it.
func (in *Invocation) SwitchUser(u *User) error {
	if in.UID != 0 {
		return fmt.Errorf("only root may act as user %s", u.Name)
	}
	groups, err := lookupGroupIDs(u.Name)
	if err != nil {
		return err
	}
	if err := errors.Join(syscall.Setgroups(groups), syscall.Setgid(int(u.gid)), syscall.Setuid(int(u.UID))); err != nil {
		return fmt.Errorf("switch to user %s: %w", u.Name, err)
	}
	in.UID = u.UID
	return nil
}

// FullNames maps login names to full names, taken from the GECOS field up to its first comma. It
// reads /etc/passwd once and asks the slower name service only for the remaining logins. It
// reorders and overwrites logins.
func FullNames(logins []string) map[string]string {
	names := map[string]string{}
	addEntries := func(entries []byte) {
		for line := range strings.Lines(string(entries)) {
			if f := strings.Split(line, ":"); len(f) >= 7 {
				names[f[0]], _, _ = strings.Cut(f[4], ",")
			}
		}
	}
	file, _ := os.ReadFile("/etc/passwd")
	addEntries(file)
	slices.Sort(logins)
	logins = slices.DeleteFunc(slices.Compact(logins), func(n string) bool {
		_, known := names[n]
		return n == "" || known
	})
	for batch := range slices.Chunk(logins, 1000) {
		// getent fails if any name is unknown, but still prints the others.
		out, _ := exec.Command("getent", append([]string{"passwd", "--"}, batch...)...).Output()
		addEntries(out)
	}
	return names
}
