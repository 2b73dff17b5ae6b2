package migrate

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"muster/slurm/slurmconf"
)

// controller is a host that runs slurmctld.
type controller struct {
	source  slurmconf.Param
	name    string
	address string // "" if the name is the address
}

// controllers returns the controllers, starting with the primary.
func (m *migration) controllers() []controller {
	var list []controller
	for _, p := range m.slurm.All("SlurmctldHost") {
		name, address, _ := strings.Cut(strings.TrimSuffix(p.Value, ")"), "(")
		if !slices.ContainsFunc(list, func(c controller) bool { return c.name == name }) {
			list = append(list, controller{p, name, address})
		}
	}
	for _, names := range [][2]string{{"ControlMachine", "ControlAddr"}, {"BackupController", "BackupAddr"}} {
		if p := m.slurm.Get(names[0]); p.Value != "" {
			list = append(list, controller{p, p.Value, m.slurm.Get(names[1]).Value})
		}
	}
	return list
}

// importControllers writes a [[controller]] for each controller. If their number is even, the last
// one is made a non-voter, because cluster.toml requires an odd number of voters.
func (m *migration) importControllers() {
	port := m.controllerPort()
	list := m.controllers()
	for i, c := range list {
		t := m.addTable("controller")
		name, _, hasAlternatives := strings.Cut(c.name, ",")
		if hasAlternatives {
			m.noteLost(c.source, "only the first host is imported; for failover, define three controllers instead of sharing an address")
		}
		t.setString("name", name)
		if address := cmp.Or(c.address, name); address != name {
			t.setList("addresses", []string{address})
		}
		if port != 0 {
			t.setInt("port", port)
		}
		if hasItem(m.slurm.Get("CommunicationParameters"), "disable_http") {
			t.setInt("http_port", 0)
		}
		if i == len(list)-1 && i%2 == 1 {
			t.setBool("votes", false)
			m.noteLost(c.source, "this controller cannot take over, because failover needs an odd number of voters; add another controller and remove votes = false")
		}
	}
}

// controllerPort returns the first port of SlurmctldPort, or 0 if it is not set.
func (m *migration) controllerPort() int64 {
	p := m.slurm.Get("SlurmctldPort")
	if !p.IsSet() {
		return 0
	}
	first, _, isRange := strings.Cut(p.Value, "-")
	port, err := strconv.ParseUint(first, 10, 16)
	switch {
	case err != nil:
		m.noteLost(p, "not imported: invalid port")
		return 0
	case isRange:
		m.noteCarried(p, "only the first port of the range is needed")
	}
	return int64(port)
}
