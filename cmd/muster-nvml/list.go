//go:build cgo

package main

import (
	"fmt"
	"io/fs"
	"regexp"
	"strings"

	"github.com/NVIDIA/go-nvml/pkg/nvml"

	"muster/gres/topo"
)

// list asks for all GPUs. proc is the host's /proc, which names the device files of
// slices.
func list(lib nvml.Interface, proc fs.FS) ([]nvml.Device, []topo.NVIDIAGPU, error) {
	n, r := lib.DeviceGetCount()
	if r != nvml.SUCCESS {
		return nil, nil, fmt.Errorf("number of GPUs: %v", r)
	}
	var devices []nvml.Device
	var gpus []topo.NVIDIAGPU
	for i := range n {
		d, r := lib.DeviceGetHandleByIndex(i)
		if r != nvml.SUCCESS {
			return nil, nil, fmt.Errorf("GPU %d: %v", i, r)
		}
		g, err := describe(d, proc)
		if err != nil {
			return nil, nil, fmt.Errorf("GPU %d: %w", i, err)
		}
		devices = append(devices, d)
		gpus = append(gpus, g)
	}
	return devices, gpus, nil
}

// describe asks for one GPU.
func describe(d nvml.Device, proc fs.FS) (g topo.NVIDIAGPU, err error) {
	pci, r := d.GetPciInfo()
	if r != nvml.SUCCESS {
		return g, fmt.Errorf("place on the bus: %v", r)
	}
	g.Bus = busID(pci)
	g.UUID, r = d.GetUUID()
	if r != nvml.SUCCESS {
		return g, fmt.Errorf("id: %v", r)
	}
	g.Minor, r = d.GetMinorNumber()
	if r != nvml.SUCCESS {
		return g, fmt.Errorf("number of the device file: %v", r)
	}
	g.Model, r = d.GetName()
	if r != nvml.SUCCESS {
		return g, fmt.Errorf("model: %v", r)
	}
	g.Links = links(d)
	g.Slices, err = slices(d, g.Minor, proc)
	return g, err
}

// busID is a place on the bus as sysfs names it.
func busID(p nvml.PciInfo) string { return fmt.Sprintf("%04x:%02x:%02x.0", p.Domain, p.Bus, p.Device) }

// links counts the NVLinks that are up, by the device at their other end.
func links(d nvml.Device) []topo.NVIDIALink {
	var out []topo.NVIDIALink
	for i := range nvml.NVLINK_MAX_LINKS {
		if state, r := d.GetNvLinkState(i); r != nvml.SUCCESS || state != nvml.FEATURE_ENABLED {
			continue
		}
		to := ""
		if kind, r := d.GetNvLinkRemoteDeviceType(i); r != nvml.SUCCESS || kind != nvml.NVLINK_DEVICE_TYPE_SWITCH {
			p, r := d.GetNvLinkRemotePciInfo(i)
			if r != nvml.SUCCESS {
				continue
			}
			to = busID(p)
		}
		at := 0
		for at < len(out) && out[at].To != to {
			at++
		}
		if at == len(out) {
			out = append(out, topo.NVIDIALink{To: to})
		}
		out[at].Lanes++
	}
	return out
}

// slices lists the parts of a GPU that is divided (NVIDIA's MIG user guide).
func slices(d nvml.Device, minor int, proc fs.FS) ([]topo.NVIDIASlice, error) {
	if mode, _, r := d.GetMigMode(); r != nvml.SUCCESS || mode != nvml.DEVICE_MIG_ENABLE {
		return nil, nil // most models can't be divided, and say so by an error
	}
	most, r := d.GetMaxMigDeviceCount()
	if r != nvml.SUCCESS {
		return nil, fmt.Errorf("number of slices: %v", r)
	}
	var out []topo.NVIDIASlice
	for i := range most {
		part, r := d.GetMigDeviceHandleByIndex(i)
		if r == nvml.ERROR_NOT_FOUND || r == nvml.ERROR_INVALID_ARGUMENT {
			continue // there may be gaps
		}
		if r != nvml.SUCCESS {
			return nil, fmt.Errorf("slice %d: %v", i, r)
		}
		s, err := slice(part, minor, proc)
		if err != nil {
			return nil, fmt.Errorf("slice %d: %w", i, err)
		}
		out = append(out, s)
	}
	return out, nil
}

func slice(part nvml.Device, minor int, proc fs.FS) (s topo.NVIDIASlice, err error) {
	var r nvml.Return
	s.UUID, r = part.GetUUID()
	if r != nvml.SUCCESS {
		return s, fmt.Errorf("id: %v", r)
	}
	name, r := part.GetName()
	if r != nvml.SUCCESS {
		return s, fmt.Errorf("name: %v", r)
	}
	if _, profile, ok := strings.Cut(name, " MIG "); ok { // NVIDIA A100-SXM4-40GB MIG 1g.5gb
		s.Profile = profile
	}
	instance, r := part.GetGpuInstanceId()
	if r != nvml.SUCCESS {
		return s, fmt.Errorf("number: %v", r)
	}
	s.File, err = capability(proc, minor, instance)
	return s, err
}

// capability is the device file that opens a slice.
func capability(proc fs.FS, minor, instance int) (string, error) {
	name := fmt.Sprintf("driver/nvidia/capabilities/gpu%d/mig/gi%d/access", minor, instance)
	text, err := fs.ReadFile(proc, name)
	if err != nil {
		return "", fmt.Errorf("device file: %w", err)
	}
	found := regexp.MustCompile(`(?m)^DeviceFileMinor:\s*(\d+)`).FindSubmatch(text)
	if found == nil {
		return "", fmt.Errorf("device file: /proc/%s names none", name)
	}
	return "/dev/nvidia-caps/nvidia-cap" + string(found[1]), nil
}
