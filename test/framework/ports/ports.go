// Package ports reserves TCP ports for the daemons of a test.
//
// A port from the kernel's ephemeral range, or one that merely was free, can be taken by another test
// before a daemon binds it or while the daemon restarts.
package ports

import (
	"fmt"
	"math/rand/v2"
	"net"
	"testing"
)

// BlockSize is the number of ports that Reserve reserves.
const BlockSize = 20

// The blocks lie below the ephemeral range, and below the ports that muster dev up chooses by itself.
const (
	firstPort = 10_000
	numBlocks = 500
)

// Reserve returns the first of BlockSize consecutive ports that are unused, and that no other test on
// this host gets before t has ended.
func Reserve(t testing.TB) int {
	t.Helper()
	for _, block := range rand.Perm(numBlocks) {
		first := firstPort + block*BlockSize
		claim, err := net.Listen("unix", fmt.Sprint("@muster-test-ports-", first)) // ends with the process at the latest
		if err != nil {
			continue
		}
		if areUnused(first) {
			t.Cleanup(func() { claim.Close() })
			return first
		}
		claim.Close()
	}
	t.Fatal("no block of ports is free")
	return 0
}

func areUnused(first int) bool {
	for port := first; port < first+BlockSize; port++ {
		l, err := net.Listen("tcp", fmt.Sprint(":", port))
		if err != nil {
			return false
		}
		l.Close()
	}
	return true
}
