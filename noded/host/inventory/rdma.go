package inventory

import (
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"

	"muster/api/pb"
	"muster/gres"
	"muster/internal/bitset"
)

// rdmaDeviceDir holds the device files of RDMA NICs.
const rdmaDeviceDir = "/dev/infiniband"

// detectRDMAFiles returns the device files in dir of each RDMA NIC, by name. The uverbs file comes first,
// followed by the umad and issm files of the NIC's ports. rdma_cm belongs to no NIC. The layout of sys is
// that of Linux's Documentation/ABI/stable/sysfs-class-infiniband.
func detectRDMAFiles(sys fs.FS, dir string) map[string][]string {
	files := map[string][]string{}
	for _, class := range []string{"class/infiniband_verbs", "class/infiniband_mad"} {
		entries, _ := fs.ReadDir(sys, class) // the classes are missing on hosts without RDMA
		for _, entry := range entries {
			text, err := fs.ReadFile(sys, path.Join(class, entry.Name(), "ibdev"))
			if err != nil {
				continue // abi_version is not a device
			}
			nic := strings.TrimSpace(string(text))
			files[nic] = append(files[nic], path.Join(dir, entry.Name()))
		}
	}
	return files
}

// resolveNIC returns the uverbs file if file is the name of an RDMA NIC, and otherwise file. Unlike the
// numbers of the files, the names are the same after every boot.
func (inv *Inventory) resolveNIC(file string) string {
	if files := inv.rdmaFiles[file]; len(files) > 0 {
		return files[0]
	}
	return file
}

// nicOf returns the name of the RDMA NIC that a GRES device stands for, or "".
func (inv *Inventory) nicOf(d *Device) string {
	for nic, files := range inv.rdmaFiles {
		if d.File == files[0] {
			return nic
		}
	}
	return ""
}

// filesOf returns the device files that a GRES device needs. Some may be "".
func (inv *Inventory) filesOf(d *Device) []string {
	if nic := inv.nicOf(d); nic != "" {
		return inv.rdmaFiles[nic]
	}
	if number, isMLU := strings.CutPrefix(d.File, "/dev/cambricon_dev"); isMLU {
		channel := "/dev/cambricon_ipcm" + number // to the card's own processor; only some models have one
		if _, err := os.Stat(channel); err == nil {
			return []string{d.File, channel}
		}
	}
	return []string{d.File, d.Parent}
}

// isGRES reports whether a NIC is allocated to jobs as a GRES.
func (inv *Inventory) isGRES(nic string) bool {
	return slices.ContainsFunc(inv.Devices, func(d Device) bool { return inv.nicOf(&d) == nic })
}

// deniedFabricFiles returns the device files of the fabric NICs that belong to GPUs outside held.
//
// A NIC belongs to the GPUs to which it is nearest, provided that it shares a PCIe switch with a GPU. A
// NIC on a host bridge, or the nearest NIC of all GPUs, serves the whole node, including jobs without
// GPUs.
func (inv *Inventory) deniedFabricFiles(held []*pb.AllocatedGres) []string {
	if len(inv.rdmaFiles) == 0 {
		return nil
	}
	allowed := map[string]bool{}
	nearGPUs := map[string]int{} // number of GPUs to which each NIC is nearest
	gpus := 0
	for i := range inv.Devices {
		host := inv.hostDevice(i)
		if host.Name != "gpu" {
			continue
		}
		gpus++
		for _, nic := range inv.nicsNear(bitset.Of(int(host.Index))) {
			nearGPUs[nic]++
			allowed[nic] = allowed[nic] || isHeld(held, &inv.Devices[i])
		}
	}
	var files []string
	for k, nic := range inv.NICs {
		belongsToGPUs := nearGPUs[nic.Name] > 0 && nearGPUs[nic.Name] < gpus && inv.sharesSwitchWithGPU(k)
		if belongsToGPUs && !allowed[nic.Name] && !inv.isGRES(nic.Name) {
			files = append(files, inv.rdmaFiles[nic.Name]...)
		}
	}
	return files
}

// sharesSwitchWithGPU reports whether the k-th NIC reaches a GPU without crossing a host bridge. The
// links must be known.
func (inv *Inventory) sharesSwitchWithGPU(k int) bool {
	gpus := 0
	for _, d := range inv.detectedDevices() {
		if d.Name == "gpu" {
			gpus++
		}
	}
	size := gpus + len(inv.NICs)
	row := inv.Links[(gpus+k)*size:]
	return slices.ContainsFunc(row[:gpus], func(link gres.Link) bool { return link.Path() >= gres.PXB })
}
