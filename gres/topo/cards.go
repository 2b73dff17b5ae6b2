package topo

import (
	"cmp"
	"slices"
	"strings"

	"muster/gres"
	"muster/gres/gpumon"
)

// Card is a graphics or accelerator function on the PCI bus. It can be encoded as JSON.
type Card struct {
	Slot     Slot
	Vendor   gres.Vendor
	Product  string // PCI vendor and device ID; empty if unknown
	Use      Use
	IsListed bool // its driver has listed it in this boot
	IsGone   bool // it has left the bus; this makes the list differ from the earlier one, so that noded adopts it
	// Devices is what the driver lists: the card, or each of its chips or partitions. It is empty if the driver has never
	// answered, and lacks the files unless IsListed is set.
	Devices []gpumon.Device
}

// Use says what becomes of a Card. The values are persisted.
type Use string

// Uses of a card.
const (
	ForJobs     Use = "jobs"
	ForDisplay  Use = "display"     // such as integrated graphics
	Unclaimed   Use = "unclaimed"   // its driver has taken only other models, or a display driver has taken it
	Unavailable Use = "unavailable" // passed through to a virtual machine, or no GPU at all
)

// CardAt returns the card with a PCI address, or the zero Card.
func CardAt(cards []Card, busID string) Card {
	if at := slices.IndexFunc(cards, func(c Card) bool { return c.Slot.BusID == busID }); at >= 0 {
		return cards[at]
	}
	return Card{}
}

// AfterReboot returns what still holds of the cards of an earlier boot: their types, but neither their presence nor their files.
func AfterReboot(cards []Card) []Card {
	var out []Card
	for _, c := range cards {
		kept := Card{Slot: c.Slot, Product: c.Product}
		for _, d := range c.Devices {
			kept.Devices = append(kept.Devices, gpumon.Device{BusID: d.BusID, Model: d.Model, Slices: profilesOf(d)})
		}
		out = append(out, kept)
	}
	return out
}

// profilesOf returns the slices of a device with nothing but their profiles.
func profilesOf(d gpumon.Device) []gpumon.Slice {
	var profiles []gpumon.Slice
	for _, s := range d.Slices {
		profiles = append(profiles, gpumon.Slice{Profile: s.Profile})
	}
	return profiles
}

// Cards returns the host's cards in the order of the bus. monitored is the inventory of a GPU monitor, and known is an earlier
// result; either may be nil. A known card keeps its devices while its driver is silent and after it has left the bus, so
// that a fault changes no types and renumbers nothing.
func (h *Host) Cards(monitored []gpumon.Device, known []Card) []Card {
	var cards []Card
	for _, f := range h.functions {
		if !f.isDisplay() && !f.isAccelerator() {
			continue
		}
		c := Card{Slot: h.slot(f.busID), Vendor: f.vendor, Product: f.product}
		for _, d := range monitored {
			if d.BusID == f.busID {
				c.Devices = append(c.Devices, d)
			}
		}
		rendered, old := h.renderDevices(f), CardAt(known, f.busID)
		c.IsListed = len(c.Devices)+len(rendered) > 0
		switch {
		case rendered != nil:
			c.Devices = rendered
		case old.Product == c.Product && len(old.Devices) > len(c.Devices) && (old.IsListed || !c.IsListed):
			c.Devices = old.Devices
			c.IsListed = old.IsListed
		case len(c.Devices) == 1 && len(old.Devices) == 1 && c.Devices[0].LacksSlices(): // as after each boot
			c.Devices[0].Slices = profilesOf(old.Devices[0])
		}
		cards = append(cards, c)
	}
	for i := range cards {
		cards[i].Use = h.useOf(&cards[i], cards)
	}
	for _, old := range known {
		if old.Use == ForJobs && CardAt(cards, old.Slot.BusID).Use == "" {
			old.IsGone = true
			cards = append(cards, old)
		}
	}
	slices.SortFunc(cards, func(a, b Card) int { return cmp.Compare(a.Slot.BusID, b.Slot.BusID) })
	return cards
}

// useOf decides what becomes of one of the cards on the bus. A card that its driver should list, and does not, is for jobs all
// the same: the health checks then report it, or the missing driver.
func (h *Host) useOf(c *Card, all []Card) Use {
	f := h.function(c.Slot.BusID)
	isTaken := func(c Card) bool { return c.IsListed || h.function(c.Slot.BusID).driver == "nvidia" }
	anyTaken := func(match func(Card) bool) bool {
		return slices.ContainsFunc(all, func(other Card) bool { return isTaken(other) && match(other) })
	}
	switch {
	case h.isIntegrated(f), len(c.Devices) > 0 && strings.HasSuffix(c.Devices[0].Model, "DGX Display"):
		return ForDisplay
	case f.isPassedThrough(), f.isCPUEngine() && !c.IsListed:
		return Unavailable
	case isTaken(*c), anyTaken(func(other Card) bool { return other.Vendor == c.Vendor && other.Product == c.Product }):
		return ForJobs
	case c.Vendor == gres.OtherVendor && anyTaken(func(other Card) bool { return !h.isIntegrated(h.function(other.Slot.BusID)) }):
		return Unavailable // such as an FPGA next to the GPUs
	case !f.isAccelerator() && !f.isDesktopGPU():
		return ForDisplay
	case !f.isAccelerator() && f.driver != "",
		anyTaken(func(other Card) bool {
			return other.Vendor == c.Vendor && (c.Vendor == gres.NVIDIA || !f.isAccelerator())
		}):
		return Unclaimed
	}
	return ForJobs
}
