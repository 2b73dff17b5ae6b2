package inventory

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"muster/api/pb"
	"muster/api/slurm/env"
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
	Parent     string // of a slice: the file of its GPU, which it needs, too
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
	divided := slices.ContainsFunc(v.Devices, func(d Device) bool { return d.Parent != "" })
	var open []env.Device
	gpus := &bitset.Set{}
	for i := range v.Devices {
		d := &v.Devices[i]
		if !holds(held, d) {
			continue
		}
		constrained = constrained && d.File != ""
		mine := given == nil || given(d.Name, int(d.Index))
		host := v.onHost(i)
		if mine && host.Name == "gpu" {
			gpus.Add(int(host.Index))
		}
		open = append(open, env.Device{Name: d.Name, Type: d.Type, Index: int(host.Index), UUID: d.UUID, ByUUID: divided, File: d.File, Variables: d.Visible, Given: mine})
	}
	out := env.VisibleDevices(open, constrained)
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
	var all []env.Device
	for _, d := range v.Devices {
		all = append(all, env.Device{Name: d.Name, Type: d.Type, Variables: d.Visible, Given: true})
	}
	out := env.VisibleDevices(all, false)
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
		v.Devices = append(v.Devices, Device{Name: d.Name, Type: d.Type, Index: uint32(d.Index), File: d.File, Parent: m.Parents[i], Visible: d.Visible})
	}
	v.describe(m)
	return nil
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
	return v.filesBeyond(held, func(*Device) bool { return true })
}

// Withheld are the device files that a job may open and a step of it, with fewer devices, may not.
func (v *Inventory) Withheld(job, step []*pb.PartDevice) []string {
	if v.Open {
		return nil
	}
	return v.filesBeyond(step, func(d *Device) bool { return holds(job, d) })
}

// filesBeyond lists the files of some devices that the held ones do not need: slices of a GPU share files.
func (v *Inventory) filesBeyond(held []*pb.PartDevice, of func(*Device) bool) []string {
	skip := map[string]bool{"": true}
	for i := range v.Devices {
		if d := &v.Devices[i]; holds(held, d) {
			skip[d.File], skip[d.Parent] = true, true
		}
	}
	var out []string
	for i := range v.Devices {
		d := &v.Devices[i]
		for _, file := range []string{d.File, d.Parent} {
			if !skip[file] && of(d) {
				out = append(out, file)
				skip[file] = true
			}
		}
	}
	return out
}

func holds(held []*pb.PartDevice, d *Device) bool {
	return slices.ContainsFunc(held, func(p *pb.PartDevice) bool { return p.Name == d.Name && slices.Contains(p.Index, d.Index) })
}

// devicesMessage is what the controllers are told of the devices.
func (v *Inventory) devicesMessage(m *pb.Inventory) {
	for _, d := range v.found() {
		p := &pb.Device{Name: d.Name, Type: d.Type, Index: d.Index, File: d.File, Uuid: d.UUID, Visible: d.Visible}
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

// nicsNear are the fabric cards near the GPUs that a job has on this node, by the machine's numbers.
func (v *Inventory) nicsNear(gpus *bitset.Set) []string {
	g := gres.Inventory{NICs: v.NICs, Roles: v.Roles, Links: v.Links}
	for _, d := range v.found() {
		if d.Name == "gpu" {
			g.Devices = append(g.Devices, gres.Device{Name: d.Name, Index: int(d.Index)})
		}
	}
	return g.NICsNear(gpus.Has)
}
