package network

import (
	"errors"
	"net"
)

// SourceAddress returns the local IP address of connections to the first IP:PORT that has a route. It sends no packets.
func SourceAddress(targets ...string) (net.IP, error) {
	var errs error
	for _, target := range targets {
		conn, err := net.Dial("udp", target)
		if err == nil {
			return conn.LocalAddr().(*net.UDPAddr).IP, conn.Close()
		}
		errs = errors.Join(errs, err)
	}
	return nil, errs
}

// PrimaryAddress returns the address of the default route, or else the host's first routable one, or nil.
func PrimaryAddress() net.IP {
	if ip, err := SourceAddress("192.0.2.1:9"); err == nil { // reserved for documentation, so it has no route of its own
		return ip
	}
	addresses, _ := net.InterfaceAddrs() // the caller has a fallback
	for _, a := range addresses {
		if network, ok := a.(*net.IPNet); ok && network.IP.IsGlobalUnicast() {
			return network.IP
		}
	}
	return nil
}
