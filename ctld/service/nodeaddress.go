package service

import (
	"net"
	"strconv"

	"muster/partition"
)

// NodeAddresses returns the addresses of a node's daemon, in the order in which to try them: those from cluster.toml,
// and then the one that the node has registered. It returns nil before the node has registered.
func NodeAddresses(n *partition.Node) (addresses []string) {
	if n == nil || n.Port == 0 {
		return nil
	}
	hosts := n.Address
	if len(hosts) == 2 && hosts[0] == n.Name { // cluster.toml sets none
		hosts = hosts[1:]
	}
	for _, host := range hosts {
		addresses = append(addresses, net.JoinHostPort(host, strconv.Itoa(int(n.Port))))
	}
	return addresses
}
