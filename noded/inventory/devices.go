package inventory

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"muster/api/pb"
	"muster/api/slurm"
	"muster/gres"
	"muster/gres/topo"
	"muster/internal/bitset"
	"muster/internal/hostlist"
)

// Device is one device of the node.
type Device struct {
	Name, Type string
	Index      uint32
	File       string // "" if it is only counted
	UUID       string
	Visible    string      // variables that name it to programs; "": the usual ones
	Cores      *bitset.Set // near it; nil: all
}

// nicsVariable always names the cards near a job's GPUs.
const nicsVariable = "MUSTER_JOB_NICS"

// Visible are the variables for the devices that a job, or given one of its tasks,
// is to use; the job's are those that it can open. given tells a task's devices;
// nil is all of the job's. ruled tells whether the kernel keeps jobs from the devices of others.
func (v *Inventory) Visible(held []*pb.PartDevice, given func(name string, index int) bool, ruled bool) []string {
	constrained := ruled && !v.Open
	var open []slurm.Device
	gpus := &bitset.Set{}
	for i := range v.Devices {
		d := &v.Devices[i]
		if !holds(held, d) {
			continue
		}
		constrained = constrained && d.File != ""
		mine := given == nil || given(d.Name, int(d.Index))
		if mine && d.Name == "gpu" {
			gpus.Add(int(d.Index))
		}
		open = append(open, slurm.Device{Name: d.Name, Type: d.Type, Index: int(d.Index), UUID: d.UUID, File: d.File, Variables: d.Visible, Given: mine})
	}
	out := slurm.VisibleDevices(open, constrained)
	nics := strings.Join(v.nicsNear(gpus), ",")
	if nics == "" {
		return out
	}
	for _, name := range append([]string{nicsVariable}, v.NICVariables...) {
		value := nics
		if name == "UCX_NET_DEVICES" { // UCX wants the port too
			value = strings.ReplaceAll(nics, ",", ":1,") + ":1"
		}
		out = append(out, name+"="+value)
	}
	return out
}

// DeviceVariables are the variables by which programs are told which of the node's devices are theirs. Those
// that a user had set where the job came from mean nothing here.
func (v *Inventory) DeviceVariables() []string {
	var all []slurm.Device
	for _, d := range v.Devices {
		all = append(all, slurm.Device{Name: d.Name, Type: d.Type, Variables: d.Visible, Given: true})
	}
	out := slurm.VisibleDevices(all, false)
	for i, e := range out {
		out[i], _, _ = strings.Cut(e, "=")
	}
	return out
}

// describe adds what a description of the machine says of GPUs, network cards and
// links. The GPUs of the description are those of the node, by their numbers.
func (v *Inventory) describe(m *topo.Machine) {
	v.NICs = m.NICs
	if len(m.Devices) != v.count("gpu") {
		v.NICs = nil // a matrix with other rows says nothing of these
		return
	}
	v.Links = m.Links
	for i := range v.Devices {
		d := &v.Devices[i]
		if d.Name != "gpu" || int(d.Index) >= len(m.Devices) {
			continue
		}
		d.Cores = v.coresNear(m, int(d.Index))
		if d.UUID == "" {
			d.UUID = m.Devices[d.Index].UUID
		}
	}
}

// count is the number of devices of a name.
func (v *Inventory) count(name string) int {
	n := 0
	for i := range v.Devices {
		if v.Devices[i].Name == name {
			n++
		}
	}
	return n
}

// coresNear are the node's cores near a GPU: those of the CPUs that the
// description names, or, where the node is declared and has other CPUs, the share
// of its cores that the GPU's NUMA domain has in the machine.
func (v *Inventory) coresNear(m *topo.Machine, gpu int) *bitset.Set {
	out := &bitset.Set{}
	if v.Cores != nil {
		cpus := m.Devices[gpu].Cores
		for core, list := range v.Cores {
			if slices.ContainsFunc(list, func(cpu int) bool { return cpus.Has(cpu) }) {
				out.Add(core)
			}
		}
	} else {
		domains := slices.Clone(m.NUMA)
		slices.Sort(domains)
		domains = slices.Compact(domains)
		at := slices.Index(domains, m.NUMA[gpu])
		cores := int(v.Sockets * v.CoresPerSocket)
		if m.NUMA[gpu] >= 0 {
			out.AddRange(at*cores/len(domains), (at+1)*cores/len(domains))
		}
	}
	if out.Empty() {
		return nil
	}
	return out
}

// describedBy reads a description from a file.
func describedBy(file string) (*topo.Machine, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("description of the node's devices: %w", err)
	}
	m, err := topo.Read(text)
	if err != nil {
		return nil, fmt.Errorf("description of the node's devices: %s: %w", file, err)
	}
	return m, nil
}

// look finds the GPUs that the machine itself shows.
func (v *Inventory) look(sys fs.FS, nvidia []topo.NVIDIAGPU) error {
	m, err := topo.Sysfs(sys, nvidia)
	if m == nil || err != nil {
		return err
	}
	for i := range m.Devices {
		d := &m.Devices[i]
		v.Devices = append(v.Devices, Device{Name: d.Name, Type: d.Type, Index: uint32(d.Index), File: d.File, Visible: d.Visible})
	}
	v.describe(m)
	return nil
}

