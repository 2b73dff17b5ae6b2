package gres

import "slices"

// Identify says of each declared device which of the found ones it is, by its place among these; -1 if none.
// The cluster file may list devices in another order than the bus, leave some out, or call them npu, so
// the device file decides, then the type, then the maker, and the order last.
func Identify(declared, found []Device) []int {
	at := slices.Repeat([]int{-1}, len(declared))
	taken := make([]bool, len(found))
	for _, same := range []func(d, f *Device) bool{
		func(d, f *Device) bool { return d.File != "" && d.File == f.File },
		func(d, f *Device) bool { return d.Name == f.Name && d.Type != "" && d.Type == f.Type },
		func(d, f *Device) bool { return d.File == "" && f.Visible != "" && f.Visible == MakersVariable(d.Name) },
		func(d, f *Device) bool { return d.Name == f.Name },
	} {
		for i := range declared {
			for k := 0; k < len(found) && at[i] < 0; k++ {
				if !taken[k] && same(&declared[i], &found[k]) {
					at[i] = k
					taken[k] = true
				}
			}
		}
	}
	return at
}

// MakersVariable is Device.Visible of an accelerator that is found as a GPU, by what its maker calls it;
// "" for other names.
func MakersVariable(name string) string {
	switch name {
	case "npu":
		return "ASCEND_RT_VISIBLE_DEVICES"
	case "mlu":
		return "MLU_VISIBLE_DEVICES"
	case "dcu":
		return "HIP_VISIBLE_DEVICES"
	}
	return ""
}

// As gives the devices that were found the names and numbers of the declared ones, and leaves out the others.
// Where none are declared nothing changes.
func (v *Inventory) As(declared []Device) Inventory {
	if len(declared) == 0 {
		return *v
	}
	var out Inventory
	var rows []int // of v.Links, for each row of the new matrix
	gpus := v.deviceRows()
	for i, k := range Identify(declared, v.Devices) {
		if k < 0 {
			continue
		}
		d := v.Devices[k]
		if declared[i].hasRow() && d.Name == linked && d.Index >= 0 && d.Index < gpus {
			rows = append(rows, d.Index)
		}
		d.Name = declared[i].Name
		d.Index = declared[i].Index
		out.Devices = append(out.Devices, d)
	}
	n := gpus + len(v.NICs)
	if len(v.Links) != n*n {
		return out
	}
	out.NICs = v.NICs
	for k := range v.NICs {
		rows = append(rows, gpus+k)
	}
	for _, a := range rows {
		for _, b := range rows {
			out.Links = append(out.Links, v.Links[a*n+b])
		}
	}
	return out
}
