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

// listGPUs returns the handles and descriptions of all GPUs. proc is the host's /proc, which names
// the device files of MIG instances.
func listGPUs(lib nvml.Interface, proc fs.FS) ([]nvml.Device, []topo.NVMLGPU, error) {
	n, r := lib.DeviceGetCount()
	if r != nvml.SUCCESS {
		return nil, nil, fmt.Errorf("get GPU count: %v", r)
	}
	var devices []nvml.Device
	var gpus []topo.NVMLGPU
	for i := range n {
		d, r := lib.DeviceGetHandleByIndex(i)
		if r != nvml.SUCCESS {
			return nil, nil, fmt.Errorf("GPU %d: %v", i, r)
		}
		g, err := describeGPU(d, proc)
		if err != nil {
			return nil, nil, fmt.Errorf("GPU %d: %w", i, err)
		}
		devices = append(devices, d)
		gpus = append(gpus, g)
	}
	return devices, gpus, nil
}

// describeGPU queries the properties of one GPU.
func describeGPU(d nvml.Device, proc fs.FS) (g topo.NVMLGPU, err error) {
	pci, r := d.GetPciInfo()
	if r != nvml.SUCCESS {
		return g, fmt.Errorf("get PCI address: %v", r)
	}
	g.Bus = busID(pci)
	g.UUID, r = d.GetUUID()
	if r != nvml.SUCCESS {
		return g, fmt.Errorf("get UUID: %v", r)
	}
	g.Minor, r = d.GetMinorNumber()
	if r != nvml.SUCCESS {
		return g, fmt.Errorf("get device minor number: %v", r)
	}
	g.Model, r = d.GetName()
	if r != nvml.SUCCESS {
		return g, fmt.Errorf("get model name: %v", r)
	}
	g.Links = listNVLinks(d)
	g.Slices, err = listMIGDevices(d, g.Minor, proc)
	return g, err
}

// busID formats a PCI address as sysfs does.
func busID(p nvml.PciInfo) string { return fmt.Sprintf("%04x:%02x:%02x.0", p.Domain, p.Bus, p.Device) }

// listNVLinks counts the active NVLinks by remote device.
func listNVLinks(d nvml.Device) []topo.NVMLLink {
	var out []topo.NVMLLink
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
			out = append(out, topo.NVMLLink{To: to})
		}
		out[at].Lanes++
	}
	return out
}

// listMIGDevices returns the MIG instances of a partitioned GPU (NVIDIA's MIG user guide).
func listMIGDevices(d nvml.Device, minor int, proc fs.FS) ([]topo.MIGSlice, error) {
	if mode, _, r := d.GetMigMode(); r != nvml.SUCCESS || mode != nvml.DEVICE_MIG_ENABLE {
		return nil, nil // most models lack MIG and report that as an error
	}
	maxCount, r := d.GetMaxMigDeviceCount()
	if r != nvml.SUCCESS {
		return nil, fmt.Errorf("get MIG device count: %v", r)
	}
	var out []topo.MIGSlice
	for i := range maxCount {
		part, r := d.GetMigDeviceHandleByIndex(i)
		if r == nvml.ERROR_NOT_FOUND || r == nvml.ERROR_INVALID_ARGUMENT {
			continue // indexes may have gaps
		}
		if r != nvml.SUCCESS {
			return nil, fmt.Errorf("get MIG device %d: %v", i, r)
		}
		s, err := describeMIGDevice(part, minor, proc)
		if err != nil {
			return nil, fmt.Errorf("MIG device %d: %w", i, err)
		}
		out = append(out, s)
	}
	return out, nil
}

func describeMIGDevice(part nvml.Device, minor int, proc fs.FS) (s topo.MIGSlice, err error) {
	var r nvml.Return
	s.UUID, r = part.GetUUID()
	if r != nvml.SUCCESS {
		return s, fmt.Errorf("get UUID: %v", r)
	}
	name, r := part.GetName()
	if r != nvml.SUCCESS {
		return s, fmt.Errorf("get name: %v", r)
	}
	if _, profile, ok := strings.Cut(name, " MIG "); ok { // NVIDIA A100-SXM4-40GB MIG 1g.5gb
		s.Profile = profile
	}
	instance, r := part.GetGpuInstanceId()
	if r != nvml.SUCCESS {
		return s, fmt.Errorf("get GPU instance ID: %v", r)
	}
	s.File, err = capabilityFile(proc, minor, instance)
	return s, err
}

// capabilityFile returns the device file that grants access to a MIG instance.
func capabilityFile(proc fs.FS, minor, instance int) (string, error) {
	name := fmt.Sprintf("driver/nvidia/capabilities/gpu%d/mig/gi%d/access", minor, instance)
	text, err := fs.ReadFile(proc, name)
	if err != nil {
		return "", fmt.Errorf("find capability device file: %w", err)
	}
	found := regexp.MustCompile(`(?m)^DeviceFileMinor:\s*(\d+)`).FindSubmatch(text)
	if found == nil {
		return "", fmt.Errorf("find capability device file: no DeviceFileMinor in /proc/%s", name)
	}
	return "/dev/nvidia-caps/nvidia-cap" + string(found[1]), nil
}
