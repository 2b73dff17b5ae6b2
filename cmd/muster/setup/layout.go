// Package setup turns a host into a member of a cluster. Up writes the host's certificates and the flags of its
// daemons, starts them and waits until they work. Init and Join are its interactive forms. All can be run again after a
// success or a failure, and none overwrites keys or data.
package setup

import (
	"cmp"
	"path/filepath"

	"muster/api"
	"muster/conf"
)

// Layout holds the paths of a host's files.
type Layout struct {
	Config      string // cluster.toml, on controllers
	Environment string // flags of the daemons, for the systemd units
	Settings    string // settings from which the flags are derived
	PublicCA    string // a copy of the CA certificate that users can read; "" if none is written
	// Certs and Socket belong to the controller or login agent, or to the node daemon if the host has
	// no other role. Otherwise the node daemon uses NodeCerts and NodeSocket.
	Certs      string
	Socket     string
	NodeCerts  string
	NodeSocket string
	// ControllerData and NodeData override the data directories in cluster.toml if they are set.
	ControllerData string
	NodeData       string
}

// SystemLayout returns the paths that the systemd units and the commands use by default.
func SystemLayout() Layout {
	return Layout{
		Config:      api.DefaultConf,
		Environment: "/etc/muster/environment",
		Settings:    "/etc/muster/host.json",
		PublicCA:    "/etc/muster/ca.pem",
		Certs:       "/etc/muster/certs",
		Socket:      api.DefaultSocket,
		NodeCerts:   "/etc/muster/node-certs",
		NodeSocket:  api.NodeSocket,
	}
}

// DirLayout returns a layout that keeps all files, including the daemons' data, in dir.
func DirLayout(dir string) Layout {
	return Layout{
		Config:         filepath.Join(dir, "cluster.toml"),
		Environment:    filepath.Join(dir, "environment"),
		Settings:       filepath.Join(dir, "host.json"),
		Certs:          filepath.Join(dir, "certs"),
		Socket:         filepath.Join(dir, "agent.sock"),
		NodeCerts:      filepath.Join(dir, "node-certs"),
		NodeSocket:     filepath.Join(dir, "node.sock"),
		ControllerData: filepath.Join(dir, "ctld"),
		NodeData:       filepath.Join(dir, "noded"),
	}
}

// controllerData returns the data directory of the named controller. file may be nil.
func (l *Layout) controllerData(file *conf.File, name string) string {
	var daemon conf.Daemon
	if file != nil {
		daemon, _ = file.Controller(name)
	}
	return cmp.Or(l.ControllerData, daemon.DataDir, conf.DefaultControllerDataDir)
}
