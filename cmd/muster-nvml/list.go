//go:build cgo

package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"strings"

	"github.com/NVIDIA/go-nvml/pkg/nvml"

	"muster/gres/gpumon"
)

// listGPUs returns all GPUs, and an inventory that omits lost GPUs. proc is the host's /proc.
func listGPUs(lib nvml.Interface, has features, proc fs.FS) ([]*gpu, []gpumon.Device, error) {
	count, r := lib.DeviceGetCount()
	if r != nvml.SUCCESS {
		return nil, nil, fmt.Errorf("get GPU count: %w", r)
	}
	// The driver names a directory after each GPU's PCI address, and numbers GPUs in that order.
	addresses, _ := fs.ReadDir(proc, "driver/nvidia/gpus")
	var driver string
	if has("nvmlSystemGetDriverVersion") {
		driver, _ = lib.SystemGetDriverVersion() // "" if it fails
	}
	var gpus []*gpu
	var inventory []gpumon.Device
	for i := range count {
		g := &gpu{index: i, has: has, driver: driver}
		gpus = append(gpus, g)
		device, info, err := openGPU(lib, i)
		if err == nil && has("MigMode") && isInMIGMode(device) {
			info.MIG = true
			info.Slices, err = listMIGDevices(device, proc)
			// After another error, as while instances are being destroyed, only this GPU is left without slices.
			if cause, _ := errors.AsType[nvml.Return](err); err != nil && !isLost(cause) {
				fmt.Fprintf(os.Stderr, "muster-nvml: GPU %d: %v\n", i, err)
				err = nil
			}
		}
		g.info = info
		g.err = err
		if g.err != nil {
			if len(addresses) == count {
				g.info.BusID = addresses[i].Name()
			}
			continue
		}
		g.device = device
		if has("Serial") {
			g.serial, _ = device.GetSerial()
		}
		if has("VbiosVersion") {
			g.firmware, _ = device.GetVbiosVersion()
		}
		g.isNUMANode = isNUMANode(device, has, proc, info.BusID)
		if !info.MIG { // with MIG, the counters belong to the slices
			g.gpm = openGPM(lib, device, has)
		}
		if has("NvLinkState") {
			g.links, g.info.Peers = listNVLinks(device, has)
		}
		inventory = append(inventory, g.info)
	}
	return gpus, inventory, nil
}

// openGPU returns the handle and identity of the GPU with an NVML index.
func openGPU(lib nvml.Interface, index int) (nvml.Device, gpumon.Device, error) {
	device, r := lib.DeviceGetHandleByIndex(index)
	if r != nvml.SUCCESS {
		return nil, gpumon.Device{}, r
	}
	info, err := describeGPU(device)
	return device, info, err
}

// describeGPU queries the identity of one GPU.
func describeGPU(d nvml.Device) (g gpumon.Device, err error) {
	pci, r := d.GetPciInfo()
	if r != nvml.SUCCESS {
		return g, fmt.Errorf("get PCI address: %w", r)
	}
	g.BusID = busID(pci)
	g.UUID, r = d.GetUUID()
	if r != nvml.SUCCESS {
		return g, fmt.Errorf("get UUID: %w", r)
	}
	minor, r := d.GetMinorNumber()
	if r != nvml.SUCCESS {
		return g, fmt.Errorf("get device minor number: %w", r)
	}
	g.File = fmt.Sprintf("/dev/nvidia%d", minor)
	g.Model, r = d.GetName()
	if r != nvml.SUCCESS {
		return g, fmt.Errorf("get model name: %w", r)
	}
	return g, nil
}

// isNUMANode reports whether Linux manages a GPU's memory, as on Grace systems. The driver's file stands in where NVML
// lacks the query or fails it.
func isNUMANode(d nvml.Device, has features, proc fs.FS, bus string) bool {
	if has("NumaNodeId") {
		if node, r := d.GetNumaNodeId(); r == nvml.SUCCESS && int32(node) >= 0 {
			return true
		}
	}
	_, err := fs.Stat(proc, "driver/nvidia/gpus/"+bus+"/numa_status")
	return err == nil
}

// busID formats a PCI address as sysfs does.
func busID(p nvml.PciInfo) string { return fmt.Sprintf("%04x:%02x:%02x.0", p.Domain, p.Bus, p.Device) }

