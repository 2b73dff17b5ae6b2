// Package builtin holds the GPU monitors that run inside noded: those for AMD, Ascend, Hygon and Cambricon. They read
// sysfs or the vendor's tool through a [hostio.Host].
//
// Whatever goes wrong with a tool makes its devices unmonitored, and never lost: a tool's silence says nothing about
// a device, and the PCI checks notice one that is gone.
package builtin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"muster/gres"
	"muster/gres/gpumon"
	"muster/noded/host/hostio"
	"muster/noded/host/inventory"
)

// method describes how the devices of one vendor are monitored.
type method struct {
	name string
	// drivers are the names of the kernel driver whose sysfs files are read. They are nil if a tool is run instead.
	drivers []string
	// read returns the devices that it finds, in the vendor's order. It need not find more than those at busIDs.
	read func(m *Monitor, ctx context.Context, busIDs []string) ([]device, error)
	// reset is nil if the vendor has published no way to reset a device.
	reset func(m *Monitor, ctx context.Context, d *device) error
}

var methods = map[gres.Vendor]method{
	gres.AMD:       {"amdgpu sysfs", []string{"amdgpu"}, (*Monitor).readAMDGPU, (*Monitor).resetAMDGPU},
	gres.Hygon:     {"hycu sysfs", []string{"hycu", "hydcu"}, (*Monitor).readHygon, (*Monitor).resetAMDGPU},
	gres.Ascend:    {npuSMI, nil, (*Monitor).readAscend, (*Monitor).resetAscend},
	gres.Cambricon: {cnmon, nil, (*Monitor).readCambricon, nil},
}

// device is one accelerator as its vendor's software describes it.
type device struct {
	sample     gpumon.Sample // with BusID, which the chips of a card may share
	card, chip int           // the tool's numbers
	fileNumber int           // the number that its device file probably has
}

// Severities of a gpumon.Fault.
const (
	info     = "info"
	degraded = "degraded"
	broken   = "broken"
)

// Monitor reads the devices of one vendor repeatedly, and remembers the readings that change slowly. Its methods
// must not be called concurrently.
type Monitor struct {
	host   hostio.Host
	vendor gres.Vendor
	method method
	gpus   []inventory.GPU

	errorCounts, versions outputCache
}

// Supports reports whether there is a built-in monitor for a vendor's devices.
func Supports(vendor gres.Vendor) bool { return methods[vendor].read != nil }

// Name returns what the vendor's monitor reads, such as "npu-smi".
func Name(vendor gres.Vendor) string { return methods[vendor].name }

// CanReset reports whether the vendor's monitor can reset a device.
func CanReset(vendor gres.Vendor) bool { return methods[vendor].reset != nil }

// RunsTool reports whether the vendor's monitor may run a tool. A reading then takes up to MaxToolTime.
func RunsTool(vendor gres.Vendor) bool { return Supports(vendor) && vendor != gres.AMD }

// MaxToolTime bounds a reading, which runs at most three commands in a row.
const MaxToolTime = 4 * hostio.DefaultTimeout

// New returns a monitor of gpus, whose vendor must be supported.
func New(host hostio.Host, vendor gres.Vendor, gpus []inventory.GPU) *Monitor {
	return &Monitor{
		host: host, vendor: vendor, method: methods[vendor], gpus: gpus,
		errorCounts: outputCache{maxAge: 10 * time.Second},
		versions:    outputCache{maxAge: 10 * time.Minute},
	}
}

// Read takes one complete reading of gpus, and returns a sample for each, in order. It returns nil if the vendor is not
// supported. It may call host.Run from several goroutines.
func Read(ctx context.Context, host hostio.Host, vendor gres.Vendor, gpus []inventory.GPU) []gpumon.Sample {
	if !Supports(vendor) {
		return nil
	}
	return New(host, vendor, gpus).Read(ctx).Samples
}

// Read returns a sample for each GPU, whose index is the GPU's number. The message has an inventory if the vendor's tool
// shows which device file belongs to which PCI address.
func (m *Monitor) Read(ctx context.Context) *gpumon.Message {
	devices, err := m.method.read(m, ctx, m.busIDs())
	message := &gpumon.Message{Samples: []gpumon.Sample{}, Inventory: m.inventory(devices)}
	for i, gpu := range m.gpus {
		s := gpumon.Sample{BusID: gpu.BusID}
		switch d := m.deviceOf(i, devices); {
		case d != nil:
			s = d.sample
		case err != nil:
			s.Unmonitored = err.Error()
		case isOnlyCounted(&gpu) && len(devices) <= len(m.busIDs()): // it is no further chip of another card either
			s.Lost = "not found on the PCI bus"
		default:
			s.Unmonitored = m.method.name + " does not list it"
		}
		s.Index = gpu.Number
		if err := s.Normalize(); err != nil {
			s = gpumon.Sample{Index: gpu.Number, BusID: gpu.BusID, Unmonitored: err.Error()}
		}
		message.Samples = append(message.Samples, s)
	}
	return message
}

