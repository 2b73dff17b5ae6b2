package inventory

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"strings"

	"muster/api/pb"
	"muster/gres"
	"muster/gres/topo"
	"muster/internal/bitset"
	"muster/internal/textfile"
	"muster/slurm/env"
)

// Device is one GRES device of the node.
type Device struct {
	Name, Type  string
	Index       uint32
	File        string      // device file; "" if the device is only counted
	Parent      string      // for a MIG slice, the device file of its GPU, which is also needed
	Instance    int         // for a MIG slice, its GPU instance ID
	LacksSlices bool        // see gpumon.Device.LacksSlices
	BusID       string      // PCI address; "" if the device was not found on the bus
	Vendor      gres.Vendor // according to the PCI bus
	UUID        string
	Visible     string      // environment variables that select it; "" uses the defaults
	CPUs        *bitset.Set `json:"-"` // nearby CPUs, or cores if the CPUs are not real; nil means all
}

// nicsVariable is always set to the NICs near a job's GPUs and the NICs allocated to it.
const nicsVariable = "MUSTER_JOB_NICS"

// VisibleEnv returns the environment entries that select the devices in held, which are those the
// job can open. If given is not nil, it narrows them to one task's devices. restricted is true if
// the kernel denies jobs access to other devices.
func (inv *Inventory) VisibleEnv(held []*pb.AllocatedGres, given func(name string, index int) bool, restricted bool) []string {
	constrained := restricted && !inv.Unrestricted
	hasSlices := slices.ContainsFunc(inv.Devices, func(d Device) bool { return d.Parent != "" })
	var accessible []env.Device
	gpus := &bitset.Set{}
	var allocatedNICs []string
	for i := range inv.Devices {
		d := &inv.Devices[i]
		if !isHeld(held, d) {
			continue
		}
		constrained = constrained && d.File != ""
		assigned := given == nil || given(d.Name, int(d.Index))
		host := inv.hostDevice(i)
		if assigned && host.Name == "gpu" {
			gpus.Add(int(host.Index))
		}
		if nic := inv.nicOf(d); assigned && nic != "" {
			allocatedNICs = append(allocatedNICs, nic)
		}
		busID := ""
		if d.Vendor == gres.NVIDIA { // CUDA follows the bus, which the minor numbers need not
			busID = d.BusID
		}
		accessible = append(accessible, env.Device{
			Name:      d.Name,
			Type:      d.Type,
			Index:     int(host.Index),
			UUID:      d.UUID,
			ByUUID:    hasSlices || len(inv.withheld)+len(inv.foreign) > 0,
			File:      d.File,
			BusID:     busID,
			Variables: d.Visible,
			Assigned:  assigned,
		})
	}
	out := env.VisibleDevices(accessible, constrained)
	isNVIDIA := func(d env.Device) bool { return d.BusID != "" }
	if slices.ContainsFunc(accessible, isNVIDIA) && len(inv.detectedModels()) > 1 { // CUDA would put the fastest first
		out = append(out, "CUDA_DEVICE_ORDER=PCI_BUS_ID")
	}
	for _, g := range held {
		if g.Name == gres.MPS && g.Count > 0 && inv.ShardsPerGPU > 0 {
			percentage := min(max(g.Count*100/uint64(inv.ShardsPerGPU), 1), 100)
			out = append(out, "CUDA_MPS_ACTIVE_THREAD_PERCENTAGE="+strconv.FormatUint(percentage, 10))
		}
	}
	nearNICs := slices.DeleteFunc(inv.nicsNear(gpus), inv.isGRES)
	nics := strings.Join(append(nearNICs, allocatedNICs...), ",")
	if nics == "" {
		return out
	}
	for _, name := range append([]string{nicsVariable}, inv.NICVariables...) {
		value := nics
		if name == "UCX_NET_DEVICES" { // UCX also needs the port
			value = strings.ReplaceAll(nics, ",", ":1,") + ":1"
		}
		out = append(out, name+"="+value)
	}
	return out
}

// DeviceVariables returns the names of the environment variables that select devices on this node.
// Values inherited from the submit host are meaningless here.
func (inv *Inventory) DeviceVariables() []string {
	var all []env.Device
	for _, d := range inv.Devices {
		all = append(all, env.Device{Name: d.Name, Type: d.Type, Variables: d.Visible, Assigned: true})
	}
	out := env.VisibleDevices(all, false)
	for i, e := range out {
		out[i], _, _ = strings.Cut(e, "=")
	}
	return out
}

// applyTopology adds the GPU affinities, NICs and links from a topology description. Its GPUs are
// matched to the node's by index.
func (inv *Inventory) applyTopology(m *topo.Machine) {
	inv.NICs = m.NICs
	if len(m.Devices) != inv.count("gpu") {
		inv.NICs = nil // a matrix for a different number of GPUs does not apply
		return
	}
	inv.Links = m.Links
	for i := range inv.Devices {
		d := &inv.Devices[i]
		if d.Name != "gpu" || int(d.Index) >= len(m.Devices) {
			continue
		}
		d.CPUs = inv.cpusNear(m, int(d.Index))
		if d.UUID == "" {
			d.UUID = m.Devices[d.Index].UUID
		}
	}
}

