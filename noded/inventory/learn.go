package inventory

import (
	"cmp"
	"slices"

	"muster/api/pb"
	"muster/gres"
)

// Learn takes in what the cluster file says of the node's devices and its place in the network, in place of
// what an earlier one said. It returns a copy, since launches read the inventory meanwhile.
func (v *Inventory) Learn(w *pb.Welcome) *Inventory {
	out := *v
	out.Open = w.OpenDevices
	out.NICVariables = w.NicVariables
	out.Address = w.TopologyAddress
	out.AddressPattern = w.TopologyPattern
	out.HugePageSizes = w.HugePageSizes
	out.Roles = nil
	for _, c := range w.NicRoles {
		out.Roles = append(out.Roles, gres.NIC{Name: c.Name, Role: gres.Role(c.Role)})
	}
	out.original = cmp.Or(v.original, v)
	out.renumber(w.Devices)
	return &out
}

// found are the devices as the machine shows them.
func (v *Inventory) found() []Device { return cmp.Or(v.original, v).Devices }

// onHost is the i-th device with the name and number that the machine has for it.
func (v *Inventory) onHost(i int) *Device {
	if i < len(v.foundAt) && v.foundAt[i] >= 0 {
		return &v.found()[v.foundAt[i]]
	}
	return &v.Devices[i]
}

// renumber lists the declared devices with what was found of each, and behind them the other found ones.
func (v *Inventory) renumber(list []*pb.Device) {
	var declared, found []gres.Device
	for _, d := range list {
		declared = append(declared, gres.Device{Name: d.Name, Type: d.Type, File: d.File})
	}
	for _, d := range v.found() {
		found = append(found, gres.Device{Name: d.Name, Type: d.Type, File: d.File, Visible: d.Visible})
	}
	v.Devices = nil
	v.foundAt = gres.Identify(declared, found)
	for i, d := range list {
		var x Device
		if k := v.foundAt[i]; k >= 0 {
			x = v.found()[k]
		}
		x.Name = d.Name
		x.Index = d.Index
		x.Type = cmp.Or(d.Type, x.Type)
		x.Visible = cmp.Or(d.Visible, x.Visible)
		x.File = cmp.Or(x.File, d.File)
		x.UUID = cmp.Or(x.UUID, d.Uuid)
		v.Devices = append(v.Devices, x)
	}
	for k, d := range v.found() {
		if !slices.Contains(v.foundAt, k) {
			d.Index = uint32(v.count(d.Name))
			v.Devices = append(v.Devices, d)
			v.foundAt = append(v.foundAt, k)
		}
	}
}
