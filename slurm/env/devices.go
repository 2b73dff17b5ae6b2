package env

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"muster/gres"
)

// Device is a GPU or other accelerator on a node that a process can open.
type Device struct {
	Name, Type string
	Index      int    // index on the node
	UUID       string // "" if unknown
	// Index differs from the vendor library's numbering, because it also counts MIG instances.
	ByUUID    bool
	File      string
	BusID     string // PCI address, if the vendor library numbers devices by it
	Variables string // comma-separated variables that select it; "" for the defaults
	Assigned  bool   // the process should use this device
}

// variables returns the environment variables that tell the vendor's library which devices to use
// (CUDA C++ Programming Guide, "CUDA Environment Variables"; ROCm, "GPU isolation techniques";
// Level Zero; CANN; CNRT).
func (d *Device) variables() []string {
	switch {
	case d.Variables != "":
		return strings.Split(d.Variables, ",")
	case d.Name == "npu", d.Name == gres.GPU && strings.HasPrefix(strings.ToLower(d.Type), "ascend"):
		return []string{"ASCEND_RT_VISIBLE_DEVICES"}
	case d.Name == "mlu":
		return []string{"MLU_VISIBLE_DEVICES"}
	case d.Name == "dcu":
		return []string{"HIP_VISIBLE_DEVICES"}
	case d.Name == gres.GPU:
		return []string{"CUDA_VISIBLE_DEVICES", "ROCR_VISIBLE_DEVICES", "GPU_DEVICE_ORDINAL", "ZE_AFFINITY_MASK"}
	}
	return nil
}

// IsVisibleDevicesVar reports whether variable selects devices for a vendor library, like
// CUDA_VISIBLE_DEVICES.
func IsVisibleDevicesVar(variable string) bool {
	for _, kind := range gres.AcceleratorNames() {
		if d := (Device{Name: kind}); slices.Contains(d.variables(), variable) {
			return true
		}
	}
	return false
}

// migPrefix starts the UUID of an NVIDIA MIG instance. CUDA cannot select those by index.
const migPrefix = "MIG-"

// VisibleDevices returns the NAME=value entries, such as CUDA_VISIBLE_DEVICES, that select the
// assigned devices among those that a process can open.
//
// If constrained is true, the process can open no other devices, so libraries number them from 0
// in the order of BusID and then File. Otherwise the node's indexes are used. NVIDIA MIG instances
// are always named by UUID.
func VisibleDevices(open []Device, constrained bool) []string {
	open = slices.Clone(open)
	slices.SortStableFunc(open, func(a, b Device) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.BusID, b.BusID),
			cmp.Compare(len(a.File), len(b.File)), cmp.Compare(a.File, b.File), cmp.Compare(a.Index, b.Index))
	})
	var names []string
	lists := map[string][]string{}
	seen := map[string]int{}
	for i := range open {
		d := &open[i]
		for _, name := range d.variables() {
			number := d.Index
			if constrained {
				number = seen[name]
			}
			seen[name]++
			if !d.Assigned {
				continue
			}
			id := strconv.Itoa(number)
			needsUUID := d.ByUUID && d.UUID != "" && !constrained
			if needsUUID || strings.HasPrefix(d.UUID, migPrefix) {
				id = d.UUID
			}
			if lists[name] == nil {
				names = append(names, name)
			}
			lists[name] = append(lists[name], id)
		}
	}
	out := make([]string, len(names))
	for i, name := range names {
		out[i] = name + "=" + strings.Join(lists[name], ",")
	}
	return out
}