// isOnlyCounted reports whether nothing but cluster.toml shows that a GPU exists. One with a device file may be a
// partition of another.
func isOnlyCounted(gpu *inventory.GPU) bool {
	return gpu.BusID == "" && !slices.ContainsFunc(gpu.Devices, func(d inventory.Device) bool { return d.File != "" })
}

// ExpireErrorCounts makes the next reading query all error counters.
func (m *Monitor) ExpireErrorCounts() { m.errorCounts.outputs.Clear() }

// Reset resets the GPU with the given number. That can reset all the others too, so no job may be using any.
func (m *Monitor) Reset(ctx context.Context, number int) error {
	if m.method.reset == nil {
		return fmt.Errorf("cannot reset %s devices; reboot the node instead", m.vendor)
	}
	devices, err := m.method.read(m, ctx, m.busIDs())
	if err != nil {
		return err
	}
	at := slices.IndexFunc(m.gpus, func(g inventory.GPU) bool { return g.Number == number })
	if at < 0 || m.deviceOf(at, devices) == nil {
		return fmt.Errorf("%s does not list the device", m.method.name)
	}
	return m.method.reset(m, ctx, m.deviceOf(at, devices))
}

func (m *Monitor) busIDs() []string {
	var ids []string
	for _, gpu := range m.gpus {
		if gpu.BusID != "" {
			ids = append(ids, gpu.BusID)
		}
	}
	return ids
}

// deviceOf returns the device of m.gpus[i], or nil.
func (m *Monitor) deviceOf(i int, devices []device) *device {
	gpu := &m.gpus[i]
	var shared []*device
	for k := range devices {
		if devices[k].sample.BusID == gpu.BusID {
			shared = append(shared, &devices[k])
		}
	}
	if len(shared) == 1 && shared[0].chip > 0 && m.countAt(gpu.BusID, len(m.gpus)) == 1 {
		return shared[0] // a chip with an address of its own
	}
	chip := m.countAt(gpu.BusID, i)
	if at := slices.IndexFunc(shared, func(d *device) bool { return d.chip == chip }); at >= 0 {
		return shared[at]
	}
	return nil
}

// countAt returns how many of the first n GPUs have a PCI address.
func (m *Monitor) countAt(busID string, n int) int {
	count := 0
	for _, gpu := range m.gpus[:n] {
		if gpu.BusID == busID {
			count++
		}
	}
	return count
}

// inventory returns the device file of each device, or nil if they are unknown. The drivers do not number their files
// in the order of the PCI bus.
func (m *Monitor) inventory(devices []device) []gpumon.Device {
	if m.method.drivers != nil || len(devices) > gpumon.MaxGPUs {
		return nil
	}
	names := m.host.Names("dev")
	var existing []int
	for n := range gpumon.MaxGPUs {
		if slices.Contains(names, strings.TrimPrefix(m.vendor.DeviceFile(n), "/dev/")) {
			existing = append(existing, n)
		}
	}
	var numbers []int
	for _, d := range devices {
		if slices.Contains(existing, d.fileNumber) && !slices.Contains(numbers, d.fileNumber) {
			numbers = append(numbers, d.fileNumber)
		}
	}
	if len(numbers) != len(devices) { // the tool numbers the cards by their slots
		numbers = existing
	}
	if len(numbers) != len(devices) {
		return nil
	}
	var list []gpumon.Device
	for i, d := range devices {
		list = append(list, gpumon.Device{BusID: d.sample.BusID, File: m.vendor.DeviceFile(numbers[i]), Model: d.sample.Model})
	}
	return list
}

// markUnmonitored replaces the readings of a device of which some could not be understood. It keeps them if they
// show a fault, which matters more.
func (d *device) markUnmonitored(err error) {
	s := &d.sample
	hasFault := slices.ContainsFunc(s.Faults, func(f gpumon.Fault) bool { return f.Severity != info })
	hasErrors := isPositive(s.ECCUncorrected) || s.RemapFailed
	if !hasFault && !hasErrors && s.Failure() == "" {
		*s = gpumon.Sample{BusID: s.BusID, UUID: s.UUID, Serial: s.Serial, Model: s.Model, Driver: s.Driver, Firmware: s.Firmware, Unmonitored: err.Error()}
	}
}

// errUnknownFormat is the cause of all errors of the parsers.
var errUnknownFormat = errors.New("printed an unknown format")

// outputCache remembers the results of commands. It is safe for concurrent use.
type outputCache struct {
	maxAge  time.Duration
	outputs sync.Map // of cachedOutput, by command line
}

type cachedOutput struct {
	text string
	err  error
	at   time.Time
}

// run runs a tool unless it has a recent result.
func (c *outputCache) run(ctx context.Context, host hostio.Host, tool string, args ...string) (string, error) {
	key := strings.Join(args, " ")
	if value, ok := c.outputs.Load(key); ok {
		if cached := value.(cachedOutput); time.Since(cached.at) < c.maxAge {
			return cached.text, cached.err
		}
	}
	output, err := host.Run(ctx, tool, args...)
	c.outputs.Store(key, cachedOutput{string(output), err, time.Now()})
	return string(output), err
}
