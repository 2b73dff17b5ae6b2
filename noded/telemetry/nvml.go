package telemetry

import (
	"context"
	"errors"

	"muster/gres"
	"muster/gres/gpumon"
)

// UsesNVML reports whether the monitor is muster-nvml, which keeps the driver open.
func (s *Sampler) UsesNVML() bool {
	src, _, _ := s.monitor.current()
	return src.vendor == gres.NVIDIA
}

// Probe is gpumon.RunProbe with the monitor's program. It fails during a reset, and unless UsesNVML holds.
func (s *Sampler) Probe(ctx context.Context) (*gpumon.Probe, error) {
	src, _, _ := s.monitor.current()
	if src.vendor != gres.NVIDIA {
		return nil, errors.ErrUnsupported
	}
	select {
	case s.driver <- struct{}{}:
		defer func() { <-s.driver }()
		return gpumon.RunProbe(ctx, src.command[0])
	default:
		return nil, errors.New("a GPU is being reset")
	}
}

// Pause stops the monitor, or starts it again. Until it reports again, the snapshots have no samples.
func (s *Sampler) Pause(isPaused bool) {
	if s.isPaused.Swap(isPaused) != isPaused {
		s.Restart()
	}
}

// Restart replaces the monitor with one that lists the GPUs anew.
func (s *Sampler) Restart() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isStale = true
	s.monitor.mu.Lock()
	defer s.monitor.mu.Unlock()
	s.monitor.announceChange()
}
