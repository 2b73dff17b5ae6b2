package main

import (
	"net"
	"os"

	"muster/internal/portowner"
)

// mayConnect keeps the other users of a shared workstation out of a tunnel.
func mayConnect(conn *net.TCPConn) bool {
	uid, err := portowner.PeerUID(conn)
	if err != nil {
		warn("refused a connection: %v", err)
	}
	return err == nil && int(uid) == os.Getuid()
}
