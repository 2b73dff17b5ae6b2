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
	passwdFile = "/etc/passwd"
	groupFile  = "/etc/group"
	aptDir     = "/etc/apt/apt.conf.d"
)

// addUser adds the job's user and group to the container's account files, because many programs fail for
// an ID without a name.
func (m mounter) addUser(spec *container.Spec, s *settings) error {
	user := spec.User
	if s.RemapRoot || user.UID == 0 {
		user = container.User{Name: "root", Group: "root"}
		m.disableAptSandbox()
	}
	passwd := fmt.Sprintf("%s:x:%d:%d::%s:/bin/sh", user.Name, user.UID, user.GID, containerHome(spec, s))
	group := fmt.Sprintf("%s:x:%d:", user.Group, user.GID)
	if err := errors.Join(m.addAccount(passwdFile, passwd), m.addAccount(groupFile, group)); err != nil {
		return fmt.Errorf("add user %s to the container: %w", user.Name, err)
	}
	return nil
}

// addAccount adds an entry to a file in the format of passwd(5) or group(5).
func (m mounter) addAccount(file, entry string) error {
	path, err := m.resolve(file)
	if err != nil {
		return err
	}
	if info, err := os.Lstat(path); err == nil && !info.Mode().IsRegular() { // reading a FIFO would block
		return fmt.Errorf("%s is not a regular file; rebuild the image", file)
	}
	old, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	updated := withAccount(string(old), entry)
	if updated == string(old) {
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	// Replacing the file works even if another user owns it, and does not write through a symbolic
	// link, with which an image could point at a file of the host.
	return atomicfile.Write(path, []byte(updated), 0o644)
}

// withAccount returns the text of an account file in which entry takes precedence over other entries with
// its name or ID. The text is unchanged if it already has that name with that ID, or if entry has no
// name.
func withAccount(text, entry string) string {
	name, id := accountKey(entry)
	if name == "" {
		return text
	}
	updated := entry + "\n"
	for line := range strings.Lines(text) {
		lineName, lineID := accountKey(line)
		switch {
		case lineName != name:
			updated += line
		case lineID == id:
			return text
		}
	}
	return updated
}

func accountKey(line string) (name, id string) {
	fields := strings.Split(line, ":")
	if len(fields) < 3 {
		return "", ""
	}
	return fields[0], fields[2]
}

// disableAptSandbox keeps apt from switching to its own user, which a container does not have.
func (m mounter) disableAptSandbox() {
	if dir, err := m.resolve(aptDir); err == nil {
		atomicfile.Write(dir+"/99muster", []byte("APT::Sandbox::User \"root\";\n"), 0o644) // fails if there is no apt
	}
}
