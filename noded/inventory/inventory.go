// Package inventory says what a node has: processors, memory, disk, and devices with the links
// between them.
package inventory

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"muster/api/pb"
	"muster/conf"
	"muster/gres"
	"muster/gres/topo"
)

// Inventory is what the node has.
type Inventory struct {
	Sockets, CoresPerSocket, ThreadsPerCore uint32
	MemoryMB, TmpDiskMB                     uint64
	Devices                                 []Device
	NICs                                    []gres.NIC
	Roles                                   []gres.NIC // of cards, by the cluster file
	HugePageSizes                           []uint64   // bytes; of these jobs may use only the pages that they were given
	Links                                   gres.Links // of GPUs and cards
	Open                                    bool       // jobs may open all devices
	NICVariables                            []string   // for the cards near a job's GPUs
	Address, AddressPattern                 string     // where the node is in the network, and what the parts of that are
	HostName                                string     // declared; "" if none is
	Cores                                   [][]int    // CPU numbers of each core; nil where the declaration is not the machine
	Booted                                  time.Time
	Counters                                string // directory such as /sys with those of energy; "" if there is none

	original *Inventory // before anything was learned; nil: this one
	foundAt  []int      // place of each device among those of original; -1: it is only declared
}

// Take reads the declaration, or looks at the machine. gpus knows NVIDIA's
// GPUs; nil if nobody does.
func Take(declare string, gpus *NVIDIA) (*Inventory, error) {
	machine, err := lookAround("/sys/devices/system/cpu")
	if err != nil {
		return nil, err
	}
	machine.Booted = bootTime()
	if declare == "" {
		var known []topo.NVIDIAGPU
		if gpus != nil {
			known = gpus.GPUs
		}
		machine.Counters = "/sys"
		err := machine.look(os.DirFS("/sys"), known)
		return machine, err
	}
	return machine.declared(declare)
}

// declared is what a node of a throw-away cluster says it has.
func (machine *Inventory) declared(declare string) (*Inventory, error) {
	d, err := conf.LoadDeclaration(declare)
	if err != nil {
		return nil, err
	}
	v := &Inventory{
		Sockets: max(d.Sockets, 1), CoresPerSocket: max(d.CoresPerSocket, 1), ThreadsPerCore: max(d.Threads, 1),
		MemoryMB: cmp.Or(d.MemoryMB, machine.MemoryMB), TmpDiskMB: cmp.Or(d.TmpDiskMB, machine.TmpDiskMB),
		HostName: d.HostName, Booted: machine.Booted, Counters: d.Counters,
	}
	if d.Real {
		if n := v.Sockets * v.CoresPerSocket; int(n) > len(machine.Cores) {
			return nil, fmt.Errorf("declaration of the node %s: real, with %d cores, but the machine has %d", declare, n, len(machine.Cores))
		}
		v.Cores = machine.Cores
	}
	for _, g := range d.Gres {
		if len(g.Files) > 0 && g.Count != 0 && int(g.Count) != len(g.Files) {
			return nil, fmt.Errorf("declaration of the node %s: %d devices %s but %d files", declare, g.Count, g.Name, len(g.Files))
		}
		v.add(g)
	}
	if d.Topology != "" {
		m, err := describedBy(d.Topology)
		if err != nil {
			return nil, err
		}
		v.showAsGPUs()
		v.describe(m)
	}
	return v, nil
}

// showAsGPUs has a throw-away node without GPUs show its other accelerators the way sysfs would, so
// that a description of links applies to them.
func (v *Inventory) showAsGPUs() {
	if v.count("gpu") > 0 {
		return
	}
	for i := range v.Devices {
		d := &v.Devices[i]
		if variable := gres.MakersVariable(d.Name); variable != "" {
			d.Name, d.Index, d.Visible = "gpu", uint32(v.count("gpu")), variable
		}
	}
}

// add adds the devices of one kind, numbered after those of the same name.
func (v *Inventory) add(g conf.DeclaredGres) {
	var next uint32
	for _, d := range v.Devices {
		if d.Name == g.Name {
			next++
		}
	}
	for i := range max(g.Count, uint32(len(g.Files))) {
		d := Device{Name: g.Name, Type: g.Type, Index: next + i}
		if int(i) < len(g.Files) {
			d.File = g.Files[i]
		}
		v.Devices = append(v.Devices, d)
	}
}

// HasDeviceFiles tells whether there is any device to keep from jobs.
func (v *Inventory) HasDeviceFiles() bool {
	return slices.ContainsFunc(v.Devices, func(d Device) bool { return d.File != "" })
}

// CPUList is the machine's CPUs for cores of the node, as a cpuset wants them;
// "" where jobs are not bound.
func (v *Inventory) CPUList(cores []uint32) string {
	if v.Cores == nil {
		return ""
	}
	var out []string
	for _, c := range cores {
		if int(c) >= len(v.Cores) {
			return ""
		}
		for _, cpu := range v.Cores[c] {
			out = append(out, strconv.Itoa(cpu))
		}
	}
	return strings.Join(out, ",")
}

// Message is the inventory for the controllers.
func (v *Inventory) Message() *pb.Inventory {
	m := &pb.Inventory{
		Boards: 1, Sockets: v.Sockets, CoresPerSocket: v.CoresPerSocket, ThreadsPerCore: v.ThreadsPerCore,
		Cpus: v.Sockets * v.CoresPerSocket * v.ThreadsPerCore, MemoryMb: v.MemoryMB, TmpDiskMb: v.TmpDiskMB,
	}
	v.devicesMessage(m)
	return m
}
