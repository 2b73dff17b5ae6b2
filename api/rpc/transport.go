package rpc

import (
	"muster/api/identity"
	"muster/internal/network"
)

// Transport opens the ports and connections of one host.
type Transport struct {
	Identity *identity.Identity
	Network  *network.Network
}

// NewTransport returns the transport of the host id, on a network of its own from network.System.
func NewTransport(id *identity.Identity) Transport {
	return Transport{Identity: id, Network: network.System()}
}
