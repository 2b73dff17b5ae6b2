package setup

import (
	"bytes"
	"os"

	"golang.org/x/sys/unix"
)

// initialPIDNamespace is the inode of the host's PID namespace: PROC_PID_INIT_INO in Linux.
const initialPIDNamespace = 0xEFFFFFFC

// LeadsContainer reports whether this process is the main one of a container, which ends when it exits. A process that
// was started in a running container, as by docker exec, is not.
func LeadsContainer() bool {
	var namespace unix.Stat_t
	if unix.Stat("/proc/self/ns/pid", &namespace) != nil || namespace.Ino == initialPIDNamespace || HasSystemd() {
		return false
	}
	switch os.Getppid() {
	case 1: // muster itself, the program of docker run --init, or an entry point's shell
		return true
	case 0: // if a pod shares its PID namespace, process 1 is in another container
		own, _ := os.ReadFile("/proc/self/mountinfo")
		first, err := os.ReadFile("/proc/1/mountinfo")
		return err == nil && !bytes.Equal(own, first)
	}
	return false
}