// count returns the number of devices with a GRES name.
func (inv *Inventory) count(name string) int {
	n := 0
	for i := range inv.Devices {
		if inv.Devices[i].Name == name {
			n++
		}
	}
	return n
}

// cpusNear returns the value of Device.CPUs for a GPU. If the node's CPUs are not real, it is the share of
// cores that corresponds to the GPU's NUMA domain.
func (inv *Inventory) cpusNear(m *topo.Machine, gpu int) *bitset.Set {
	if inv.Machine != nil {
		return m.Devices[gpu].Cores
	}
	if m.NUMA[gpu] < 0 {
		return nil
	}
	domains := slices.Compact(slices.Sorted(slices.Values(m.NUMA)))
	at := slices.Index(domains, m.NUMA[gpu])
	cores := inv.Shape.Sockets * inv.Shape.Cores
	return bitset.Range(at*cores/len(domains), (at+1)*cores/len(domains))
}

// CoresNear returns the declared cores near a device, and those on the same sockets. Either is nil if unknown.
func (inv *Inventory) CoresNear(d Device) (near, socket *bitset.Set) {
	near = d.CPUs
	if inv.Machine != nil {
		near = inv.Layout.Cores(d.CPUs)
		socket = inv.Layout.Cores(inv.Machine.WholeSockets(d.CPUs))
	}
	if near.Empty() {
		near = socket
	}
	if near.Empty() {
		return nil, nil
	}
	return near, socket
}

// loadTopology reads a topology description from a file.
func loadTopology(file string) (*topo.Machine, error) {
	text, err := textfile.ReadFile(file, topo.MaxBytes)
	if err != nil {
		return nil, fmt.Errorf("read device topology: %w", err)
	}
	m, err := topo.Parse(text)
	if err != nil {
		return nil, fmt.Errorf("parse device topology %s: %w", file, err)
	}
	return m, nil
}

// WithDevices returns a copy of the inventory with the GPUs and NICs of m, which was detected on the host whose /sys is sys. The
// configuration must be applied again.
func (inv *Inventory) WithDevices(sys fs.FS, m *topo.Machine) *Inventory {
	out := *cmp.Or(inv.detected, inv)
	out.TmpDiskMB = inv.TmpDiskMB
	out.rdmaFiles = detectRDMAFiles(sys, rdmaDeviceDir)
	out.withheld = m.Withheld
	out.foreign = m.Foreign
	out.primaryNodes = m.PrimaryNodes
	out.Devices = nil
	for i, d := range m.Devices {
		out.Devices = append(out.Devices, Device{
			Name: d.Name, Type: d.Type, Index: uint32(d.Index), File: d.File, Visible: d.VisibleEnv,
			BusID: m.BusIDs[i], Vendor: m.Vendors[i], Parent: m.Slices[i].ParentFile, Instance: m.Slices[i].Instance,
			LacksSlices: m.LacksSlices[i],
		})
	}
	out.applyTopology(m)
	return &out
}

// locateDeclared gives the declared accelerators the PCI addresses and vendors of those in sysfs, in order.
func (inv *Inventory) locateDeclared(root fs.FS) error {
	m, err := topo.Detect(root, nil)
	if err != nil {
		return err
	}
	next := 0
	for i := range inv.Devices {
		if d := &inv.Devices[i]; gres.IsAccelerator(d.Name) && next < len(m.BusIDs) {
			d.BusID = m.BusIDs[next]
			d.Vendor = m.Vendors[next]
			next++
		}
	}
	return nil
}

// MissingFile returns a file of the device that does not exist, as when its driver is not loaded, or "".
func (d *Device) MissingFile() string {
	for _, file := range []string{d.Parent, d.File} {
		if _, err := os.Stat(file); file != "" && errors.Is(err, fs.ErrNotExist) {
			return file
		}
	}
	return ""
}

// UnknownNICs returns the NICs that have a role in cluster.toml but were not detected.
func (inv *Inventory) UnknownNICs() []string {
	var out []string
	for _, declared := range inv.NICRoles {
		if !slices.ContainsFunc(inv.NICs, func(c gres.NIC) bool { return c.Name == declared.Name }) {
			out = append(out, declared.Name)
		}
	}
	return out
}

// HugePages returns how many pages of each of HugePageSizes a job with the GRES in held may use.
func (inv *Inventory) HugePages(held []*pb.AllocatedGres) map[uint64]uint64 {
	if len(inv.HugePageSizes) == 0 {
		return nil
	}
	pages := map[uint64]uint64{}
	for _, size := range inv.HugePageSizes {
		pages[size] = 0
	}
	for _, d := range held {
		if size, _ := gres.ParsePageSize(d.Type); d.Name == gres.HugePages && slices.Contains(inv.HugePageSizes, size) {
			pages[size] += d.Count
		}
	}
	return pages
}

