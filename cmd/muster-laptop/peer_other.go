//go:build !linux

package main

import "net"

// mayConnect admits every local program, as ssh -L does. The link of muster open has a key of its own.
func mayConnect(*net.TCPConn) bool { return true }
