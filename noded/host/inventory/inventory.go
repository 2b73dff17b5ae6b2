// Package inventory detects a node's hardware: CPUs, memory, temporary disk, GRES devices, NICs
// and the links between them. An Inventory combines that with the device configuration in
// cluster.toml and derives the environment and device restrictions of jobs.
package inventory

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"muster/api/pb"
	"muster/conf"
	"muster/gres"
	"muster/gres/gpumon"
)

// Inventory describes a node's hardware. It must not be modified once it is shared.
type Inventory struct {
	Sockets, CoresPerSocket, ThreadsPerCore uint32
	MemoryMB, TmpDiskMB                     uint64
	Devices                                 []Device
	NICs                                    []gres.NIC
	NICRoles                                []gres.NIC // NIC roles configured in cluster.toml
	HugePageSizes                           []uint64   // page sizes in bytes for which job usage is enforced
	Links                                   gres.Links // interconnects between GPUs and NICs
	Unrestricted                            bool       // jobs may open all devices
	NICVariables                            []string   // extra variables set to the NICs near a job's GPUs
	Address, AddressPattern                 string     // SLURM_TOPOLOGY_ADDR and SLURM_TOPOLOGY_ADDR_PATTERN
	HostName                                string     // declared host name; "" if none
	Cores                                   [][]int    // CPU numbers of each core; nil if the declared CPUs are not real
	ShardsPerGPU                            uint32     // as declared; 0 if the GPUs are not shared
	BootTime                                time.Time
	EnergyDir                               string // sysfs root with the energy counters; "" if there is none

	rdmaFiles     map[string][]string // device files of each RDMA NIC; see detectRDMAFiles
	detected      *Inventory          // the inventory before WithConfig; nil if this is it
	configured    int                 // number of leading Devices that cluster.toml declares
	detectedIndex []int               // index of each device in detected.Devices; -1 if only configured
}

// Detect returns the inventory declared in the file declare or, if that is "", the machine's real
// hardware. gpus is the GPU monitor's inventory and may be nil. The devices are read from the sysfs below
// hostRoot, where "" means /.
func Detect(hostRoot, declare string, gpus []gpumon.Device) (*Inventory, error) {
	machine, err := detectMachine("/sys/devices/system/cpu")
	if err != nil {
		return nil, err
	}
	machine.BootTime = bootTime()
	sys := os.DirFS(filepath.Join(cmp.Or(hostRoot, "/"), "sys"))
	if declare == "" {
		machine.EnergyDir = "/sys"
		machine.rdmaFiles = detectRDMAFiles(sys, rdmaDeviceDir)
		return machine, machine.detectGPUs(sys, gpus)
	}
	declared, err := machine.withDeclaration(declare)
	if err != nil || hostRoot == "" {
		return declared, err
	}
	return declared, declared.locateDeclared(sys)
}

// withDeclaration returns the inventory that a node of a development cluster declares. Unset
// values come from the real machine.
func (inv *Inventory) withDeclaration(declare string) (*Inventory, error) {
	d, err := conf.LoadDeclaration(declare)
	if err != nil {
		return nil, err
	}
	declared := &Inventory{
		Sockets: max(d.Sockets, 1), CoresPerSocket: max(d.CoresPerSocket, 1), ThreadsPerCore: max(d.Threads, 1),
		MemoryMB: cmp.Or(d.MemoryMB, inv.MemoryMB), TmpDiskMB: cmp.Or(d.TmpDiskMB, inv.TmpDiskMB),
		HostName: d.HostName, BootTime: inv.BootTime, EnergyDir: d.Counters,
	}
	if d.Real {
		if n := declared.Sockets * declared.CoresPerSocket; int(n) > len(inv.Cores) {
			return nil, fmt.Errorf("node declaration %s: requests %d real cores, but the machine has %d", declare, n, len(inv.Cores))
		}
		declared.Cores = inv.Cores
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
	return slices.ContainsFunc(inv.Devices, func(d Device) bool { return d.File != "" })
}

// CPUList returns the cpuset list of the machine CPUs in the given cores, or "" if jobs cannot be
// bound.
func (inv *Inventory) CPUList(cores []uint32) string {
	if inv.Cores == nil {
		return ""
	}
	var out []string
	for _, c := range cores {
		if int(c) >= len(inv.Cores) {
			return ""
		}
		for _, cpu := range inv.Cores[c] {
			out = append(out, strconv.Itoa(cpu))
		}
	}
	return strings.Join(out, ",")
}

// Message returns the inventory in the form sent to the controllers.
func (inv *Inventory) Message() *pb.Inventory {
	m := &pb.Inventory{
		Boards: 1, Sockets: inv.Sockets, CoresPerSocket: inv.CoresPerSocket, ThreadsPerCore: inv.ThreadsPerCore,
		Cpus: inv.Sockets * inv.CoresPerSocket * inv.ThreadsPerCore, MemoryMb: inv.MemoryMB, TmpDiskMb: inv.TmpDiskMB,
	}
	inv.addDevicesTo(m)
	return m
}
