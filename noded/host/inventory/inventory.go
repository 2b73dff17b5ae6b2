// Package inventory detects a node's hardware: CPUs, memory, temporary disk, GRES devices, NICs
// and the links between them. An Inventory combines that with the device configuration in
// cluster.toml and derives the environment and device restrictions of jobs.
package inventory

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"time"

	"muster/api/pb"
	"muster/conf"
	"muster/gres"
	"muster/internal/bitset"
	"muster/noded/host/cgroup"
	"muster/noded/host/processors"
)

// Inventory describes a node's hardware. It must not be modified once it is shared.
type Inventory struct {
	Shape     processors.Shape   // as reported to the controllers
	Machine   processors.Machine // nil if the declared CPUs are not real, or HasOnlyQuota
	Allowance cgroup.Allowance   // see Within
	IsLimited bool               // Allowance has left out CPUs or memory
	Layout    processors.Layout  // of the cores that the controllers allocate; nil if Machine is
	LayoutErr error              // set if cluster.toml declares the CPUs ambiguously

	MemoryMB, TmpDiskMB     uint64
	Devices                 []Device
	NICs                    []gres.NIC
	NICRoles                []gres.NIC // NIC roles configured in cluster.toml
	HugePageSizes           []uint64   // page sizes in bytes for which job usage is enforced
	Links                   gres.Links // interconnects between GPUs and NICs
	Unrestricted            bool       // jobs may open all devices
	NICVariables            []string   // extra variables set to the NICs near a job's GPUs
	Address, AddressPattern string     // SLURM_TOPOLOGY_ADDR and SLURM_TOPOLOGY_ADDR_PATTERN
	HostName                string     // declared host name; "" if none
	ShardsPerGPU            uint32     // as declared; 0 if the GPUs are not shared
	BootTime                time.Time
	EnergyDir               string // sysfs root with the energy counters; "" if there is none

	rdmaFiles     map[string][]string // device files of each RDMA NIC; see detectRDMAFiles
	withheld      []string            // see topo.Machine.Withheld
	foreign       []string            // see topo.Machine.Foreign
	primaryNodes  map[string]string   // see topo.Machine.PrimaryNodes
	detected      *Inventory          // the inventory before WithConfig; nil if this is it
	configured    int                 // number of leading Devices that cluster.toml declares
	detectedIndex []int               // index of each device in detected.Devices; -1 if only configured
}

// Detect returns the inventory declared in the file declare or, if that is "", the machine's real CPUs, memory and disk, to which
// WithDevices adds the rest. Declared devices are located in the sysfs below hostRoot, unless that is "".
func Detect(hostRoot, declare string) (*Inventory, error) {
	machine, err := detectMachine()
	if err != nil {
		return nil, err
	}
	if declare == "" {
		machine.EnergyDir = "/sys"
		return machine, nil
	}
	declared, err := machine.withDeclaration(declare)
	if err != nil || hostRoot == "" {
		return declared, err
	}
	return declared, declared.locateDeclared(os.DirFS(hostRoot))
}

// withDeclaration returns the inventory that a node of a development cluster declares. Unset
// values come from the real machine.
func (inv *Inventory) withDeclaration(declare string) (*Inventory, error) {
	d, err := conf.LoadDeclaration(declare)
	if err != nil {
		return nil, err
	}
	declared := &Inventory{
		Shape:    processors.Shape{Sockets: max(int(d.Sockets), 1), Cores: max(int(d.CoresPerSocket), 1), Threads: max(int(d.Threads), 1)},
		MemoryMB: cmp.Or(d.MemoryMB, inv.MemoryMB), TmpDiskMB: cmp.Or(d.TmpDiskMB, inv.TmpDiskMB),
		HostName: d.HostName, BootTime: inv.BootTime, EnergyDir: d.Counters,
	}
	if d.Real {
		if n := declared.Shape.CPUs(); n > len(inv.Machine) {
			return nil, fmt.Errorf("node declaration %s: requests %d real CPUs, but the machine has %d", declare, n, len(inv.Machine))
		}
		declared.Machine = inv.Machine
		declared.Layout, declared.LayoutErr = inv.Machine.Map(declared.Shape)
	}
	for _, g := range d.GRES {
		if len(g.Files) > 0 && g.Count != 0 && int(g.Count) != len(g.Files) {
			return nil, fmt.Errorf("node declaration %s: has %d %s devices but %d files", declare, g.Count, g.Name, len(g.Files))
		}
		declared.addDeclared(g)
	}
	if d.Topology != "" {
		m, err := loadTopology(d.Topology)
		if err != nil {
			return nil, err
		}
		declared.presentAsGPUs()
		declared.applyTopology(m)
	}
	return declared, nil
}

// presentAsGPUs makes a declared node without GPUs list its other accelerators as GPUs, the way
// sysfs detection would, so that a topology description applies to them.
func (inv *Inventory) presentAsGPUs() {
	if inv.count("gpu") > 0 {
		return
	}
	for i := range inv.Devices {
		d := &inv.Devices[i]
		if variable := gres.VendorOfGRES(d.Name).VisibleEnv(); variable != "" {
			d.Index = uint32(inv.count("gpu")) // before d itself counts as a GPU
			d.Name = "gpu"
			d.Visible = variable
		}
	}
}

// addDeclared adds the devices of one declared GRES, numbered after existing devices of the same
// name.
func (inv *Inventory) addDeclared(g conf.DeclaredGRES) {
	var next uint32
	for _, d := range inv.Devices {
		if d.Name == g.Name {
			next++
		}
	}
	for i := range max(g.Count, uint32(len(g.Files))) {
		d := Device{Name: g.Name, Type: g.Type, Index: next + i}
		if int(i) < len(g.Files) {
			d.File = g.Files[i]
		}
		inv.Devices = append(inv.Devices, d)
	}
}

// HasDeviceFiles reports whether any device has a file whose access could be restricted.
func (inv *Inventory) HasDeviceFiles() bool {
	return len(inv.foreign) > 0 || slices.ContainsFunc(inv.Devices, func(d Device) bool { return d.File != "" })
}

// CPUList returns the cpuset list of an allocation, or "" if it needs no cpuset or the node's CPUs are not real.
// It fails if the node lacks one of the cores.
func (inv *Inventory) CPUList(allocation *pb.NodeResources) (string, error) {
	if inv.Machine == nil || allocation.GetUnconstrainedCores() {
		return "", nil
	}
	cpus, err := inv.Layout.Select(AllocatedCores(allocation))
	ids := processors.IDs(cpus)
	if ids.Empty() || allocation.GetWholeNode() && ids.Len() == len(inv.Machine) {
		return "", err
	}
	return gres.FormatIndex(ids), nil
}

// AllocatedCores returns the declared cores of an allocation.
func AllocatedCores(allocation *pb.NodeResources) *bitset.Set {
	cores := &bitset.Set{}
	for _, c := range allocation.GetCores() {
		cores.Add(int(c))
	}
	return cores
}

// Message returns the inventory in the form sent to the controllers.
func (inv *Inventory) Message() *pb.Inventory {
	m := &pb.Inventory{
		Boards: 1, Sockets: uint32(inv.Shape.Sockets), CoresPerSocket: uint32(inv.Shape.Cores), ThreadsPerCore: uint32(inv.Shape.Threads),
		Cpus: uint32(inv.Shape.CPUs()), MemoryMb: inv.MemoryMB, TmpDiskMb: inv.TmpDiskMB, IsLimited: inv.IsLimited,
	}
	inv.addDevicesTo(m)
	return m
}
