//go:build cgo

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// drmModule is the kernel module that keeps every GPU open if its option modeset is on, as it is by default from driver 595.
const drmModule = "nvidia_drm"

// readValue returns the content of a small file, or "" if it cannot be read, as when its module is not loaded.
func readValue(path ...string) string {
	text, _ := os.ReadFile(filepath.Join(path...))
	return strings.TrimSpace(string(text))
}

func drmHoldsGPUs(root string) bool {
	return readValue(root, "sys/module", drmModule, "parameters/modeset") == "Y"
}

// hasScreen reports whether the kernel shows a picture on a GPU whose PCI address matches a pattern.
func hasScreen(root, bus string) bool {
	outputs, _ := filepath.Glob(filepath.Join(root, "sys/bus/pci/drivers/nvidia", bus, "drm/card*/card*-*"))
	return slices.ContainsFunc(outputs, func(dir string) bool { return readValue(dir, "enabled") == "enabled" })
}

// drivesScreen reports whether the GPU that nvidia-smi -q has described drives a screen. "Display Mode" is no sign of that:
// GPUs without any output report it too.
func drivesScreen(root, details string) bool {
	bus := regexp.MustCompile(`Bus Id : [0-9A-F]*([0-9A-F]{4}:[0-9A-F:.]+)`).FindStringSubmatch(details)
	return strings.Contains(details, "Display Active : Enabled") || bus != nil && hasScreen(root, strings.ToLower(bus[1]))
}

// whyDRMStays returns why the module must not be unloaded, or "" if it may be.
func whyDRMStays(root string) string {
	if hasScreen(root, "*") {
		return "drives a screen on another GPU"
	}
	if readValue(root, "sys/module", drmModule, "refcnt") == "0" {
		return ""
	}
	if users := findHolders(filepath.Join(root, "proc"), "/dev/dri/*"); len(users) > 0 {
		return fmt.Sprintf("is in use, probably by %s", strings.Join(users, ", "))
	}
	return "is in use"
}
