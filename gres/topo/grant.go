package topo

import (
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"

	"muster/gres"
	"muster/gres/gpumon"
)

// CountVariable holds the number of GPUs that a container has requested. Nothing else tells a privileged container
// that has none, because it sees all device files, and CUDA's images set NVIDIA_VISIBLE_DEVICES=all.
const CountVariable = "MUSTER_GPU_COUNT"

// listVariables are those in which device plugins and container runtimes list a container's devices.
var listVariables = map[gres.Vendor]string{
	gres.NVIDIA: "NVIDIA_VISIBLE_DEVICES", gres.AMD: "AMD_VISIBLE_DEVICES",
	gres.Ascend: "ASCEND_VISIBLE_DEVICES", gres.Cambricon: "CAMBRICON_VISIBLE_DEVICES",
}

// nvidiaListDir has a file for each device if NVIDIA's plugin uses the strategy volume-mounts.
const nvidiaListDir = "var/run/nvidia-container-devices"

// maxDeviceFiles bounds the search for a vendor's numbered files.
const maxDeviceFiles = 64

// Container is the view from inside a container, whose sysfs shows all devices of the host.
type Container struct {
	Getenv  func(name string) string
	CanOpen func(file string) bool // whether a device file exists, and the container's cgroup allows it
}

// Grant is the part of a host's accelerators that a container was given.
type Grant struct {
	Cards   []Card   // without the other devices
	Foreign []string // PCI addresses of the cards of which it has nothing
	Exposed []string // files of other devices that it can open all the same
	// Err says why the grant is not known. The container must then run no jobs.
	Err error
}

// Grant returns the devices of cards that the container can open and, if it has a list of them, that are listed.
func (h *Host) Grant(cards []Card, c Container) Grant {
	count := -1
	if text := c.Getenv(CountVariable); text != "" {
		n, err := strconv.ParseUint(text, 10, 16)
		if err != nil {
			return c.refuse(cards, fmt.Errorf("%s=%q: want the number of GPUs that the container has requested", CountVariable, text))
		}
		count = int(n)
	}
	if count == 0 {
		return c.refuse(cards, nil)
	}
	if vendor := c.unlistedVendor(cards); vendor != gres.OtherVendor { // its monitor starts only for a node that has such cards
		return Grant{Cards: cards, Err: fmt.Errorf("the container's %s GPUs are unknown until their driver lists them; "+
			"check the GPU monitor or, if it has requested none, set %s=0", vendor, CountVariable)}
	}
	isListed := true // all granted devices are named
	g := c.grant(cards, func(card *Card, d *gpumon.Device, s *gpumon.Slice) bool {
		list := h.deviceList(c, card.Vendor)
		isGranted := c.CanOpen(d.File) && (s == nil || c.CanOpen(s.File)) && (list == nil || slices.ContainsFunc(list, func(name string) bool {
			return namesDevice(name, cards, card, d, s)
		}))
		isListed = isListed && (list != nil || !isGranted)
		return isGranted
	})
	found := countDevices(g.Cards)
	switch isPod := c.Getenv("KUBERNETES_SERVICE_HOST") != ""; {
	case count > 0 && found > count:
		return c.refuse(cards, fmt.Errorf("the container has requested %d GPUs, but can open %d, and nothing names its own; "+
			"run it without privileges, or have the device plugin list them in the environment", count, found))
	case count > 0 && found == 0:
		g.Err = fmt.Errorf("the container has requested %d GPUs, but has none; check its device plugin and runtime", count)
	case count < 0 && isPod && !isListed && g.Foreign == nil:
		return c.refuse(cards, fmt.Errorf("the pod can open all GPUs of its host; set %s to the number that it has requested", CountVariable))
	}
	return g
}

func (c Container) refuse(cards []Card, err error) Grant {
	g := c.grant(cards, func(*Card, *gpumon.Device, *gpumon.Slice) bool { return false })
	g.Err = err
	return g
}

