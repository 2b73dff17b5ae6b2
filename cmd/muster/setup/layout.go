// Package setup turns a host into a member of a cluster. Init creates a cluster on its first
// controller, and Join adds any other host. Both write the host's certificate and the flags of its
// daemons, start the services and wait until they work. Both can be run again after a success or a
// failure, and neither overwrites keys or data.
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
	Environment string // flags of the daemons, for the systemd units; "" if none is written
	Settings    string // settings from which the flags are derived
	PublicCA    string // a copy of the CA certificate that users can read; "" if none is written
	// Certs and Socket belong to the controller or login agent, or to the node daemon if the host has
	// no other role. Otherwise the node daemon uses NodeCerts and NodeSocket.
	Certs      string
	Socket     string
	NodeCerts  string // "" if the host can have only one role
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

// CertsLayout returns a layout that writes only to the certificate directory dir. The daemons keep
// their default paths, except that only root can create the default socket.
func CertsLayout(dir string, isRoot bool) Layout {
	l := Layout{
		Config:   filepath.Join(dir, "cluster.toml"),
		Settings: filepath.Join(dir, "host.json"),
		Certs:    dir,
		Socket:   api.DefaultSocket,
	}
	if !isRoot {
		l.Socket = filepath.Join(dir, "socket")
	}
	return l
}

// controllerData returns the data directory of the named controller. file may be nil.
func (l *Layout) controllerData(file *conf.File, name string) string {
	var daemon conf.Daemon
	if file != nil {
		daemon, _ = file.Controller(name)
	}
	return cmp.Or(l.ControllerData, daemon.DataDir, conf.DefaultControllerDataDir)
}
