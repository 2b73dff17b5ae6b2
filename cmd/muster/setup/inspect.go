package setup

import (
	"errors"
	"io/fs"
	"os"
	"strings"

	"muster/conf"
)

// Installation describes the roles that Init and Join have given a host.
type Installation struct {
	Controllers []string // addresses with which the host was set up
	Daemons     []InstalledDaemon
	ConfigError error // why a controller's cluster file is invalid, or nil
}

// InstalledDaemon holds the paths of a daemon.
type InstalledDaemon struct {
	Unit    Unit
	Certs   string
	DataDir string // "" for the login agent
}

// Inspect returns the host's installation. It reads only files that all users may read.
func (h *Host) Inspect() (Installation, error) {
	s, err := h.loadSettings()
	if err != nil {
		return Installation{}, err
	}
	environment, err := os.ReadFile(h.Layout.Environment)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return Installation{}, err
	}
	has := func(u Unit) bool { return strings.Contains("\n"+string(environment), "\n"+u.Variable+"=") }
	installation := Installation{Controllers: s.Controllers}
	if has(ControllerUnit) {
		file, err := conf.Load(h.Layout.Config)
		if !errors.Is(err, fs.ErrPermission) {
			installation.ConfigError = err
		}
		data := h.Layout.controllerData(file, ShortHostName())
		installation.Daemons = append(installation.Daemons, InstalledDaemon{Unit: ControllerUnit, Certs: h.Layout.Certs, DataDir: data})
	}
	node := InstalledDaemon{Unit: NodeUnit, Certs: h.Layout.Certs, DataDir: h.nodeData(s.Node)}
	if has(LoginUnit) {
		installation.Daemons = append(installation.Daemons, InstalledDaemon{Unit: LoginUnit, Certs: h.Layout.Certs})
		node.Certs = h.Layout.NodeCerts
	}
	if has(NodeUnit) {
		installation.Daemons = append(installation.Daemons, node)
	}
	return installation, nil
}
