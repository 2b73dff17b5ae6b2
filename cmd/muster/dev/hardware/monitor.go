package hardware

import (
	"context"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"muster/gres/gpumon"
)

// Properties of a simulated GPU, modeled on an H100 SXM.
const (
	memoryBytes     = 80 << 30
	pcieLanes       = 16
	linksPerGPU     = 4
	slowdownCelsius = 89
)

// Monitor writes the GPUs' samples and errors to out in the protocol of package gpumon, until ctx
// is canceled or a write fails. A GPU is busy while jobsDir, noded's job mapping directory, lists a
// job for it.
func (m Machine) Monitor(ctx context.Context, out io.Writer, jobsDir string) error {
	previous, err := m.load()
	if err != nil {
		return err
	}
	interval, err := gpumon.ParseInterval(os.Getenv(gpumon.IntervalVariable))
	if err != nil {
		return err
	}
	// Like a driver's, events do not wait for the next sample.
	ticksPerSample := (interval + time.Second - 1) / time.Second
	encoder := json.NewEncoder(out)
	energy := make([]uint64, len(previous.GPUs))
	tick := time.NewTicker(interval / ticksPerSample)
	defer tick.Stop()
	for ticks := time.Duration(0); ; ticks++ {
		s, err := m.load()
		if err != nil {
			return err
		}
		if ticks%ticksPerSample == 0 {
			var samples []gpumon.Sample
			for i := range s.GPUs {
				sample := s.sample(i, hasJob(jobsDir, i))
				if sample.Power != nil {
					energy[i] += *sample.Power * uint64(interval.Milliseconds()) / 1000
					sample.Energy = new(energy[i])
				}
				samples = append(samples, sample)
			}
			m.addDomain(samples)
			if err := encoder.Encode(gpumon.Message{Samples: samples}); err != nil {
				return err
			}
		}
		for _, event := range s.eventsSince(previous) {
			if err := encoder.Encode(gpumon.Message{Event: &event}); err != nil {
				return err
			}
		}
		previous = s
		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil
		}
	}
}

// eventsSince returns the errors that have occurred since an earlier state.
func (s *state) eventsSince(previous *state) []gpumon.Event {
	var events []gpumon.Event
	for i, g := range s.GPUs {
		// Like the driver, the simulator reports an Xid both here and in the kernel log.
		if g.Xids != previous.GPUs[i].Xids && s.has(Xid, i) {
			events = append(events, gpumon.Event{Index: i, Xid: g.LastXid})
		}
		if g.VendorErrors != previous.GPUs[i].VendorErrors && s.has(GPUError, i) {
			events = append(events, gpumon.Event{Index: i, Code: 1, Severity: "degraded", Text: "simulated error"})
		}
	}
	return events
}

func hasJob(jobsDir string, index int) bool {
	info, err := os.Stat(filepath.Join(jobsDir, strconv.Itoa(index)))
	return err == nil && info.Size() > 0
}

// sample returns the readings of a GPU, given its faults and whether a job holds it.
func (s *state) sample(index int, allocated bool) gpumon.Sample {
	sample := s.identity(index)
	if s.has(GPULost, index) {
		sample.Lost = "GPU is lost"
		return sample
	}
	if s.has(GPUHang, index) {
		sample.Unresponsive = "no response from the driver"
		return sample
	}
	return s.readings(index, allocated)
}

func (s *state) identity(index int) gpumon.Sample {
	g := s.GPUs[index]
	return gpumon.Sample{
		Index: index, UUID: g.UUID, BusID: g.BusID + ".0", Model: g.Model, Resets: new(g.Resets),
		Driver: "570.133.20", Firmware: "96.00.99.00.01", Serial: fmt.Sprintf("165%010d", crc32.ChecksumIEEE([]byte(g.UUID))),
	}
}

// readings is like sample for a GPU that answers.
func (s *state) readings(index int, allocated bool) gpumon.Sample {
	sample := s.identity(index)
	var load uint64 // percent
	if allocated && !s.has(Idle, index) {
		load = 85 + rand.N[uint64](15)
	}
	sample.Utilization = new(load)
	sample.MemoryUtilization = new(load / 2)
	sample.MemoryUsed = new(min(load, 75) * memoryBytes / 100)
	sample.MemoryTotal = new(uint64(memoryBytes))
	sample.Temperature = new(32 + load*2/5)
	sample.MemoryTemperature = new(38 + load*2/5)
	sample.SlowdownTemperature = new(uint64(slowdownCelsius))
	sample.Power = new((70 + load*6) * 1000)
	sample.SMClock = new(uint64(1980))
	sample.MemoryClock = new(uint64(2619))
	sample.ECCCorrected = new(uint64)
	sample.ECCUncorrected = new(uint64)
	sample.RowsCorrectable = new(uint64)
	sample.RowsUncorrectable = new(uint64)
	sample.PCIeWidth = new(uint64(pcieLanes))
	sample.PCIeMaxWidth = new(uint64(pcieLanes))
	sample.PCIeReplays = new(uint64)
	for i := range linksPerGPU {
		sample.Links = append(sample.Links, gpumon.Link{Index: i, Up: true, Errors: new(uint64)})
	}

	if s.has(ECC, index) {
		*sample.ECCUncorrected = 1
	}
	if s.has(ECCCorrected, index) {
		*sample.ECCCorrected = 90_000_000
	}
	sample.RemapPending = s.has(RowRemap, index)
	if s.has(GPURecovery, index) {
		sample.Recovery = gpumon.RecoveryReset
	}
	if s.has(NVLinkFabric, index) {
		sample.Fabric = gpumon.FabricFailed
	}
	if s.has(Thermal, index) {
		*sample.Temperature = slowdownCelsius + 2
		*sample.SMClock /= 2
		sample.Throttle = []gpumon.ThrottleReason{gpumon.ThrottleThermal}
	}
	if s.has(Slow, index) {
		*sample.SMClock = *sample.SMClock * 2 / 3
	}
	if s.has(PCIeDegraded, index) {
		*sample.PCIeWidth = pcieLanes / 4
	}
	if s.has(NVLinkDown, index) {
		sample.Links[0].Up = false
	}
	s.addNVIDIAReadings(&sample, load)
	return sample
}
