package inventory

import (
	"fmt"
	"os"
	"slices"
)

// The capability files of MIG have fixed numbers: each GPU instance has one, which those of its compute instances follow.
// A program needs one of each kind. See kernel-open/nvidia/nv-caps.c in NVIDIA's driver.
const (
	firstCapability  = 3
	maxInstances     = 15 // of a GPU
	filesPerInstance = 9
)

// capabilityFormat is a variable for tests.
var capabilityFormat = "/dev/nvidia-caps/nvidia-cap%d"

// capabilities returns the numbers of a MIG slice's own file and of that of its GPU instance. They are equal if the slice has
// all of the instance. ok is false for another device.
func (d *Device) capabilities() (own, instance int, ok bool) {
	if d.Parent == "" {
		return 0, 0, false
	}
	if _, err := fmt.Sscanf(d.File, capabilityFormat, &own); err != nil || own < firstCapability {
		return 0, 0, false
	}
	return own, own - (own-firstCapability)%filesPerInstance, true
}

// Files returns the device's file and, for a MIG slice, those of its GPU, its GPU instance and its compute instance.
func (d *Device) Files() []string {
	files := slices.DeleteFunc([]string{d.File, d.Parent}, func(file string) bool { return file == "" })
	own, instance, ok := d.capabilities()
	if !ok {
		return files
	}
	if own != instance {
		return append(files, fmt.Sprintf(capabilityFormat, instance))
	}
	for compute := 1; compute < filesPerInstance; compute++ {
		file := fmt.Sprintf(capabilityFormat, instance+compute)
		if _, err := os.Stat(file); err == nil {
			files = append(files, file)
		}
	}
	return files
}

// instanceFiles returns the files of all instances that can be created next to a MIG slice, or nil for another device.
func instanceFiles(d Device) []string {
	own, instance, ok := d.capabilities()
	if !ok {
		return nil
	}
	var files []string
	for other := range maxInstances {
		files = append(files, fmt.Sprintf(capabilityFormat, instance+(other-d.Instance)*filesPerInstance))
	}
	for compute := 1; own != instance && compute < filesPerInstance; compute++ {
		files = append(files, fmt.Sprintf(capabilityFormat, instance+compute))
	}
	return files
}