// grant returns the devices, or their MIG slices, for which has is true. Its slice is nil for a whole device.
func (c Container) grant(cards []Card, has func(*Card, *gpumon.Device, *gpumon.Slice) bool) Grant {
	var g Grant
	var all, own []string
	for _, card := range cards {
		if card.Use != ForJobs {
			g.Cards = append(g.Cards, card)
			continue
		}
		all = append(all, numberedFiles(card.Vendor)...) // the driver may have listed none
		var kept []gpumon.Device
		for _, d := range card.Devices {
			all = append(all, d.File)
			isKept := card.IsListed && (len(d.Slices) == 0 || d.LacksSlices()) && has(&card, &d, nil)
			if card.IsListed && len(d.Slices) > 0 && !d.LacksSlices() {
				d.Slices = slices.DeleteFunc(slices.Clone(d.Slices), func(s gpumon.Slice) bool { return !has(&card, &d, &s) })
				isKept = len(d.Slices) > 0
			}
			if isKept {
				kept = append(kept, d)
				own = append(own, d.File)
			}
		}
		if card.Devices = kept; kept == nil {
			g.Foreign = append(g.Foreign, card.Slot.BusID)
		} else {
			g.Cards = append(g.Cards, card)
		}
	}
	slices.Sort(all)
	g.Exposed = slices.DeleteFunc(slices.Compact(all), func(file string) bool { return slices.Contains(own, file) || !c.CanOpen(file) })
	return g
}

func numberedFiles(vendor gres.Vendor) []string {
	var files []string
	for n := 0; n < maxDeviceFiles && vendor.DeviceFile(n) != ""; n++ {
		files = append(files, vendor.DeviceFile(n))
	}
	return files
}

// unlistedVendor returns a vendor of which the container has device files, although its driver has listed no card.
func (c Container) unlistedVendor(cards []Card) gres.Vendor {
	for _, card := range cards {
		isListed := func(other Card) bool { return other.Vendor == card.Vendor && other.IsListed }
		isDeclined := c.Getenv(listVariables[card.Vendor]) == "none"
		if card.Use == ForJobs && !isDeclined && !slices.ContainsFunc(cards, isListed) && slices.ContainsFunc(numberedFiles(card.Vendor), c.CanOpen) {
			return card.Vendor
		}
	}
	return gres.OtherVendor
}

// deviceList returns the names of a vendor's devices that the container was given, or nil if it has no such list. The
// value void is none: NVIDIA's toolkit sets it when it adds the devices through CDI.
func (h *Host) deviceList(c Container, vendor gres.Vendor) []string {
	if mounts, _ := fs.ReadDir(h.root, nvidiaListDir); vendor == gres.NVIDIA && len(mounts) > 0 { // most containers lack it
		var names []string
		for _, m := range mounts {
			names = append(names, m.Name())
		}
		return names
	}
	text := c.Getenv(listVariables[vendor])
	if text == "" || text == "all" || text == "void" || path.IsAbs(text) {
		return nil
	}
	return strings.Split(text, ",")
}

// namesDevice reports whether an entry of a device list stands for a device of a card, or for its slice s, which may be nil.
// The entry is a UUID, an index, a range of indexes, GPU:SLICE, or one of these as a CDI name.
func namesDevice(name string, all []Card, card *Card, d *gpumon.Device, s *gpumon.Slice) bool {
	name = strings.TrimSpace(name[strings.LastIndexByte(name, '=')+1:])
	if name != "" && (name == d.UUID || s != nil && name == s.UUID) {
		return true
	}
	name, _, _ = strings.Cut(name, ":") // the files tell the slices apart
	indexes := gres.ParseCPUList(name)
	if card.Vendor == gres.Ascend || card.Vendor == gres.Cambricon {
		return slices.ContainsFunc(slices.Collect(indexes.All), func(n int) bool { return d.File == card.Vendor.DeviceFile(n) })
	}
	index := 0 // on the host, in the order of the bus
	for _, other := range all {
		switch {
		case other.Slot.BusID == card.Slot.BusID:
			return indexes.Has(index + slices.IndexFunc(other.Devices, func(o gpumon.Device) bool { return o.File == d.File }))
		case other.Vendor == card.Vendor && (other.Use == ForJobs || other.IsListed):
			index += max(len(other.Devices), 1)
		}
	}
	return false
}

// countDevices returns the number of GPUs and MIG slices that are for jobs.
func countDevices(cards []Card) int {
	n := 0
	for _, c := range cards {
		for _, d := range c.Devices {
			if c.Use == ForJobs {
				n += max(len(d.Slices), 1)
			}
		}
	}
	return n
}

// HideForeignNICs makes Machine omit the RDMA NICs that the container cannot open.
func (h *Host) HideForeignNICs(c Container) {
	h.functions = slices.DeleteFunc(h.functions, func(f function) bool {
		verbs := h.names(pciDevices+f.busID+"/infiniband_verbs", "uverbs")
		return f.isNIC() && verbs != nil && !c.CanOpen("/dev/infiniband/"+verbs[0])
	})
}