// listNVLinks returns a GPU's NVLinks without their state, and the active ones counted by remote device.
func listNVLinks(d nvml.Device, has features) (links []gpumon.Link, out []gpumon.Peer) {
	for i := range nvml.NVLINK_MAX_LINKS {
		state, r := d.GetNvLinkState(i)
		if r != nvml.SUCCESS {
			continue
		}
		links = append(links, gpumon.Link{Index: i})
		if state != nvml.FEATURE_ENABLED {
			continue
		}
		to := ""
		if !has("NvLinkRemoteDeviceType") || !endsAtSwitch(d, i) {
			p, r := d.GetNvLinkRemotePciInfo(i)
			if r != nvml.SUCCESS {
				continue
			}
			to = busID(p)
			links[len(links)-1].Peer = to
		}
		at := 0
		for at < len(out) && out[at].BusID != to {
			at++
		}
		if at == len(out) {
			out = append(out, gpumon.Peer{BusID: to})
		}
		out[at].Lanes++
	}
	return links, out
}

func endsAtSwitch(d nvml.Device, link int) bool {
	kind, r := d.GetNvLinkRemoteDeviceType(link)
	return r == nvml.SUCCESS && kind == nvml.NVLINK_DEVICE_TYPE_SWITCH
}

func isInMIGMode(d nvml.Device) bool {
	mode, _, r := d.GetMigMode() // most models lack MIG and report that as an error
	return r == nvml.SUCCESS && mode == nvml.DEVICE_MIG_ENABLE
}

// listMIGDevices returns the MIG instances of a partitioned GPU (NVIDIA's MIG user guide).
func listMIGDevices(d nvml.Device, proc fs.FS) ([]gpumon.Slice, error) {
	minor, r := d.GetMinorNumber()
	if r != nvml.SUCCESS {
		return nil, fmt.Errorf("get device minor number: %w", r)
	}
	maxCount, r := d.GetMaxMigDeviceCount()
	if r != nvml.SUCCESS {
		return nil, fmt.Errorf("get MIG device count: %w", r)
	}
	var out []gpumon.Slice
	for i := range maxCount {
		part, r := d.GetMigDeviceHandleByIndex(i)
		if r == nvml.ERROR_NOT_FOUND || r == nvml.ERROR_INVALID_ARGUMENT {
			continue // indexes may have gaps
		}
		if r != nvml.SUCCESS {
			return nil, fmt.Errorf("get MIG device %d: %w", i, r)
		}
		s, err := describeMIGDevice(part, minor, proc)
		if err != nil {
			return nil, fmt.Errorf("MIG device %d: %w", i, err)
		}
		out = append(out, s)
	}
	return out, nil
}

func describeMIGDevice(part nvml.Device, minor int, proc fs.FS) (s gpumon.Slice, err error) {
	var r nvml.Return
	s.UUID, r = part.GetUUID()
	if r != nvml.SUCCESS {
		return s, fmt.Errorf("get UUID: %w", r)
	}
	name, r := part.GetName()
	if r != nvml.SUCCESS {
		return s, fmt.Errorf("get name: %w", r)
	}
	if _, profile, ok := strings.Cut(name, " MIG "); ok { // NVIDIA A100-SXM4-40GB MIG 1g.5gb
		s.Profile = profile
	}
	instance, r := part.GetGpuInstanceId()
	if r != nvml.SUCCESS {
		return s, fmt.Errorf("get GPU instance ID: %w", r)
	}
	s.Instance = instance
	dir := fmt.Sprintf("gpu%d/mig/gi%d", minor, instance)
	if partialProfile.MatchString(s.Profile) { // others may share the GPU instance, so its file does not identify this one
		compute, r := part.GetComputeInstanceId()
		if r != nvml.SUCCESS {
			return s, fmt.Errorf("get compute instance ID: %w", r)
		}
		dir += fmt.Sprintf("/ci%d", compute)
	}
	s.File, err = capabilityFile(proc, dir)
	return s, err
}

// partialProfile matches the profile of a compute instance that has only a part of its GPU instance, such as 1c.3g.40gb.
var partialProfile = regexp.MustCompile(`^\d+c\.`)

// capabilityFile returns the device file that grants access to the MIG instance with a directory among the driver's capabilities.
func capabilityFile(proc fs.FS, dir string) (string, error) {
	name := "driver/nvidia/capabilities/" + dir + "/access"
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
