package cdi

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"muster/noded/container"
)

// checkDriverVersion returns an error if the edits mount only another libcuda than that of the loaded NVIDIA driver,
// although the node has the right one.
func (e *Edits) checkDriverVersion(hostRoot string) error {
	text, _ := os.ReadFile(filepath.Join(hostRoot, "sys/module/nvidia/version")) // missing without a driver
	version := strings.TrimSpace(string(text))
	var other string
	for _, mount := range e.Mounts {
		mounted, isCUDA := strings.CutPrefix(filepath.Base(canonicalPath(mount.Source)), "libcuda.so.")
		if isCUDA && mounted == version {
			return nil
		}
		if isCUDA && strings.Contains(mounted, ".") {
			other = mounted
		}
	}
	if other == "" || version == "" || findDriverLibraries(hostRoot, version) == nil {
		return nil
	}
	return fmt.Errorf("the CDI specification names driver %s, but %s is loaded; run nvidia-ctk cdi generate again", other, version)
}

// replaceStale returns the edits for the loaded NVIDIA driver in place of a stale specification, as after an upgrade
// of the driver. If there is no such driver, it returns cause.
func replaceStale(cause error, devices container.Devices, hostRoot string) (*Edits, error) {
	edits := &Edits{Stale: fmt.Sprintf("containers get only the libraries of the loaded driver: %v", cause)}
	if !slices.ContainsFunc(devices.Granted, isNVIDIA) || edits.addNVIDIADriver(hostRoot) != nil || len(edits.Mounts) == 0 {
		return nil, cause
	}
	edits.sortMounts()
	return edits, nil
}
