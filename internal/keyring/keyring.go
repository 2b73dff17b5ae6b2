// Package keyring keeps root's kernel keys from the processes that it starts for users. A session keyring survives a
// change of user, and whoever has it possesses all keys in it; see session-keyring(7).
//
// Unlike pam_keyinit(8), callers create the new keyring while they are still root. It would otherwise count toward the
// user's quota, by default 200 keys, which the tasks on one node can exceed.
package keyring

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// Permissions of a new session keyring; see keyctl_setperm(3). Its possessor can view, read, write and search it, but not
// link it elsewhere, which would keep it after the job and let a user exhaust root's quota.
const Permissions = 0x0f030000

// IsAvailable reports whether the process can use keyrings. The kernel may lack them, and the seccomp filters of most
// containers forbid them, in which case no child can use them either.
func IsAvailable() bool {
	_, err := unix.KeyctlGetKeyringID(unix.KEY_SPEC_THREAD_KEYRING, false) // asking for the session's would attach one
	return err != unix.ENOSYS && err != unix.EPERM
}

// NewSession gives the calling thread an empty session keyring, if keyrings are available. The goroutine must be locked
// to its thread.
func NewSession() error {
	_, err := unix.KeyctlInt(unix.KEYCTL_JOIN_SESSION_KEYRING, 0, 0, 0, 0)
	if err == nil {
		err = unix.KeyctlSetperm(unix.KEY_SPEC_SESSION_KEYRING, Permissions)
	}
	if err != nil && IsAvailable() {
		return fmt.Errorf("create a session keyring: %w; check kernel.keys.root_maxkeys", err)
	}
	return nil
}

// LinkUser adds the keyring of the real user to the session keyring, as a login does. Like pam_keyinit, it ignores a
// failure, which the user's quota can cause.
func LinkUser() {
	_, _ = unix.KeyctlInt(unix.KEYCTL_LINK, unix.KEY_SPEC_USER_KEYRING, unix.KEY_SPEC_SESSION_KEYRING, 0, 0)
}
