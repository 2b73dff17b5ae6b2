package inventory

import (
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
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

// filesOf returns the device files that a GRES device needs.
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
	if primary := inv.primaryNodes[d.File]; primary != "" {
		return append(d.Files(), primary)
	}
	return d.Files()
}

// isGRES reports whether a NIC is allocated to jobs as a GRES.
func (inv *Inventory) isGRES(nic string) bool {
	return slices.ContainsFunc(inv.Devices, func(d Device) bool { return inv.nicOf(&d) == nic })
}
