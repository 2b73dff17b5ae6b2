package telemetry

import (
	"context"
	"slices"
	"time"

	"muster/gres"
	"muster/gres/gpumon"
	"muster/noded/host/hostio"
	"muster/noded/host/inventory"
	"muster/noded/telemetry/builtin"
)

// Setup is what a snapshot depends on, apart from the host's files and tools. It can be encoded as JSON.
type Setup struct {
	Monitored   []inventory.GPU `json:"monitored"`
	Unmonitored []inventory.GPU `json:"unmonitored"`
	IsTurnedOff bool            `json:"turned_off,omitempty"`
	// BuiltIn is the vendor whose built-in monitor reads the GPUs. If it is gres.OtherVendor, the next two fields
	// are the latest output of the monitor program, if there is one.
	BuiltIn      gres.Vendor     `json:"built_in"`
	Samples      []gpumon.Sample `json:"samples"`
	MonitorError string          `json:"monitor_error,omitempty"`
}

// Setup returns the current setup, which the caller must not modify.
func (s *Sampler) Setup() *Setup {
	src, _, _ := s.monitor.current()
	s.mu.Lock()
	defer s.mu.Unlock()
	setup := &Setup{Monitored: s.gpus.expected, Unmonitored: s.gpus.unmonitored, IsTurnedOff: s.gpus.isTurnedOff}
	if src.isBuiltIn() {
		setup.BuiltIn = src.vendor
	} else {
		setup.Samples = s.gpus.samples
		setup.MonitorError = s.gpus.monitorError
	}
	return setup
}

// ReadOnce returns the snapshot that a Sampler with the setup would publish first on host, dated now.
func (setup *Setup) ReadOnce(ctx context.Context, host hostio.Host, ignores func(port string) bool, now time.Time) *Snapshot {
	table := gpuTable{expected: setup.Monitored, unmonitored: setup.Unmonitored, isTurnedOff: setup.IsTurnedOff}
	table.pci = readPCI(host, table.all())
	ports := newPortReader(host, ignores).read(now)
	samples := slices.Clone(setup.Samples)
	if setup.BuiltIn != gres.OtherVendor {
		samples = builtin.Read(ctx, host, setup.BuiltIn, setup.Monitored)
	}
	if samples != nil {
		table.update(samples, now)
	}
	return &Snapshot{At: now, GPUs: table.list(), GPUsAt: table.sampledAt, MonitorError: setup.MonitorError, Ports: ports, PortsAt: now}
}
