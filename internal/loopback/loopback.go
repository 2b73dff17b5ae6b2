// Package loopback recognizes the hosts to which HTTP needs no TLS.
package loopback

import "net/netip"

// IsHost reports whether host is localhost or a loopback address.
func IsHost(host string) bool {
	addr, err := netip.ParseAddr(host)
	return host == "localhost" || err == nil && addr.Unmap().IsLoopback()
}
