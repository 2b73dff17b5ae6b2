package migrate

import "strings"

// controllerParams collects the slurm.conf parameters that describe controllers.
type controllerParams struct {
	names, addresses []param
	port             string
}

func collectController(m *migration, p *param)        { m.ctl.names = append(m.ctl.names, *p) }
func collectControllerAddress(m *migration, p *param) { m.ctl.addresses = append(m.ctl.addresses, *p) }

// convertPort converts SlurmctldPort. Of a port range, only the first port is used.
func convertPort(m *migration, p *param) {
	port, _, isRange := strings.Cut(p.value, "-")
	if isRange {
		m.noteUnneeded(p, "only the first port of the range is needed")
	}
	m.ctl.port = port
}

// importControllers writes a [[controller]] for each NAME or NAME(ADDRESS). If their number is
// even, the last one is made a non-voter, because cluster.toml requires an odd number of voters.
func (m *migration) importControllers() error {
	for i := range m.ctl.names {
		p := &m.ctl.names[i]
		name, address, _ := strings.Cut(strings.TrimSuffix(p.value, ")"), "(")
		for _, a := range m.ctl.addresses {
			isPrimary := p.is("ControlMachine") && a.is("ControlAddr")
			isBackup := p.is("BackupController") && a.is("BackupAddr")
			if isPrimary || isBackup {
				address = a.value
			}
		}
		t := m.addTable("controller")
		t.setString("name", name)
		if address != "" {
			t.setList("addresses", []string{address})
		}
		if m.ctl.port != "" {
			t.set("port", m.ctl.port)
		}
		if i == len(m.ctl.names)-1 && i%2 == 1 {
			t.set("votes", "false")
			m.noteLost(p, "imported as a non-voting controller, because the number of voters must be odd; add another controller and remove votes = false")
		}
	}
	return nil
}
