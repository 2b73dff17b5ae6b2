package builtin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"

	"muster/gres"
	"muster/gres/gpumon"
	"muster/noded/host/hostio"
)

// The files of the amdgpu driver are described in Linux's Documentation/gpu/amdgpu: thermal.rst, ras.rst and
// driver-misc.rst. Hygon's driver derives from it, and Hygon's librocm_smi64 reads the same files.
//
// procfs's ClassDRMCardAMDGPUStats is not used, because it has no temperatures, power, clocks or error counts, finds
// only card0 to card9, and fails for all GPUs if one of them fails.

const driversDir = "sys/bus/pci/drivers/"

// Codes of the faults that the RAS counters show.
const (
	codeDeferredError = 1
	codeBlockError    = 2
	codeXGMIError     = 3
)

// CheckDriver returns an error if the devices cannot work because their driver is not loaded. Only AMD's driver is
// known by all its names.
func (m *Monitor) CheckDriver() error {
	if m.vendor == gres.AMD && !m.hasDriver() {
		return m.driverError()
	}
	return nil
}

func (m *Monitor) hasDriver() bool {
	return slices.ContainsFunc(m.method.drivers, func(name string) bool { return m.host.Exists(driversDir + name) })
}

func (m *Monitor) driverError() error {
	return fmt.Errorf("the %s driver is not loaded", strings.Join(m.method.drivers, " or "))
}

// boundDir returns the directory of a device and the name of its driver, or "" if it has no known driver. Hygon's
// early drivers were called amdgpu.
func (m *Monitor) boundDir(busID string) (dir, driver string) {
	for _, driver := range slices.Concat(m.method.drivers, []string{"amdgpu"}) {
		if dir := driversDir + driver + "/" + busID; m.host.Exists(dir) {
			return dir, driver
		}
	}
	return "", ""
}

func (m *Monitor) readAMDGPU(_ context.Context, busIDs []string) ([]device, error) {
	var devices []device
	for _, busID := range busIDs {
		d := device{sample: gpumon.Sample{BusID: busID}}
		dir, driver := m.boundDir(busID)
		switch {
		case dir != "":
			d.sample.Driver = m.host.Text("sys/module/" + driver + "/version") // absent if it came with the kernel
			if err := readAMDDevice(m.host, dir, &d.sample); err != nil {
				d.markUnmonitored(err)
			}
		case m.hasDriver(): // after a boot, the driver takes seconds for each GPU in turn
			d.sample.Unresponsive = "not bound to its driver"
		default:
			d.sample.Unmonitored = m.driverError().Error()
		}
		devices = append(devices, d)
	}
	return devices, nil
}

// readAMDDevice adds the readings in a GPU's PCI device directory to s.
func readAMDDevice(host hostio.Host, dir string, s *gpumon.Sample) error {
	s.Model = host.Text(dir + "/product_name")
	s.Firmware = host.Text(dir + "/vbios_version")
	if id := host.Text(dir + "/unique_id"); id != "" {
		s.UUID = "GPU-" + id // as in ROCR_VISIBLE_DEVICES
	}
	s.Utilization = host.Number(dir + "/gpu_busy_percent")
	s.MemoryUtilization = host.Number(dir + "/mem_busy_percent")
	s.MemoryUsed = host.Number(dir + "/mem_info_vram_used")
	s.MemoryTotal = host.Number(dir + "/mem_info_vram_total")
	s.PCIeReplays = host.Number(dir + "/pcie_replay_count")
	s.HasDisplay = drivesScreen(host, dir)
	if sensors := host.Names(dir + "/hwmon"); len(sensors) > 0 {
		readAMDSensors(host, dir+"/hwmon/"+sensors[0]+"/", s)
	}
	if metrics, err := fs.ReadFile(host.FS, dir+"/gpu_metrics"); err == nil {
		addAMDMetrics(metrics, s)
	}
	if err := readRAS(host, dir+"/ras", s); err != nil {
		return err
	}
	if cmp.Or(s.Utilization, s.MemoryTotal, s.Temperature, s.ECCUncorrected) == nil {
		return errors.New("the driver has no readings in " + dir)
	}
	return nil
}

