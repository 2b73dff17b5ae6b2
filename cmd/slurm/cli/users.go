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

// UserExists tells whether the host knows a user, by name or number.
func UserExists(name string) bool { return known("passwd", name) }

// GroupExists is UserExists for a group.
func GroupExists(name string) bool { return known("group", name) }

// known looks an entry up by name or number, at first in the host's own file: that spares the
// start of a program for most.
func known(database, name string) bool {
	data, _ := os.ReadFile("/etc/" + database)
	for line := range strings.Lines(string(data)) {
		if f := strings.SplitN(line, ":", 4); len(f) == 4 && (f[0] == name || f[2] == name) {
			return true
		}
	}
	return exec.Command("getent", database, "--", name).Run() == nil
}

// NameOf is the name of an entry of passwd or group, or the number itself if the host has none.
func NameOf(database, number string) string {
	line, err := exec.Command("getent", database, "--", number).Output()
	if name, _, ok := strings.Cut(string(line), ":"); ok && err == nil {
		return name
	}
	return number
}

// Account is what the host knows of a user.
type Account struct {
	Name, Home string
	UID, gid   uint32
}

// LookupAccount finds a user by name or number, own if name is empty.
func LookupAccount(name string, own uint32) (*Account, error) {
	if name == "" {
		name = strconv.FormatUint(uint64(own), 10)
	}
	line, err := exec.Command("getent", "passwd", "--", name).Output()
	f := strings.Split(strings.TrimSpace(string(line)), ":")
	if err != nil || len(f) < 7 {
		return nil, fmt.Errorf("Could not find user %s", name)
	}
	uid, err := strconv.ParseUint(f[2], 10, 32)
	if err != nil {
		return nil, fmt.Errorf("the entry of user %s has no number: %w", name, err)
	}
	gid, err := strconv.ParseUint(f[3], 10, 32)
	if err != nil {
		return nil, fmt.Errorf("the entry of user %s has no group: %w", name, err)
	}
	return &Account{Name: f[0], Home: f[5], UID: uint32(uid), gid: uint32(gid)}, nil
}

// BecomeAsked is become for a user and a group as --uid and --gid name them; "": as
// it is.
func (in *Invocation) BecomeAsked(user, group string) error {
	if user == "" && group == "" {
		return nil
	}
	who := &Account{UID: in.UID, gid: uint32(os.Getgid())}
	if user != "" {
		var err error
		if who, err = LookupAccount(user, 0); err != nil {
			return &opt.OptionError{Text: "Invalid --uid specification", Code: 255}
		}
	}
	if group != "" {
		var err error
		if who.gid, err = GroupNumber(group); err != nil {
			return &opt.OptionError{Text: "Invalid --gid specification", Code: 255}
		}
	}
	return in.Become(who)
}

// GroupNumber is the gid of a group that this host knows, by name or number.
func GroupNumber(group string) (uint32, error) {
	line, err := exec.Command("getent", "group", "--", group).Output()
	if f := strings.Split(string(line), ":"); err == nil && len(f) > 2 {
		gid, err := strconv.ParseUint(f[2], 10, 32)
		return uint32(gid), err
	}
	return 0, fmt.Errorf("Invalid group id: %s", group)
}

// groupsOf are the numbers of all groups that a user is in.
func groupsOf(user string) ([]int, error) {
	if user == "" {
		return nil, nil
	}
	out, err := exec.Command("id", "-G", "--", user).Output()
	if err != nil {
		return nil, fmt.Errorf("groups of user %s: %w", user, err)
	}
	var groups []int
	for word := range strings.FieldsSeq(string(out)) {
		gid, err := strconv.Atoi(word)
		if err != nil {
			return nil, fmt.Errorf("groups of user %s: %w", user, err)
		}
		groups = append(groups, gid)
	}
	return groups, nil
}

// Become makes the rest of the command that of another user, for good: the agent
// and the files that are opened then see that user. Only root may.
func (in *Invocation) Become(who *Account) error {
	if in.UID != 0 {
		return fmt.Errorf("only root may act for user %s", who.Name)
	}
	groups, err := groupsOf(who.Name)
	if err != nil {
		return err
	}
	if err := errors.Join(syscall.Setgroups(groups), syscall.Setgid(int(who.gid)), syscall.Setuid(int(who.UID))); err != nil {
		return fmt.Errorf("becoming user %s: %w", who.Name, err)
	}
	in.UID = who.UID
	return nil
}

// ProperNames are the real names of users as this host knows them: what stands before the
// first comma in the comment of their entries. Most hosts have them in a file, which is read once;
// the name service is asked for the others, which takes longer.
func ProperNames(logins []string) map[string]string {
	names := map[string]string{}
	take := func(entries []byte) {
		for line := range strings.Lines(string(entries)) {
			if f := strings.Split(line, ":"); len(f) >= 7 {
				names[f[0]], _, _ = strings.Cut(f[4], ",")
			}
		}
	}
	file, _ := os.ReadFile("/etc/passwd")
	take(file)
	slices.Sort(logins)
	logins = slices.DeleteFunc(slices.Compact(logins), func(n string) bool {
		_, known := names[n]
		return n == "" || known
	})
	for some := range slices.Chunk(logins, 1000) {
		// It fails, too, where one of them is unknown, and prints the others.
		out, _ := exec.Command("getent", append([]string{"passwd", "--"}, some...)...).Output()
		take(out)
	}
	return names
}
