package gres

// IsDeclared reports whether v says which GRES a node offers, instead of leaving that to detection.
func (v *Inventory) IsDeclared() bool {
	return !v.Detected && (v.None || len(v.Devices)+len(v.Counts) > 0)
}

// Merge returns the declared inventory v completed with the device files, UUIDs, cores, NICs and
// links that the node detected. The declared set of devices is kept. If nothing is declared, the
// result is the detected inventory.
func (v *Inventory) Merge(detected *Inventory) Inventory {
	if !v.IsDeclared() {
		out := *detected
		out.Detected = true
		out.Roles = v.Roles
		return out
	}
	out := *v
	out.Devices = append([]Device(nil), v.Devices...)
	for i := range out.Devices {
		d := &out.Devices[i]
		f := detected.findDevice(d.Name, d.Index)
		if f == nil {
			continue
		}
		if f.File != "" {
			d.File = f.File
		}
		if f.UUID != "" {
			d.UUID = f.UUID
		}
		if f.Cores != nil {
			d.Cores = f.Cores
		}
	}
	// A matrix of a different size describes other devices than the declared ones.
	if n := v.deviceRows() + len(detected.NICs); len(detected.Links) == n*n {
		out.NICs = detected.NICs
		out.Links = detected.Links
	}
	return out
}

// findDevice returns the device with the given name and number, or nil.
func (v *Inventory) findDevice(name string, index int) *Device {
	for i := range v.Devices {
		if d := &v.Devices[i]; d.Name == name && d.Index == index {
			return d
		}
	}
	return nil
}
