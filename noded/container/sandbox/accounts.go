package sandbox

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"muster/internal/atomicfile"
	"muster/noded/container"
)

const (
	passwdFile  = "/etc/passwd"
	groupFile   = "/etc/group"
	shadowFile  = "/etc/shadow"
	gshadowFile = "/etc/gshadow"
	skeletonDir = "/etc/skel"
	aptDir      = "/etc/apt/apt.conf.d"

	defaultShell = "/bin/sh"
	overflowID   = 65534 // owns, in the container, the files of all other users
)

// addUser adds the job's user and group to the container's account files, because many programs fail for
// an ID without a name, and PAM rejects a user without an entry in shadow(5). It also adds root and nobody if the
// image lacks them.
func (m mounter) addUser(spec *container.Spec, s *settings) error {
	user := spec.User
	user.Home = homeDir(spec)
	if !m.isProgram(user.Shell) {
		user.Shell = defaultShell
	}
	if s.RemapRoot || user.UID == 0 {
		m.disableAptSandbox()
	}
	root := container.User{Name: "root", Group: "root", Home: rootHome, Shell: user.Shell}
	nobody := container.User{Name: "nobody", Group: "nogroup", UID: overflowID, GID: overflowID, Home: "/", Shell: "/sbin/nologin"}
	var err error
	add := func(file, name, fields string, update func(text, entry string) string) {
		if err == nil && name != "" { // the name service may not have answered
			err = m.updateAccounts(file, func(text string) string { return update(text, name+":"+fields) })
		}
	}
	addAll := func(u container.User, updateUser, updateGroup func(text, entry string) string) {
		add(passwdFile, u.Name, fmt.Sprintf("x:%d:%d:%s:%s:%s", u.UID, u.GID, u.FullName, u.Home, u.Shell), updateUser)
		add(groupFile, u.Group, fmt.Sprintf("x:%d:", u.GID), updateGroup)
		add(shadowFile, u.Name, "*:::::::", withDefaultAccount) // no password matches, but keys work
		add(gshadowFile, u.Group, "*::", withDefaultAccount)
	}
	if user.UID != 0 {
		addAll(user, withAccount, withGroup)
	}
	addAll(root, withDefaultAccount, withDefaultAccount)
	addAll(nobody, withDefaultAccount, withDefaultAccount)
	if err != nil {
		return fmt.Errorf("add user %s to the container: %w", user.Name, err)
	}
	return nil
}

func (m mounter) isProgram(file string) bool {
	path, err := m.resolve(file)
	if err != nil {
		return false
	}
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular() && info.Mode()&0o111 != 0
}

// createHome creates a home directory that is missing, with the image's skeleton files. Programs can often run
// without it, so errors are left for them to report.
func (m mounter) createHome(dir string) {
	home, homeErr := m.resolve(dir)
	skeleton, skeletonErr := m.resolve(skeletonDir)
	if homeErr != nil || skeletonErr != nil {
		return
	}
	if os.MkdirAll(filepath.Dir(home), 0o755) == nil && os.Mkdir(home, 0o700) == nil {
		os.CopyFS(home, os.DirFS(skeleton))
	}
}

// updateAccounts replaces the text of one of the account files.
func (m mounter) updateAccounts(file string, update func(text string) string) error {
	path, err := m.resolve(file)
	if err != nil {
		return err
	}
	if info, err := os.Lstat(path); err == nil && !info.Mode().IsRegular() { // reading a FIFO would block
		return fmt.Errorf("%s is not a regular file; rebuild the image", file)
	}
	mode := fs.FileMode(0o644)
	old, err := os.ReadFile(path)
	isMissing := errors.Is(err, fs.ErrNotExist)
	if file == shadowFile || file == gshadowFile {
		mode = 0o600
		isMissing = isMissing || errors.Is(err, fs.ErrPermission) // the image is another user's directory
	}
	if err != nil && !isMissing {
		return err
	}
	updated := update(string(old))
	if updated == string(old) {
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	// Replacing the file works even if another user owns it, and does not write through a symbolic
	// link, with which an image could point at a file of the host.
	return atomicfile.Write(path, []byte(updated), mode)
}

// withAccount returns the text of an account file in which entry replaces the entries with its name, and takes
// precedence over those with its ID.
func withAccount(text, entry string) string {
	name, _, _ := strings.Cut(entry, ":")
	updated := entry + "\n"
	for line := range strings.Lines(text) {
		if !strings.HasPrefix(line, name+":") {
			updated += line
		}
	}
	return updated
}

// withGroup is like withAccount, but keeps an entry with the same name and ID, which may list members.
func withGroup(text, entry string) string {
	if strings.Contains("\n"+text, "\n"+entry) {
		return text
	}
	return withAccount(text, entry)
}

// withDefaultAccount returns the text of an account file with entry at its end, unless it already has that name.
func withDefaultAccount(text, entry string) string {
	name, _, _ := strings.Cut(entry, ":")
	if strings.Contains("\n"+text, "\n"+name+":") {
		return text
	}
	if text != "" && !strings.HasSuffix(text, "\n") {
		text += "\n"
	}
	return text + entry + "\n"
}

// disableAptSandbox keeps apt from switching to its own user, which a container does not have.
func (m mounter) disableAptSandbox() {
	if dir, err := m.resolve(aptDir); err == nil {
		atomicfile.Write(dir+"/99muster", []byte("APT::Sandbox::User \"root\";\n"), 0o644) // fails if there is no apt
	}
}
