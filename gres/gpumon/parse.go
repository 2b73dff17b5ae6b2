package gpumon

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Limits of the protocol.
const (
	MaxLineBytes = 1 << 20
	MaxGPUs      = 256
	MaxLinks     = 256 // links of one GPU
	MaxFaults    = 4   // faults of one GPU
	MaxTextBytes = 256 // longer strings are truncated
)

// Parse parses and validates one line of a monitor's output. It ignores unknown fields, truncates
// long strings and converts PCI addresses to the form used by sysfs.
func Parse(line []byte) (*Message, error) {
	m := new(Message)
	if err := json.Unmarshal(line, m); err != nil {
		return nil, err
	}
	if m.Inventory == nil && m.Samples == nil && m.Event == nil {
		return nil, errors.New(`want an object with "samples", "event" or "inventory"`)
	}
	if len(m.Inventory) > MaxGPUs {
		return nil, fmt.Errorf("inventory has %d GPUs, want at most %d", len(m.Inventory), MaxGPUs)
	}
	for i := range m.Inventory {
		m.Inventory[i].normalize()
	}
	var seen [MaxGPUs]bool
	for i := range m.Samples {
		s := &m.Samples[i]
		if err := s.Normalize(); err != nil {
			return nil, fmt.Errorf("sample of GPU %d: %w", s.Index, err)
		}
		if seen[s.Index] {
			return nil, fmt.Errorf("GPU %d has two samples", s.Index)
		}
		seen[s.Index] = true
	}
	if m.Event != nil {
		if err := m.Event.normalize(); err != nil {
			return nil, fmt.Errorf("event of GPU %d: %w", m.Event.Index, err)
		}
	}
	return m, nil
}

func (d *Device) normalize() {
	d.BusID = normalizeBusID(d.BusID)
	truncate(&d.UUID, &d.File, &d.Model)
	for i := range d.Peers {
		d.Peers[i].BusID = normalizeBusID(d.Peers[i].BusID)
	}
	for i := range d.Slices {
		s := &d.Slices[i]
		truncate(&s.UUID, &s.Profile, &s.File)
	}
}

// Normalize validates a sample, and converts its strings as Parse does.
func (s *Sample) Normalize() error {
	s.BusID = normalizeBusID(s.BusID)
	truncate(&s.UUID, &s.Serial, &s.Model, &s.Lost, &s.Unresponsive, &s.Unmonitored, &s.FabricError, &s.Domain, &s.Driver, &s.Firmware)
	if len(s.Faults) > MaxFaults {
		return fmt.Errorf("has %d faults, want at most %d", len(s.Faults), MaxFaults)
	}
	for i := range s.Faults {
		truncate(&s.Faults[i].Text)
		if err := checkSeverity(s.Faults[i].Severity); err != nil {
			return err
		}
	}
	for _, reason := range s.Throttle {
		if err := checkEnum("throttle", reason, ThrottleReasons()...); err != nil {
			return err
		}
	}
	for _, problem := range slices.Sorted(maps.Keys(s.FabricHealth)) {
		err := checkEnum("a key of fabric_health", problem, FabricUnhealthy, FabricLimitedCapacity, FabricDegradedBandwidth,
			FabricRouteUnhealthy, FabricRouteRecovery, FabricTimeoutRecovery, FabricMisconfigured)
		if err != nil {
			return err
		}
	}
	for _, percent := range []*uint64{s.Utilization, s.MemoryUtilization, s.SMActivity, s.SMOccupancy, s.TensorActivity} {
		if percent != nil && *percent > 100 {
			return fmt.Errorf("utilization is %d percent, want at most 100", *percent)
		}
	}
	var seen [MaxLinks]bool
	for i, link := range s.Links {
		if link.Index < 0 || link.Index >= MaxLinks || seen[link.Index] {
			return fmt.Errorf("link index %d is repeated or not between 0 and %d", link.Index, MaxLinks-1)
		}
		seen[link.Index] = true
		s.Links[i].Peer = normalizeBusID(link.Peer)
	}
	return errors.Join(
		checkIndex(s.Index),
		checkEnum("fabric", s.Fabric, FabricReady, FabricPending, FabricFailed),
		checkEnum("recovery", s.Recovery, RecoveryReset, RecoveryReboot),
	)
}

func (e *Event) normalize() error {
	truncate(&e.Text)
	return errors.Join(checkIndex(e.Index), checkSeverity(e.Severity))
}

func checkSeverity(severity string) error {
	return checkEnum("severity", severity, "info", "application", "degraded", "broken")
}

// ThrottleReasons returns all throttle reasons.
func ThrottleReasons() []ThrottleReason {
	return []ThrottleReason{ThrottlePowerCap, ThrottleThermal, ThrottleSoftwareThermal, ThrottlePowerBrake, ThrottleHardware}
}

func checkIndex(index int) error {
	if index < 0 || index >= MaxGPUs {
		return fmt.Errorf("index must be between 0 and %d", MaxGPUs-1)
	}
	return nil
}

// checkEnum returns an error unless value is empty or one of allowed.
func checkEnum[T ~string](field string, value T, allowed ...T) error {
	if value != "" && !slices.Contains(allowed, value) {
		return fmt.Errorf("%s is %.32q, want one of %q", field, value, allowed)
	}
	return nil
}

// normalizeBusID converts a PCI address to lower case with a four-digit domain. nvidia-smi prints
// eight digits, and lspci none.
func normalizeBusID(id string) string {
	truncate(&id)
	id = strings.ToLower(id)
	switch len(id) {
	case len("18:00.0"):
		return "0000:" + id
	case len("00000000:18:00.0"):
		return strings.TrimPrefix(id, "0000")
	}
	return id
}

func truncate(texts ...*string) {
	for _, text := range texts {
		if len(*text) > MaxTextBytes {
			*text = strings.ToValidUTF8((*text)[:MaxTextBytes], "")
		}
	}
}
