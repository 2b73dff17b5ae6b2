package launcher

import (
	"fmt"
	"os"
	"unsafe"

	"muster/internal/keyring"
	"muster/noded/shepherd"

	"golang.org/x/sys/unix"
)

// impersonate gives the calling thread the user's file identity: groups, file system IDs and
// umask. It also clears all effective capabilities; with CAP_SYS_PTRACE, for example, the thread
// could inspect other users' processes.
func (t *thread) impersonate(s *shepherd.Spec) error {
	unix.Umask(int(s.Umask) & 0o777)
	if !t.root {
		if int(s.UID) != os.Geteuid() {
			return fmt.Errorf("the node daemon runs unprivileged as uid %d and cannot start a job for uid %d", os.Geteuid(), s.UID)
		}
		return nil
	}
	if err := keyring.NewSession(); err != nil { // network file systems look for credentials there
		return err
	}
	if err := setGroups(s.Groups); err != nil {
		return fmt.Errorf("set the groups of uid %d: %w", s.UID, err)
	}
	setFSIDs(int(s.UID), int(s.GID))
	if uid, err := unix.SetfsuidRetUid(-1); err != nil || uid != int(s.UID) {
		return fmt.Errorf("set file system uid to %d: thread still has uid %d", s.UID, uid)
	}
	return setCapabilities(s.UID == 0)
}

// regainRoot restores the thread's root file system IDs and its capabilities.
func (t *thread) regainRoot() {
	if !t.root {
		return
	}
	if err := setCapabilities(true); err != nil {
		panic(err) // cannot happen: they are in the permitted set
	}
	setFSIDs(0, 0)
}

// enterNamespace moves a thread that is impersonating the user into the job's mount namespace.
func (t *thread) enterNamespace(s *shepherd.Spec, nsFD int) error {
	t.regainRoot()
	if err := unix.Setns(nsFD, unix.CLONE_NEWNS); err != nil {
		return err
	}
	return t.impersonate(s)
}

// setCapabilities makes either all or none of the calling thread's permitted capabilities
// effective.
func setCapabilities(effective bool) error {
	header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var sets [2]unix.CapUserData
	if err := unix.Capget(&header, &sets[0]); err != nil {
		return os.NewSyscallError("capget", err)
	}
	for i := range sets {
		sets[i].Effective = 0
		if effective {
			sets[i].Effective = sets[i].Permitted
		}
	}
	return os.NewSyscallError("capset", unix.Capset(&header, &sets[0]))
}

// resetIdentity undoes impersonate and leaves the job's working directory.
func (t *thread) resetIdentity() {
	t.regainRoot()
	if t.root {
		if err := setGroups(nil); err != nil {
			panic(fmt.Sprintf("drop a user's groups: %v", err)) // cannot happen as root
		}
	}
	unix.Umask(0o022)
	if err := unix.Chdir("/"); err != nil {
		panic(fmt.Sprintf("leave a job's directory: %v", err))
	}
}

// setFSIDs sets the file system IDs of the calling thread only.
func setFSIDs(uid, gid int) {
	unix.Setfsgid(gid)
	unix.Setfsuid(uid)
}

// setGroups sets the supplementary groups of the calling thread only. syscall.Setgroups would
// change all threads.
func setGroups(groups []uint32) error {
	var p unsafe.Pointer
	if len(groups) > 0 {
		p = unsafe.Pointer(&groups[0])
	}
	if _, _, errno := unix.RawSyscall(unix.SYS_SETGROUPS, uintptr(len(groups)), uintptr(p), 0); errno != 0 {
		return errno
	}
	return nil
}
