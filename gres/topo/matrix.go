package topo

import (
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"

	"muster/gres"
)

// ansiEscapes matches the underline codes that nvidia-smi emits even into a file.
const ansiEscapes = "\x1b\\[[0-9;]*m"

// parseMatrix parses the output of `nvidia-smi topo -m`: a header of device names, one row of
// links per device (GPU rows end with CPU and NUMA affinity), and a legend with the NIC names. NIC
// rows may be missing.
func parseMatrix(text string) (*Machine, error) {
	text = regexp.MustCompile(ansiEscapes).ReplaceAllString(text, "")
	var names []string
	rows := map[string][]string{}
	legend := map[string]string{}
	roles := map[string]string{}
	for line := range strings.Lines(text) {
		f := strings.Fields(line)
		switch {
		case len(f) == 0 || f[0] == "#":
		case names == nil && f[0] == "GPU0":
			for _, n := range f {
				if n == "CPU" || n == "NUMA" {
					break
				}
				names = append(names, n)
			}
		case len(f) == 2 && strings.HasSuffix(f[0], ":"):
			legend[strings.TrimSuffix(f[0], ":")] = f[1]
		case len(f) == 3 && f[1] == "=" && strings.HasPrefix(f[0], "NIC"):
			roles[f[0]] = f[2]
		case rows[f[0]] == nil:
			rows[f[0]] = f[1:]
		}
	}
	if len(names) > maxDevices {
		return nil, fmt.Errorf("topology matrix has %d devices, want at most %d", len(names), maxDevices)
	}
	m := &Machine{}
	links := make(gres.Links, len(names)*len(names))
	for i, name := range names {
		row := rows[name]
		gpu := strings.HasPrefix(name, "GPU") && len(m.NICs) == 0
		if gpu && len(row) < len(names) {
			return nil, fmt.Errorf("topology matrix: %s has %d cells, want one for each of the %d devices", name, len(row), len(names))
		}
		for k := range min(len(row), len(names)) {
			l, ok := gres.ParseLink(row[k])
			if !ok {
				return nil, fmt.Errorf("topology matrix: %s to %s: unknown link type %q", name, names[k], row[k])
			}
			links[i*len(names)+k] = l
			if links[k*len(names)+i] == 0 {
				links[k*len(names)+i] = l
			}
		}
		links[i*len(names)+i] = gres.NewLink(gres.Self, 0)
		if gpu {
			m.addGPU(row[len(names):])
			continue
		}
		nic := gres.NIC{Name: name, Role: gres.ParseNICRole(roles[name]), RDMA: true} // nvidia-smi lists only RDMA NICs
		if real := legend[name]; real != "" {
			nic.Name = real
		}
		m.NICs = append(m.NICs, nic)
	}
	m.Links = links
	m.InferRoles()
	return m, nil
}

// addGPU adds a GPU given the affinity columns of its row.
func (m *Machine) addGPU(rest []string) {
	d := gres.Device{Name: gres.GPU, Index: len(m.Devices)}
	numa := -1
	if len(rest) > 0 {
		d.Cores = gres.ParseCPUList(rest[0])
	}
	if len(rest) > 1 {
		if n, err := strconv.Atoi(rest[1]); err == nil {
			numa = n
		}
	}
	m.Devices = append(m.Devices, d)
	m.NUMA = append(m.NUMA, numa)
}

// Write prints the machine in the format of `nvidia-smi topo -m`, with the name and role of each
// NIC in the legend.
func (m *Machine) Write(w io.Writer) error {
	var b strings.Builder
	n := len(m.Devices) + len(m.NICs)
	name := func(i int) string {
		if i < len(m.Devices) {
			return "GPU" + strconv.Itoa(m.Devices[i].Index)
		}
		return "NIC" + strconv.Itoa(i-len(m.Devices))
	}
	for i := range n {
		b.WriteString("\t" + name(i))
	}
	b.WriteString("\tCPU Affinity\tNUMA Affinity\n")
	for i := range n {
		b.WriteString(name(i))
		for k := range n {
			cell := gres.Link(0)
			if len(m.Links) == n*n {
				cell = m.Links[i*n+k]
			}
			b.WriteString("\t" + cell.String())
		}
		if i < len(m.Devices) {
			numa := "N/A"
			if i < len(m.NUMA) && m.NUMA[i] >= 0 {
				numa = strconv.Itoa(m.NUMA[i])
			}
			b.WriteString("\t" + gres.FormatIndex(m.Devices[i].Cores) + "\t" + numa)
		}
		b.WriteByte('\n')
	}
	m.writeLegend(&b)
	_, err := io.WriteString(w, b.String())
	return err
}

func (m *Machine) writeLegend(b *strings.Builder) {
	b.WriteString(`
Legend:

  X    = Self
  SYS  = Between NUMA domains
  NODE = Between host bridges of a NUMA domain
  PHB  = Through one host bridge
  PXB  = Through several PCIe bridges
  PIX  = Through one PCIe bridge
  NV#  = # bonded NVLinks
  XGMI# = # bonded XGMI links
`)
	if len(m.NICs) == 0 {
		return
	}
	b.WriteString("\nNIC Legend:\n\n")
	for i, c := range m.NICs {
		fmt.Fprintf(b, "  NIC%d: %s\n", i, c.Name)
	}
	b.WriteString("\nNIC Roles:\n\n")
	for i, c := range m.NICs {
		fmt.Fprintf(b, "  NIC%d = %s\n", i, c.Role)
	}
}
