package hostcheck

import (
	"path/filepath"
	"slices"
)

// checkResets reports what will keep the node's NVIDIA GPUs from being reset after a fault.
func (p *problems) checkResets(root string) {
	if readValue(root, "sys/module/nvidia_drm/parameters/modeset") != "Y" {
		return
	}
	outputs, _ := filepath.Glob(filepath.Join(root, "sys/bus/pci/drivers/nvidia/*/drm/card*/card*-*"))
	if slices.ContainsFunc(outputs, func(dir string) bool { return readValue(dir, "enabled") == "enabled" }) {
		p.addWarning(CheckGPUs, "Reboot after a fault of a GPU, or connect the screen to another card.",
			"the GPUs cannot be reset after a fault, because one drives a screen and the kernel module nvidia_drm holds them all")
		return
	}
	p.addWarning(CheckGPUs, "On a server, put \"options nvidia_drm modeset=0\" in a file in /etc/modprobe.d, rebuild the initramfs and reboot.",
		"the kernel module nvidia_drm holds the GPUs, so a reset after a fault must unload it, and fails while a program uses it")
}
