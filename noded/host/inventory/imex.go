package inventory

import (
	"path/filepath"
	"strconv"
	"strings"

	"muster/noded/host/hostio"
)

// imexDriver is the name of the IMEX channels in /proc/devices, and of their directory in /dev.
const imexDriver = "nvidia-caps-imex-channels"

// defaultIMEXChannels is the default of the driver's NVreg_ImexChannelCount.
const defaultIMEXChannels = 2048

// IMEX describes the character devices through which NVIDIA's driver lets processes share GPU memory across
// nodes. Processes can share it if they have opened the same minor number. The zero value is a node without them.
type IMEX struct {
	Major  uint32
	Minors uint32 // the channels are numbered from 0 to Minors-1
}

// DetectIMEX returns the IMEX channels of the driver that a host has loaded.
func DetectIMEX(host hostio.Host) IMEX {
	var imex IMEX
	for line := range strings.Lines(host.Text("proc/devices")) {
		if number, ok := strings.CutSuffix(strings.TrimSpace(line), " "+imexDriver); ok {
			major, _ := strconv.ParseUint(number, 10, 32) // 0 on error
			imex.Major = uint32(major)
		}
	}
	if imex.Major == 0 {
		return IMEX{}
	}
	imex.Minors = defaultIMEXChannels
	for line := range strings.Lines(host.Text("proc/driver/nvidia/params")) {
		if value, ok := strings.CutPrefix(line, "ImexChannelCount:"); ok {
			if count, err := strconv.ParseUint(strings.TrimSpace(value), 10, 32); err == nil {
				imex.Minors = uint32(count)
			}
		}
	}
	return imex
}

// HighestChannel returns the highest channel that a job can get. No job gets channel 0, which the driver can
// create for all users.
func (m IMEX) HighestChannel() uint32 { return max(m.Minors, 1) - 1 }

// IMEXDir returns the directory of the channels' device files below a host root.
func IMEXDir(hostRoot string) string { return filepath.Join("/", hostRoot, "dev", imexDriver) }
