package shepherd

import (
	"fmt"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// become gives the calling thread the user's identity for files: groups,
// file-system ids and umask. It has no effective capability from then on: with
// CAP_SYS_PTRACE, say, it could look into the processes of all users.
func (t *thread) become(s *Spec) error {
	unix.Umask(int(s.Umask) & 0o777)
	if !t.root {
		if int(s.UID) != os.Geteuid() {
			return fmt.Errorf("the node daemon runs without root as uid %d and can't start a job of uid %d", os.Geteuid(), s.UID)
		}
		return nil
	}
	if err := setGroups(s.Groups); err != nil {
		return fmt.Errorf("set the groups of uid %d: %w", s.UID, err)
	}
	setFS(int(s.UID), int(s.GID))
	if uid, err := unix.SetfsuidRetUid(-1); err != nil || uid != int(s.UID) {
		return fmt.Errorf("become uid %d for files: the thread is uid %d", s.UID, uid)
	}
	return setCapabilities(s.UID == 0)
}

// regainRoot gives the thread root's ids for files and its capabilities back.
func (t *thread) regainRoot() {
	if !t.root {
		return
	}
	if err := setCapabilities(true); err != nil {
		panic(err) // they are permitted
	}
	setFS(0, 0)
}

// enterView takes a thread that has become the user into the job's mount name space.
func (t *thread) enterView(s *Spec, view int) error {
	t.regainRoot()
	if err := unix.Setns(view, unix.CLONE_NEWNS); err != nil {
		return err
	}
	return t.become(s)
}

// setCapabilities makes all permitted capabilities of the calling thread effective, or none.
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

// unbecome makes the thread root again and lets go of the job's directory.
func (t *thread) unbecome() {
	t.regainRoot()
	if t.root {
		if err := setGroups(nil); err != nil {
			panic(fmt.Sprintf("drop a user's groups: %v", err)) // root may always
		}
	}
	unix.Umask(0o022)
	if err := unix.Chdir("/"); err != nil {
		panic(fmt.Sprintf("leave a job's directory: %v", err))
	}
}

// setFS sets the file-system ids of the calling thread only.
func setFS(uid, gid int) {
	unix.Setfsgid(gid)
	unix.Setfsuid(uid)
}

// setGroups sets the supplementary groups of the calling thread only; the
// function of the standard library would change all threads.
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
