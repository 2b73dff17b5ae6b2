package inventory

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"muster/conf/settings"
	"muster/gres"
	"muster/noded/host/processors"
	"muster/partition"
)

// WithConfig returns a copy of the inventory with the CPU, device and topology settings from
// cluster.toml, replacing any applied earlier. The receiver is unchanged, since launches may be
// reading it.
func (inv *Inventory) WithConfig(w *settings.Node) *Inventory {
	out := *inv.WithSize(w.Size)
	out.Unrestricted = w.GRES.Unconstrained
	out.NICVariables = w.GRES.NICVariables
	out.Address = w.TopologyAddress
	out.AddressPattern = w.TopologyPattern
	out.HugePageSizes = w.HugePageSizes
	out.ShardsPerGPU = w.ShardsPerGPU
	out.NICRoles = w.NICRoles
	out.detected = cmp.Or(inv.detected, inv)
	out.renumber(w.Devices)
	return &out
}

// WithSize returns the inventory with the Layout for a node of that size, unless the size is zero. The receiver is unchanged.
func (inv *Inventory) WithSize(size partition.Hardware) *Inventory {
	shape := processors.Shape{Sockets: int(size.Sockets), Cores: int(size.CoresPerSocket), Threads: int(size.ThreadsPerCore)}
	if inv.Machine == nil || shape.CPUs() == 0 {
		return inv
	}
	out := *inv
	out.Layout, out.LayoutErr = inv.Machine.Map(shape)
	return &out
}

// detectedDevices returns the devices as detected, before any configuration.
func (inv *Inventory) detectedDevices() []Device { return cmp.Or(inv.detected, inv).Devices }

// hostDevice returns the i'th device with the name and index that it has on the host.
func (inv *Inventory) hostDevice(i int) *Device {
	if i < len(inv.detectedIndex) && inv.detectedIndex[i] >= 0 {
		return &inv.detectedDevices()[inv.detectedIndex[i]]
	}
	return &inv.Devices[i]
}

// renumber rebuilds Devices: first the configured devices, merged with their detected details,
// then the remaining detected ones.
func (inv *Inventory) renumber(list []gres.Device) {
	var declared, found []gres.Device
	for _, d := range list {
		declared = append(declared, gres.Device{Name: d.Name, Type: d.Type, File: d.File})
	}
	for _, d := range inv.detectedDevices() {
		found = append(found, gres.Device{Name: d.Name, Type: d.Type, File: d.File, UUID: d.UUID, VisibleEnv: d.Visible})
	}
	inv.Devices = nil
	inv.configured = len(list)
	inv.detectedIndex = gres.MatchDetected(declared, found)
	for i, d := range list {
		var x Device
		if k := inv.detectedIndex[i]; k >= 0 {
			x = inv.detectedDevices()[k]
		}
		x.Name = d.Name
		x.Index = uint32(d.Index)
		x.Type = cmp.Or(d.Type, x.Type)
		x.Visible = cmp.Or(d.VisibleEnv, x.Visible)
		x.File = cmp.Or(x.File, inv.resolveNIC(d.File))
		x.UUID = cmp.Or(x.UUID, d.UUID)
		inv.Devices = append(inv.Devices, x)
	}
	for k, d := range inv.detectedDevices() {
		if !slices.Contains(inv.detectedIndex, k) {
			d.Index = uint32(inv.count(d.Name))
			inv.Devices = append(inv.Devices, d)
			inv.detectedIndex = append(inv.detectedIndex, k)
		}
	}
}

// detectedModels returns the distinct types of the whole GPUs that were detected.
func (inv *Inventory) detectedModels() []string {
	var types []string
	for _, d := range inv.detectedDevices() {
		if d.Type != "" && d.Parent == "" && !slices.Contains(types, d.Type) {
			types = append(types, d.Type)
		}
	}
	return types
}

// CheckDeclaration returns an error if it is not clear which GPUs the devices of the applied configuration stand for.
func (inv *Inventory) CheckDeclaration(declared []gres.Device) error {
	models := inv.detectedModels()
	for i, d := range declared {
		found := inv.hostDevice(i)
		switch {
		case d.File != "" || inv.detectedIndex[i] < 0 || found.Type == "" || found.Parent != "":
		case d.Type != "" && len(models) > 1 && !gres.NamesModel(d.Type, found.Type):
			return fmt.Errorf("no GPU is left for the type %s; use these types in the node's gres: %s", d.Type, strings.Join(models, ", "))
		case d.Type != found.Type && len(declared) < len(inv.Devices) && inv.isPartition(found):
			return fmt.Errorf("the GPUs are partitioned; use the type %s in the node's gres", found.Type)
		}
	}
	return nil
}
