// Package ownname is the hook that lets the processes of a job find each other on hosts whose own names resolve to
// loopback addresses. It gives the job a corrected copy of the hosts file; see package hostsfile.
package ownname

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"

	"muster/agent/hostcheck"
	"muster/api"
	"muster/internal/hostsfile"
	"muster/internal/network"
	"muster/noded/attempt/spool"
	"muster/noded/hook"
)

// Provider provides hosts files.
type Provider struct {
	Node string
	// Address is where other hosts reach this one. It is not valid on a host without a network, or in a development cluster.
	Address netip.Addr
	Spool   *spool.Dir
	Log     *slog.Logger
}

// NetworkAddress returns the first of a node's addresses that is an IP address other than a loopback one, or the zero Addr.
func NetworkAddress(addresses []string) netip.Addr {
	for _, text := range addresses {
		if address, err := netip.ParseAddr(text); err == nil && !address.IsLoopback() {
			return address
		}
	}
	return netip.Addr{}
}

// Bind implements hook.Provider. It skips batch jobs that stay on one node; other launches do not list the job's nodes.
func (p *Provider) Bind(a *hook.Attempt) hook.Hook {
	l := a.Launch
	isAlone := len(l.Nodes) == 1 && l.GetInfo().GetHetLeader() == 0 && l.NodeList == nil
	if isAlone || !p.Address.IsValid() {
		return nil
	}
	h := &hostsFile{provider: p, name: "hosts." + a.Key().String()}
	a.MountNamespace.HostsFile = h.path()
	return h
}

// Diagnose reports a line of the hosts file that jobs do not get corrected, for muster doctor.
func (p *Provider) Diagnose() []api.HostProblem {
	if !p.Address.IsValid() {
		return nil
	}
	_, err := p.currentAddress()
	return hostcheck.DescribeOwnName(p.Node, err)
}

// currentAddress returns Address or, if the host no longer has that, as after a new DHCP lease, its primary one. It fails if
// the hosts file cannot be corrected.
func (p *Provider) currentAddress() (netip.Addr, error) {
	own, err := net.InterfaceAddrs()
	if err != nil {
		return netip.Addr{}, err
	}
	isAssigned := slices.ContainsFunc(own, func(a net.Addr) bool {
		subnet, ok := a.(*net.IPNet)
		return ok && subnet.IP.Equal(p.Address.AsSlice())
	})
	address := p.Address
	if !isAssigned {
		address, _ = netip.AddrFromSlice(network.PrimaryAddress())
	}
	if !address.IsValid() {
		return address, errors.New("the host has no network address")
	}
	return address.Unmap(), hostsfile.CheckReplaceable()
}

// hostsFile is the hook for one attempt.
type hostsFile struct {
	provider *Provider
	name     string // in the spool directory
}

func (h *hostsFile) path() string { return filepath.Join(h.provider.Spool.Path, h.name) }

// Setup implements hook.Hook. Most jobs never use the host's name, so a failure does not keep one from starting.
func (h *hostsFile) Setup(ctx context.Context) error {
	if err := h.write(); err != nil {
		h.provider.Log.Warn("failed to correct the hosts file of a job; see muster doctor", "file", h.name, "err", err)
		return h.Teardown(ctx)
	}
	return nil
}

// write creates the file if the system's needs a correction. It belongs to root, because setuid programs read it too.
func (h *hostsFile) write() error {
	p := h.provider
	text, readErr := os.ReadFile(hostsfile.Path)
	host, nameErr := os.Hostname()
	if err := errors.Join(readErr, nameErr); err != nil || hostsfile.LoopbackLine(string(text), p.Node, host) == "" {
		return err
	}
	address, err := p.currentAddress()
	if err != nil {
		return err
	}
	if err := os.WriteFile(h.path(), []byte(hostsfile.Correct(string(text), address, p.Node, host)), 0o644); err != nil {
		return err
	}
	return os.Chmod(h.path(), 0o644) // whatever the umask
}

// Teardown implements hook.Hook.
func (h *hostsFile) Teardown(context.Context) error { return h.provider.Spool.RemoveFile(h.name) }
