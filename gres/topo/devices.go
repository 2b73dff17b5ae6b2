package topo

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"muster/gres"
	"muster/gres/gpumon"
)

// Machine returns the topology of the host's NICs and of those cards that are for jobs.
func (h *Host) Machine(cards []Card) (*Machine, error) {
	t := &pciTree{hasHostBridges: true}
	spareFile := spareFiles(cards)
	for _, c := range cards {
		if c.Use == ForJobs {
			t.gpus = append(t.gpus, h.devicesOf(c, cards, spareFile)...)
		}
	}
	// These vendors' tools and libraries number the chips as their files are, which is not the order of the bus.
	slices.SortStableFunc(t.gpus, func(a, b pciDevice) int {
		key := func(d pciDevice) string {
			if d.vendor == gres.Ascend || d.vendor == gres.Cambricon {
				return d.file
			}
			return ""
		}
		return cmp.Or(cmp.Compare(len(key(a)), len(key(b))), cmp.Compare(key(a), key(b)))
	})
	t.addNVLinks()
	h.addXGMILinks(t)
	t.nics = h.nics(max(maxDevices-len(t.gpus), 0))
	m, err := t.machine()
	if err != nil {
		return nil, err
	}
	m.PrimaryNodes = h.primaryNodes()
	m.Withheld = h.withheldFiles(cards)
	for _, gpu := range t.gpus {
		m.BusIDs = append(m.BusIDs, gpu.bus)
		m.Vendors = append(m.Vendors, gpu.vendor)
		m.LacksSlices = append(m.LacksSlices, gpu.lacksSlices)
	}
	return m, nil
}

// devicesOf returns the devices that jobs can get of one of the cards.
func (h *Host) devicesOf(c Card, all []Card, spareFile func(gres.Vendor) string) []pciDevice {
	listed := c.Devices
	if len(listed) == 0 { // it takes the model of an identical card, because another type would change the GRES indexes
		listed = []gpumon.Device{{}}
		for _, other := range all {
			if c.Product != "" && other.Product == c.Product && len(other.Devices) > 0 {
				listed[0].Model = other.Devices[0].Model
			}
		}
	}
	var out []pciDevice
	for _, d := range listed {
		if d.File == "" {
			d.File = spareFile(c.Vendor)
		}
		whole := h.locate(c.Slot)
		whole.vendor = c.Vendor
		whole.visibleEnv = c.Vendor.VisibleEnv()
		whole.model = distinctType(d.Model, all)
		whole.uuid = d.UUID
		whole.file = d.File
		whole.lacksSlices = d.LacksSlices()
		for _, s := range d.Slices {
			slice := whole
			slice.uuid = s.UUID
			slice.model = s.Profile
			slice.file = s.File
			slice.parentFile = d.File
			slice.instance = s.Instance
			out = append(out, slice)
		}
		if len(d.Slices) == 0 { // slices have no NVLinks
			whole.peers = d.Peers
			out = append(out, whole)
		}
	}
	return out
}

// withheldFiles returns Machine.Withheld.
func (h *Host) withheldFiles(cards []Card) []string {
	var files []string
	for _, dir := range h.partitionDirs() {
		files = append(files, h.drmFile(dir, "renderD"))
	}
	for _, c := range cards {
		hasLibrary := slices.ContainsFunc(cards, func(other Card) bool { return other.Use == ForJobs && other.Vendor == c.Vendor })
		if c.Use == ForDisplay && c.IsListed && hasLibrary {
			files = append(files, c.Devices[0].File)
		}
	}
	return files
}

// spareFiles returns a function that hands out the numbered files that no driver lists, or "" for a vendor without such files. They
// go to the devices whose files are unknown, so that those too are closed to other jobs.
func spareFiles(cards []Card) func(gres.Vendor) string {
	taken := map[string]bool{}
	for _, c := range cards {
		for _, d := range c.Devices {
			taken[d.File] = true
		}
	}
	return func(vendor gres.Vendor) string {
		for n := 0; ; n++ {
			if file := vendor.DeviceFile(n); file == "" || !taken[file] {
				taken[file] = true
				return file
			}
		}
	}
}

func (t *pciTree) addNVLinks() {
	lanes := make([]int, len(t.gpus))
	for i, gpu := range t.gpus {
		for _, l := range gpu.peers {
			k := slices.IndexFunc(t.gpus, func(d pciDevice) bool { return d.bus == l.BusID && d.parentFile == "" })
			if l.BusID == "" {
				lanes[i] += l.Lanes
			} else if k >= 0 && k != i {
				t.addLink(i, k, gres.NewLink(gres.NV, uint8(min(max(l.Lanes, 0), 255))))
			}
		}
	}
	t.linkThroughSwitch(lanes)
}

// distinctType returns the GRES type of a model. That is its whole name if another of the cards would get the same short one.
func distinctType(model string, cards []Card) string {
	for _, c := range cards {
		if len(c.Devices) > 0 && c.Devices[0].Model != model && shortType(c.Devices[0].Model) == shortType(model) {
			return strings.Join(modelWords(model), "_")
		}
	}
	return shortType(model)
}

// variantWord matches the words after a model's number that make it another product: a grade, a generation, a partition
// mode or a vGPU profile.
var variantWord = regexp.MustCompile(`^(ti|super|d|sff|laptop|xtx?|gre|ada|[cdqt]px|\d+[abcq])$`)

// shortType returns a product's name up to its number, and its variant: a100 for "NVIDIA A100-SXM4-80GB", and rtx_6000_ada
// for "NVIDIA RTX 6000 Ada Generation".
func shortType(model string) string {
	var words []string
	hasNumber := false
	for _, w := range modelWords(model) {
		if !hasNumber || variantWord.MatchString(w) {
			words = append(words, w)
		}
		hasNumber = hasNumber || strings.ContainsAny(w, "0123456789")
	}
	return strings.Join(words, "_")
}

// modelWords returns the words of a product's name in lower case, without the brands.
func modelWords(model string) []string {
	brands := []string{"nvidia", "tesla", "geforce", "quadro", "grid", "amd", "radeon", "instinct", "tm"}
	words := strings.FieldsFunc(strings.ToLower(model), func(r rune) bool { return (r < 'a' || r > 'z') && (r < '0' || r > '9') })
	return slices.DeleteFunc(words, func(w string) bool { return slices.Contains(brands, w) })
}
