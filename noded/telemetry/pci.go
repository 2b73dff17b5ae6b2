package telemetry

import (
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"

	"muster/gres"
	"muster/noded/host/hostio"
	"muster/noded/host/inventory"
)

// pciDevices is the directory with a link to each device on the PCI bus.
const pciDevices = "sys/bus/pci/devices"

// PCIState is what the kernel knows about an accelerator without its vendor's driver.
type PCIState struct {
	Gone   bool   `json:",omitempty"` // the device is no longer on the bus
	Silent bool   `json:",omitempty"` // its configuration space reads as all ones
	ID     string `json:",omitempty"` // vendor and device ID, such as "10de:2330"
	// The lowest lanes and PCIe generation on the way to the host, and the most that all its links support. A nil field
	// was not measured, as in many virtual machines.
	Width, MaxWidth, Generation, MaxGeneration *uint64 `json:",omitempty"`
}

// Vendor returns the device's vendor, or gres.OtherVendor if it is unknown. s may be nil.
func (s *PCIState) Vendor() gres.Vendor {
	if s == nil {
		return gres.OtherVendor
	}
	id, _, _ := strings.Cut(s.ID, ":")
	return gres.VendorOfPCI("0x" + id)
}

// readPCI returns the state of the GPUs that were found on the bus, by their address. It returns nil if the bus cannot
// be listed, because that says nothing about the devices.
func readPCI(host hostio.Host, gpus []inventory.GPU) map[string]*PCIState {
	if !slices.ContainsFunc(gpus, func(g inventory.GPU) bool { return g.BusID != "" }) {
		return nil
	}
	entries, err := fs.ReadDir(host.FS, pciDevices)
	if err != nil {
		return nil
	}
	states := map[string]*PCIState{}
	for _, gpu := range gpus {
		switch {
		case gpu.BusID == "":
		case slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() == gpu.BusID }):
			states[gpu.BusID] = readPCIDevice(host, pciDevices+"/"+gpu.BusID)
		default:
			states[gpu.BusID] = &PCIState{Gone: true}
		}
	}
	return states
}

// readPCIDevice reads the files that Linux describes in Documentation/ABI/testing/sysfs-bus-pci.
func readPCIDevice(host hostio.Host, dir string) *PCIState {
	s := &PCIState{ID: readPCIID(host, dir)}
	// The link of a suspended device is off, and reading it would wake the device.
	if host.Text(dir+"/power/runtime_status") == "suspended" {
		return s
	}
	const allOnesWidth = 63
	if width := host.Number(dir + "/current_link_width"); width != nil && *width == allOnesWidth {
		s.Silent = true
		return s
	}
	s.limitBy(host, dir)
	if s.Width == nil {
		return s
	}
	// Many cards have a switch of their own, so that the link to the slot is not the device's.
	target, _ := fs.ReadLink(host.FS, dir)
	for bridge := path.Dir(target); strings.Count(path.Base(bridge), ":") == 2; bridge = path.Dir(bridge) {
		s.limitBy(host, pciDevices+"/"+path.Base(bridge))
	}
	return s
}

// limitBy lowers the state of the link to that of a device or bridge on the way to the host.
func (s *PCIState) limitBy(host hostio.Host, dir string) {
	s.Width = lowest(s.Width, host.Number(dir+"/current_link_width"))
	s.MaxWidth = lowest(s.MaxWidth, host.Number(dir+"/max_link_width"))
	s.Generation = lowest(s.Generation, parseGeneration(host.Text(dir+"/current_link_speed")))
	s.MaxGeneration = lowest(s.MaxGeneration, parseGeneration(host.Text(dir+"/max_link_speed")))
}

// readPCIID returns the vendor and device ID of a PCI device, or "" if it has none.
func readPCIID(host hostio.Host, dir string) string {
	vendor, device := host.Text(dir+"/vendor"), host.Text(dir+"/device")
	if vendor == "" || device == "" {
		return ""
	}
	return strings.TrimPrefix(vendor, "0x") + ":" + strings.TrimPrefix(device, "0x")
}

// lowest returns the lowest reading that is neither nil nor 0, or nil.
func lowest(readings ...*uint64) *uint64 {
	var result *uint64
	for _, r := range readings {
		if r != nil && *r > 0 && (result == nil || *r < *result) {
			result = r
		}
	}
	return result
}

// parseGeneration returns the PCIe generation of a speed such as "16.0 GT/s PCIe", or nil.
func parseGeneration(speed string) *uint64 {
	number, _, _ := strings.Cut(speed, " ")
	rate, err := strconv.ParseFloat(number, 64)
	at := slices.Index([]float64{2.5, 5, 8, 16, 32, 64, 128}, rate)
	if err != nil || at < 0 {
		return nil
	}
	return new(uint64(at + 1))
}