// HeldDevices returns the devices that the GRES in held select, each with its index on the host.
func (inv *Inventory) HeldDevices(held []*pb.AllocatedGres) []Device {
	var out []Device
	for i, d := range inv.Devices {
		if isHeld(held, &d) {
			d.Index = inv.hostDevice(i).Index
			out = append(out, d)
		}
	}
	return out
}

// HostDevices is like HeldDevices for a job that holds all devices.
func (inv *Inventory) HostDevices() []Device {
	out := slices.Clone(inv.Devices)
	for i := range out {
		out[i].Index = inv.hostDevice(i).Index
	}
	return out
}

// DeniedToJob returns the device files that a job with the given allocation may not open: the files of
// other GRES devices. Other NICs stay open, because libfabric gives up on EFA if it cannot open them all.
func (inv *Inventory) DeniedToJob(allocation *pb.NodeResources) []string {
	var denied []string
	for _, file := range inv.foreign { // the node's configuration cannot give away those of other containers
		denied = append(denied, inv.filesOf(&Device{File: file})...)
	}
	if inv.Unrestricted {
		return denied
	}
	denied = append(denied, inv.unneededFiles(allocation.GetDevices(), func(*Device) bool { return true })...)
	further := slices.Clone(inv.withheld)
	for _, d := range inv.HeldDevices(allocation.GetDevices()) {
		further = append(further, instanceFiles(d)...)
	}
	var ofDevices []string // unneededFiles has decided on these
	for i := range inv.Devices {
		ofDevices = append(ofDevices, inv.Devices[i].Files()...)
	}
	for _, file := range further {
		if !slices.Contains(denied, file) && !slices.Contains(ofDevices, file) {
			denied = append(denied, inv.filesOf(&Device{File: file})...)
		}
	}
	return denied
}

// DeniedToStep returns the device files that a job may open but its step, with fewer devices, may
// not.
func (inv *Inventory) DeniedToStep(job, step []*pb.AllocatedGres) []string {
	if inv.Unrestricted {
		return nil
	}
	return inv.unneededFiles(step, func(d *Device) bool { return isHeld(job, d) })
}

// unneededFiles returns the files of the devices matched by include that the held devices do not
// need. MIG slices of one GPU share files.
func (inv *Inventory) unneededFiles(held []*pb.AllocatedGres, include func(*Device) bool) []string {
	skip := map[string]bool{}
	for i := range inv.Devices {
		if d := &inv.Devices[i]; isHeld(held, d) {
			for _, file := range inv.filesOf(d) {
				skip[file] = true
			}
		}
	}
	var out []string
	for i := range inv.Devices {
		d := &inv.Devices[i]
		for _, file := range inv.filesOf(d) {
			if !skip[file] && include(d) {
				out = append(out, file)
				skip[file] = true
			}
		}
	}
	return out
}

func isHeld(held []*pb.AllocatedGres, d *Device) bool {
	return slices.ContainsFunc(held, func(p *pb.AllocatedGres) bool { return p.Name == d.Name && slices.Contains(p.Index, d.Index) })
}

// addDevicesTo adds the detected devices, NICs and links to the message for the controllers.
func (inv *Inventory) addDevicesTo(m *pb.Inventory) {
	for _, d := range inv.detectedDevices() {
		p := &pb.Device{Name: d.Name, Type: d.Type, Index: d.Index, File: d.File, Uuid: d.UUID, Visible: d.Visible}
		near, _ := inv.CoresNear(d)
		for c := range near.All {
			p.Cores = append(p.Cores, uint32(c))
		}
		m.Devices = append(m.Devices, p)
	}
	for _, n := range inv.NICs {
		m.Nics = append(m.Nics, &pb.NIC{Name: n.Name, Role: uint32(n.Role), Rdma: n.RDMA})
	}
	for _, l := range inv.Links {
		m.Links = append(m.Links, uint32(l))
	}
}

// nicsNear returns the fabric NICs near the given GPUs, which are identified by their host
// indexes.
func (inv *Inventory) nicsNear(gpus *bitset.Set) []string {
	g := gres.Inventory{NICs: inv.NICs, Roles: inv.NICRoles, Links: inv.Links}
	for _, d := range inv.detectedDevices() {
		if d.Name == "gpu" {
			g.Devices = append(g.Devices, gres.Device{Name: d.Name, Index: int(d.Index)})
		}
	}
	return g.NearestNICs(gpus.Has)
}

// CheckAllocated returns an error if the node lacks one of the GPUs in held, or if that is of another type now.
func (inv *Inventory) CheckAllocated(held []*pb.AllocatedGres) error {
	for _, g := range held {
		for _, index := range g.Index {
			isMeant := func(d Device) bool { return d.Name == g.Name && d.Index == index && (g.Type == "" || d.Type == g.Type) }
			if at := slices.IndexFunc(inv.Devices, isMeant); g.Name == gres.GPU && (at < 0 || inv.isSlicedOtherwise(at) || inv.Devices[at].LacksSlices) {
				return fmt.Errorf("GPU %d has changed since it was allocated", index)
			}
		}
	}
	return nil
}
