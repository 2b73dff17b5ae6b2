package hardware

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"

	"muster/gres"
	"muster/internal/atomicfile"
	"muster/noded/host/inventory"
)

// devicesFile, in the data directory, holds a knownDevices.
const devicesFile = "devices.json"

// knownDevices is the part of the detected inventory that depends on how the accelerators are numbered.
type knownDevices struct {
	BootID  string
	Devices []inventory.Device
	NICs    []gres.NIC
	Links   gres.Links
}

// keepLostDevices returns inv, which has just been detected. If an accelerator has left the bus in this boot, the result
// has the devices from before that. Otherwise the others would be renumbered, and the last one's job would be blamed.
// The same holds while the vendor's tool, which alone knows the numbers, has not answered: then isGuess is set.
func (m *Machine) keepLostDevices(inv *inventory.Inventory, isGuess bool) *inventory.Inventory {
	if m.cfg.IsDeclared {
		return inv
	}
	find := func(d inventory.Device) int {
		return slices.IndexFunc(inv.Devices, func(other inventory.Device) bool { return other.BusID == d.BusID })
	}
	file := filepath.Join(m.cfg.DataDir, devicesFile)
	var known knownDevices
	encoded, err := os.ReadFile(file)
	isKnown := err == nil && json.Unmarshal(encoded, &known) == nil && known.BootID == m.cfg.BootID
	hasLost := slices.ContainsFunc(known.Devices, func(d inventory.Device) bool { return find(d) < 0 })
	if isKnown && (hasLost || isGuess && len(known.Devices) >= len(inv.Devices)) {
		for i, d := range known.Devices {
			if at := find(d); at >= 0 {
				known.Devices[i].CPUs = inv.Devices[at].CPUs // not saved
			}
		}
		kept := *inv
		kept.Devices = known.Devices
		kept.NICs = known.NICs
		kept.Links = known.Links
		return &kept
	}
	if encoded, err = json.Marshal(knownDevices{m.cfg.BootID, inv.Devices, inv.NICs, inv.Links}); err == nil {
		err = atomicfile.Write(file, encoded, 0o600)
	}
	if err != nil {
		m.cfg.Log.Warn("failed to save the list of devices", "err", err)
	}
	return inv
}

// isNumberedByTool reports whether the device files of d's vendor do not follow the order of the PCI bus.
func isNumberedByTool(d inventory.Device) bool {
	return d.Vendor == gres.Ascend || d.Vendor == gres.Cambricon
}
