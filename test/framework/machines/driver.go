package machines

import (
	"fmt"
	"path"
	"path/filepath"
)

// Files of the imitated driver.
const (
	// ResetsFile gets a line with the index of each GPU that is reset.
	ResetsFile = "/proc/driver/nvidia/resets"
	// ModesetFile holds Y while nvidia_drm holds the GPUs.
	ModesetFile = "/sys/module/nvidia_drm/parameters/modeset"
	// MPSFile starts with the UID of the MPS server, and gets a line with the UID of each client.
	MPSFile = "/proc/driver/nvidia/mps"
)

// nvidiaSMI resets GPUs. The real program fails in the same way while nvidia_drm holds them (NVIDIA/mig-parted issue 181).
const nvidiaSMI = `#!/bin/sh
for index; do :; done
gpu=$(ls -d ` + nvidiaGPUs + `* | sed -n "$((index + 1))p")
case $1 in
-q)
	sed -n 's/^Device Minor:/Minor Number :/p' $gpu/information
	if [ -e $gpu/display ]; then echo 'Display Active : Enabled'; fi ;;
--query-gpu=persistence_mode) echo Disabled ;;
--gpu-reset)
	if grep -qs Y ` + ModesetFile + `; then echo 'In use by another client'; exit 255; fi
	echo 0 >$gpu/ecc
	echo $index >>` + ResetsFile + ` ;;
*) exit 2 ;;
esac
`

// WithResets adds the programs that a reset runs, and the module nvidia_drm as driver 595 loads it.
func (m *Machine) WithResets() *Machine {
	m.Files[ResetsFile] = ""
	m.Files[ModesetFile] = "Y\n"
	m.Files["/sys/module/nvidia_drm/refcnt"] = "0\n"
	m.Files[Tools+"/nvidia-smi"] = nvidiaSMI
	m.Files[Tools+"/rmmod"] = "#!/bin/sh\n[ \"$*\" = nvidia_drm ] && rm " + ModesetFile + "\n"
	m.Files[Tools+"/modprobe"] = "#!/bin/sh\n[ \"$*\" = 'nvidia_drm modeset=1' ] && echo Y >" + ModesetFile + "\n"
	m.Files[Tools+"/systemctl"] = "#!/bin/sh\nexit 3 # no unit is active\n"
	return m
}

// WithScreen connects a screen to an NVIDIA GPU.
func (m *Machine) WithScreen(bus string) *Machine {
	m.Files[gpuFile(bus, "display")] = ""
	m.Files[m.Links["/sys/bus/pci/drivers/nvidia/"+bus]+"/drm/card0/card0-DP-1/enabled"] = "enabled\n"
	return m
}

// WithFabric makes all NVIDIA GPUs report that they have registered with the fabric manager, as those of an HGX board do from
// Hopper on. Like the real ones, they go on doing so whatever becomes of it.
func (m *Machine) WithFabric() *Machine {
	for name := range m.Links {
		if isGPU, _ := filepath.Match("/sys/bus/pci/drivers/nvidia/*", name); isGPU {
			m.Files[gpuFile(path.Base(name), "fabric")] = ""
		}
	}
	return m
}

// Power is the performance state of an NVIDIA GPU, and what goes with it. The GPU supports 16 lanes of PCIe 4.
type Power struct{ State, Utilization, Generation, Width int }

// SetPower returns a shell command that puts a GPU into a performance state.
func SetPower(bus string, p Power) string {
	return fmt.Sprintf("echo %d %d %d %d >%s.new; mv %[5]s.new %[5]s", p.State, p.Utilization, p.Generation, p.Width, gpuFile(bus, "power"))
}

// CorruptMemory returns a shell command that gives an NVIDIA GPU an uncorrectable ECC error until it is reset.
func CorruptMemory(bus string) string { return "echo 1 >" + gpuFile(bus, "ecc") }