// Learn takes in what the cluster file says of the node's devices and its place in the network:
// what was found stays, files and variables come from the file. It returns a copy, since
// launches read the inventory meanwhile.
func (v *Inventory) Learn(w *pb.Welcome) *Inventory {
	out := *v
	out.Open, out.NICVariables = w.OpenDevices, w.NicVariables
	out.Address, out.AddressPattern = w.TopologyAddress, w.TopologyPattern
	out.HugePageSizes, out.Roles = w.HugePageSizes, nil
	for _, c := range w.NicRoles {
		out.Roles = append(out.Roles, gres.NIC{Name: c.Name, Role: gres.Role(c.Role)})
	}
	out.Devices = slices.Clone(v.Devices)
	for _, d := range w.Devices {
		at := slices.IndexFunc(out.Devices, func(x Device) bool { return x.Name == d.Name && x.Index == d.Index })
		if at < 0 {
			at = len(out.Devices)
			out.Devices = append(out.Devices, Device{Name: d.Name, Index: d.Index})
		}
		x := &out.Devices[at]
		if d.Visible != "" {
			x.Visible = d.Visible
		}
		if x.File == "" {
			x.File = d.File
		}
		if d.Type != "" {
			x.Type = d.Type
		}
		if x.UUID == "" {
			x.UUID = d.Uuid
		}
	}
	return &out
}

// Missing says which device files are not there, as when a driver is not loaded; "" if all are.
func (v *Inventory) Missing() string {
	var missing []string
	for i := range v.Devices {
		if file := v.Devices[i].File; file != "" && !slices.Contains(missing, file) {
			if _, err := os.Stat(file); errors.Is(err, fs.ErrNotExist) {
				missing = append(missing, file)
			}
		}
	}
	if missing == nil {
		return ""
	}
	return "no such device file: " + hostlist.Compress(missing)
}

// UnknownNICs lists the cards that have a role in the cluster file and were not found.
func (v *Inventory) UnknownNICs() []string {
	var out []string
	for _, declared := range v.Roles {
		if !slices.ContainsFunc(v.NICs, func(c gres.NIC) bool { return c.Name == declared.Name }) {
			out = append(out, declared.Name)
		}
	}
	return out
}

// HugePages is how many pages of each of HugePageSizes a job with some devices may use.
func (v *Inventory) HugePages(held []*pb.PartDevice) map[uint64]uint64 {
	if len(v.HugePageSizes) == 0 {
		return nil
	}
	pages := map[uint64]uint64{}
	for _, size := range v.HugePageSizes {
		pages[size] = 0
	}
	for _, d := range held {
		if size, _ := gres.PageSize(d.Type); d.Name == gres.HugePages && slices.Contains(v.HugePageSizes, size) {
			pages[size] += d.Count
		}
	}
	return pages
}

// Denied are the device files that a job with some devices may not open.
func (v *Inventory) Denied(held []*pb.PartDevice) []string {
	if v.Open {
		return nil
	}
	var out []string
	for i := range v.Devices {
		if d := &v.Devices[i]; d.File != "" && !holds(held, d) {
			out = append(out, d.File)
		}
	}
	return out
}

// Withheld are the device files that a job may open and a step of it, with fewer devices, may not.
func (v *Inventory) Withheld(job, step []*pb.PartDevice) []string {
	if v.Open {
		return nil
	}
	own := map[string]bool{} // slices of a device may share its file
	var out []string
	for i := range v.Devices {
		if d := &v.Devices[i]; holds(step, d) {
			own[d.File] = true
		}
	}
	for i := range v.Devices {
		if d := &v.Devices[i]; d.File != "" && holds(job, d) && !own[d.File] {
			out = append(out, d.File)
		}
	}
	return out
}

func holds(held []*pb.PartDevice, d *Device) bool {
	return slices.ContainsFunc(held, func(p *pb.PartDevice) bool { return p.Name == d.Name && slices.Contains(p.Index, d.Index) })
}

// devicesMessage is what the controllers are told of the devices.
func (v *Inventory) devicesMessage(m *pb.Inventory) {
	for i := range v.Devices {
		d := &v.Devices[i]
		p := &pb.Device{Name: d.Name, Type: d.Type, Index: d.Index, File: d.File, Uuid: d.UUID}
		for c := range d.Cores.All {
			p.Cores = append(p.Cores, uint32(c))
		}
		m.Devices = append(m.Devices, p)
	}
	for _, n := range v.NICs {
		m.Nics = append(m.Nics, &pb.NIC{Name: n.Name, Role: uint32(n.Role), Rdma: n.RDMA})
	}
	for _, l := range v.Links {
		m.Links = append(m.Links, uint32(l))
	}
}

// nicsNear are the fabric cards near the GPUs that a job has on this node.
func (v *Inventory) nicsNear(gpus *bitset.Set) []string {
	g := gres.Inventory{NICs: v.NICs, Roles: v.Roles, Links: v.Links}
	for i := range v.Devices {
		if d := &v.Devices[i]; d.Name == "gpu" {
			g.Devices = append(g.Devices, gres.Device{Name: d.Name, Index: int(d.Index)})
		}
	}
	return g.NICsNear(gpus.Has)
}
