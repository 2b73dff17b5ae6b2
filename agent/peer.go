package agent

import (
	"net"
	"os"

	"golang.org/x/sys/unix"
)

// peerCreds holds the kernel's credentials for the peer process, as of the time it connected.
type peerCreds struct {
	uid, gid uint32
	pid      int32
}

// readPeerCreds reads SO_PEERCRED (unix(7)).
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
	})
	if err == nil {
		err = sockErr
	}
	return creds, err
}