// readRAS adds the error counters of all hardware blocks to s, as amd-smi's totals do. The driver shows a block's
// counters as BLOCK_err_count, as aca_BLOCK, or as both. They restart only when the driver is loaded.
func readRAS(host hostio.Host, dir string, s *gpumon.Sample) error {
	var c converter
	var seen, deferred, failed []string
	for _, name := range host.Names(dir) { // sorted, so that the names in the faults keep their order
		block, isACA := strings.CutPrefix(name, "aca_")
		block, isCount := strings.CutSuffix(block, "_err_count")
		if !isACA && !isCount {
			continue
		}
		text := host.Text(dir + "/" + name) // empty if the hardware lacks the block
		counts := map[string]*uint64{}
		for line := range strings.Lines(text) {
			if kind, value, ok := cutField(line); ok {
				counts[kind] = c.number(value, "", 1)
			}
		}
		if text != "" && counts["ue"] == nil {
			c.fail(text) // "Query currently inaccessible" during a reset
		}
		if counts["ue"] == nil || slices.Contains(seen, block) {
			continue
		}
		seen = append(seen, block)
		s.ECCCorrected = sum(s.ECCCorrected, counts["ce"])
		s.ECCUncorrected = sum(s.ECCUncorrected, counts["ue"])
		if isPositive(counts["de"]) {
			deferred = append(deferred, block)
		}
		switch {
		case !isPositive(counts["ue"]) || block == "umc": // the ecc check describes errors of the memory
		case block == "xgmi_wafl":
			s.Faults = append(s.Faults, gpumon.Fault{Code: codeXGMIError, Severity: broken, Text: "uncorrectable error of an XGMI link"})
		default:
			failed = append(failed, block)
		}
	}
	if failed != nil {
		s.Faults = append(s.Faults, gpumon.Fault{Code: codeBlockError, Severity: broken, Text: "uncorrectable error in " + strings.Join(failed, ", ")})
	}
	// The driver retires the page of a deferred error. If a program uses the data first, an uncorrectable error follows.
	if deferred != nil {
		s.Faults = append(s.Faults, gpumon.Fault{Code: codeDeferredError, Severity: info, Text: "deferred error in " + strings.Join(deferred, ", ")})
	}
	if c.err != nil {
		return fmt.Errorf("the driver's RAS counters %w", c.err)
	}
	return nil
}

// readAMDSensors adds the readings in a GPU's hwmon directory, whose name ends with a slash, to s.
func readAMDSensors(host hostio.Host, dir string, s *gpumon.Sample) {
	// Sensor 1 is the edge of the die, 2 its hottest spot and 3 the memory. Models have 1, 2 or both.
	for _, sensor := range []string{"temp2", "temp1"} {
		s.Temperature = divide(host.Number(dir+sensor+"_input"), 1000)
		if s.Temperature != nil {
			s.SlowdownTemperature = divide(host.Number(dir+sensor+"_crit"), 1000)
			break
		}
	}
	s.MemoryTemperature = divide(host.Number(dir+"temp3_input"), 1000)
	s.Power = divide(host.Number(dir+"power1_average"), 1000)
	if s.Power == nil {
		s.Power = divide(host.Number(dir+"power1_input"), 1000)
	}
	s.SMClock = divide(host.Number(dir+"freq1_input"), 1_000_000)
	s.MemoryClock = divide(host.Number(dir+"freq2_input"), 1_000_000)
	// The firmware also slows the GPU down when only its memory is too hot.
	if reaches(s.Temperature, s.SlowdownTemperature) || reaches(s.MemoryTemperature, divide(host.Number(dir+"temp3_crit"), 1000)) {
		s.Throttle = []gpumon.ThrottleReason{gpumon.ThrottleThermal}
	}
}

// reaches reports whether a temperature is at its limit. The driver shows an unknown limit as 0.
func reaches(temperature, limit *uint64) bool {
	return temperature != nil && isPositive(limit) && *temperature >= *limit
}

// drmCard returns the name of the DRM device of the GPU in dir, such as card1, or "".
func drmCard(host hostio.Host, dir string) string {
	for _, name := range host.Names(dir + "/drm") {
		if strings.HasPrefix(name, "card") {
			return name
		}
	}
	return ""
}

// drivesScreen reports whether the kernel shows a picture on the GPU in dir.
func drivesScreen(host hostio.Host, dir string) bool {
	card := drmCard(host, dir)
	isEnabled := func(output string) bool {
		return strings.HasPrefix(output, card+"-") && host.Text(path.Join(dir, "drm", card, output, "enabled")) == "enabled"
	}
	return card != "" && slices.ContainsFunc(host.Names(dir+"/drm/"+card), isEnabled)
}

// resetAMDGPU resets a GPU, and with it the others on its XGMI links, by reading a file of debugfs. So does amd-smi.
func (m *Monitor) resetAMDGPU(ctx context.Context, d *device) error {
	dir, _ := m.boundDir(d.sample.BusID)
	if dir == "" {
		return errors.New("the GPU is not bound to its driver")
	}
	card := drmCard(m.host, dir)
	if card == "" {
		return errors.New("the GPU has no DRM device")
	}
	if drivesScreen(m.host, dir) {
		return errors.New("the GPU drives a screen, so it is not reset; reboot the node")
	}
	file := path.Join("sys/kernel/debug/dri", strings.TrimPrefix(card, "card"), "amdgpu_gpu_recover")
	result := make(chan error, 1)
	go func() { // the read cannot be interrupted
		text, err := fs.ReadFile(m.host.FS, file)
		status, _ := strconv.Atoi(strings.TrimSpace(string(text))) // old drivers print no number
		switch {
		case err != nil:
			result <- fmt.Errorf("%w; a reset needs debugfs", err)
		case status != 0:
			result <- fmt.Errorf("the driver's reset failed with error %d", status)
		default:
			result <- nil
		}
	}()
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return fmt.Errorf("the driver's reset did not finish: %w", ctx.Err())
	}
}
