package agent

import (
	"fmt"
	"net"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// maxGroups is the maximum number of supplementary groups of a process (NGROUPS_MAX).
const maxGroups = 65536

// peerCreds holds the kernel's credentials for the peer process, as of the time it connected.
type peerCreds struct {
	uid, gid uint32
	pid      int32
	groups   []uint32
}

// readPeerCreds reads SO_PEERCRED and SO_PEERGROUPS (unix(7), socket(7)).
func readPeerCreds(conn *net.UnixConn) (peerCreds, error) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return peerCreds{}, err
	}
	var creds peerCreds
	var sockErr error
	err = raw.Control(func(fd uintptr) {
		var cred *unix.Ucred
		cred, sockErr = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED)
		if sockErr != nil {
			sockErr = os.NewSyscallError("SO_PEERCRED", sockErr)
			return
		}
		creds.uid = cred.Uid
		creds.gid = cred.Gid
		creds.pid = cred.Pid
		creds.groups, sockErr = peerGroups(int(fd))
	})
	if err == nil {
		err = sockErr
	}
	return creds, err
}

func peerGroups(fd int) ([]uint32, error) {
	for capacity := 64; capacity <= maxGroups; {
		groups := make([]uint32, capacity)
		size := uint32(capacity * 4)
		_, _, errno := unix.Syscall6(unix.SYS_GETSOCKOPT, uintptr(fd), unix.SOL_SOCKET, unix.SO_PEERGROUPS,
			uintptr(unsafe.Pointer(&groups[0])), uintptr(unsafe.Pointer(&size)), 0)
		switch errno {
		case 0:
			return groups[:size/4], nil
		case unix.ERANGE: // size now holds the required length
			capacity = max(int(size/4), capacity+1)
		default:
			return nil, os.NewSyscallError("SO_PEERGROUPS", errno)
		}
	}
	return nil, fmt.Errorf("SO_PEERGROUPS: more than %d groups", maxGroups)
}
