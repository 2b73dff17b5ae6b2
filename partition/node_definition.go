package partition

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"

	"muster/gres"
	"muster/internal/wire"
)

// Limits on a node's hardware.
const (
	MaxNodeCPUs = 65535
	// MaxReportedMB bounds the memory and the disk that a host may report.
	MaxReportedMB = 1 << 32
)

// NodeKeys is a set of keys of a [[node]] table.
type NodeKeys uint32

// The keys whose omission does not show in their value. The values are persisted; never reorder them.
const (
	KeyCPUs NodeKeys = 1 << iota
	KeySockets
	KeyCores
	KeyThreads
	KeyMemory
	KeyTmpDisk
	KeyCoreSpec
	KeyMemSpec
	KeyRestrictedCores
	KeyFeatures
	KeyWeight

	// LayoutKeys describe the processors.
	LayoutKeys = KeyCPUs | KeySockets | KeyCores | KeyThreads
	// AllNodeKeys is the set of all these keys.
	AllNodeKeys = KeyWeight<<1 - 1
)

// NodeSpec holds the values that override what a node detects.
type NodeSpec struct {
	Omitted NodeKeys `wire:"1"`
	// Hardware has a complete layout if it has cpus or cores, with 1 for omitted sockets and threads.
	Hardware Hardware       `wire:"2"`
	GRES     gres.Inventory `wire:"3"`
	Features []string       `wire:"4"`
	Weight   uint32         `wire:"5"`
	Address  []string       `wire:"6"` // nil if omitted
}

// NodeClaim is what a node's daemon says about the node with --conf.
type NodeClaim struct {
	Text string   `wire:"1"` // the option's value
	Spec NodeSpec `wire:"2"`
	// Down, Drain and Reason give the node's initial state.
	Down   bool   `wire:"3"`
	Drain  bool   `wire:"4"`
	Reason string `wire:"5"`
}

// NodeReport is the part of a node's registration from which it is defined.
type NodeReport struct {
	Hardware Hardware       `wire:"1"`
	GRES     gres.Inventory `wire:"2"`
	Address  []string       `wire:"3"`
	Claim    *NodeClaim     `wire:"4"` // nil if it claims nothing
	// IsLimited means that the limits of a container have set the CPUs or the memory, so a decrease is no fault.
	IsLimited bool `wire:"5"`
}

// AsSpec returns the values of n, which must be a node as package conf builds it from a table.
func (n *Node) AsSpec() *NodeSpec {
	s := &NodeSpec{Omitted: n.Omitted, Hardware: n.Declared, GRES: n.GRES, Features: n.Features, Weight: n.Weight}
	if !slices.Equal(n.Address, []string{n.Name}) {
		s.Address = n.Address
	}
	return s
}

// Claim returns the claim in the node's report, or nil.
func (n *Node) Claim() *NodeClaim {
	if n.Report == nil {
		return nil
	}
	return n.Report.Claim
}

// Spec returns the node's table laid over its claim. It does not reflect scontrol update.
func (n *Node) Spec() NodeSpec {
	s := NodeSpec{Omitted: AllNodeKeys, Weight: 1}
	if claim := n.Claim(); claim != nil {
		s.overlay(&claim.Spec)
	}
	if n.Table != nil {
		s.overlay(n.Table)
	}
	return s
}

// Has reports whether s, which may be nil, sets any of the keys.
func (s *NodeSpec) Has(keys NodeKeys) bool { return s != nil && keys&^s.Omitted != 0 }

// valueOf returns value if s sets the key, and otherwise fallback.
func valueOf[T any](s *NodeSpec, key NodeKeys, value, fallback T) T {
	if s.Has(key) {
		return value
	}
	return fallback
}

// overlay replaces the values of s with those that top sets. The layout is replaced as a whole, because its keys
// depend on each other.
func (s *NodeSpec) overlay(top *NodeSpec) {
	below, above := s.Hardware, top.Hardware
	if top.Has(LayoutKeys) {
		s.Hardware = above
		s.Omitted |= LayoutKeys
	}
	s.Omitted &= top.Omitted
	s.Hardware.Boards = max(above.Boards, s.Hardware.Boards)
	s.Hardware.MemoryMB = valueOf(top, KeyMemory, above.MemoryMB, below.MemoryMB)
	s.Hardware.TmpDiskMB = valueOf(top, KeyTmpDisk, above.TmpDiskMB, below.TmpDiskMB)
	s.Hardware.CoreSpec = valueOf(top, KeyCoreSpec, above.CoreSpec, below.CoreSpec)
	s.Hardware.MemSpecMB = valueOf(top, KeyMemSpec, above.MemSpecMB, below.MemSpecMB)
	s.Hardware.RestrictedCoresPerGPU = valueOf(top, KeyRestrictedCores, above.RestrictedCoresPerGPU, below.RestrictedCoresPerGPU)
	s.Features = valueOf(top, KeyFeatures, top.Features, s.Features)
	s.Weight = valueOf(top, KeyWeight, top.Weight, s.Weight)
	if top.GRES.IsDeclared() {
		s.GRES = top.GRES
	}
	s.GRES.Roles = top.GRES.Roles
	if len(top.Address) > 0 {
		s.Address = top.Address
	}
}

// AwaitsHardware reports whether the node's size is unknown, because it has neither reported nor been declared
// with its CPUs and memory. No job fits on it.
func (n *Node) AwaitsHardware() bool { return n.Declared.CPUs == 0 && n.Declared.CoresPerSocket == 0 }

// IsExpected reports whether jobs that fit no other node should wait for this one to report its hardware.
func (n *Node) IsExpected() bool {
	return n.AwaitsHardware() && n.State != NodeFuture && !n.IsDisabled()
}

// Define returns n as defined by a table and a report, either of which may be nil: what the node has detected,
// overridden by what it claims, overridden by the keys of the table. A change made with scontrol update is kept unless
// the definition of the same attribute changes. pol supplies the default of mem_spec.
//
// If no node can have the resulting hardware, Define returns n unchanged, and an error. It does not check that
// declared hardware is present.
func (n *Node) Define(table *NodeSpec, report *NodeReport, pol *Policy) (Node, error) {
	next := *n
	next.Table = table
	next.Report = withSteadyMemory(report, n.Report)
	before, spec := n.Spec(), next.Spec()
	var err error
	next.Declared, err = spec.hardware(next.Report)
	if err != nil {
		return *n, err
	}
	if !slices.Equal(before.Features, spec.Features) {
		next.Features = spec.Features
		next.Active = spec.Features
	}
	if before.Weight != spec.Weight {
		next.Weight = spec.Weight
	}
	isNewReport := report != n.Report
	if isNewReport || !slices.Equal(before.Address, spec.Address) {
		next.Address = next.addresses(spec.Address)
		next.OverrideAddress(n.AddressOverride)
	}
	isNewGRES := !bytes.Equal(wire.Encode(nil, &before.GRES), wire.Encode(nil, &spec.GRES))
	if isNewGRES {
		next.GRES = spec.GRES
		next.GRESOverride = nil
	}
	if report != nil && (isNewReport || isNewGRES) {
		next.mergeGRES(report.GRES.Relabel(spec.GRES.Devices))
	}
	if !spec.Has(KeyMemSpec) {
		next.Declared.MemSpecMB = pol.SystemMemoryMB(next.Declared, next.FullGRES())
	}
	return next, nil
}

// withSteadyMemory returns report with the memory of the previous one if it has only a little less. The memory that
// the kernel reports varies between boots.
func withSteadyMemory(report, previous *NodeReport) *NodeReport {
	if report == nil || previous == nil {
		return report
	}
	now, before := report.Hardware.MemoryMB, previous.Hardware.MemoryMB
	if now >= before || now < before*MinMemoryPercent/100 {
		return report
	}
	steady := *report
	steady.Hardware.MemoryMB = before
	return &steady
}

// hardware returns the reported hardware with the overrides of s, or zero if that takes a report and there is none.
func (s *NodeSpec) hardware(report *NodeReport) (Hardware, error) {
	h := s.Hardware
	if report == nil {
		if !s.Has(KeyCPUs|KeyCores) || !s.Has(KeyMemory) {
			return Hardware{}, nil
		}
		return h, nil
	}
	found := report.Hardware
	if err := s.completeLayout(&h, found); err != nil {
		return h, err
	}
	h.MemoryMB = valueOf(s, KeyMemory, h.MemoryMB, found.MemoryMB)
	h.TmpDiskMB = valueOf(s, KeyTmpDisk, h.TmpDiskMB, found.TmpDiskMB)
	if h.MemoryMB == 0 && !s.Has(KeyMemory) {
		return h, errors.New("it detects no memory; declare memory")
	}
	_, err := h.CheckReserved()
	return h, err
}

// completeLayout sets the omitted parts of the layout in h to the detected ones. It leaves h as declared if those
// cannot make up a declared number of CPUs.
func (s *NodeSpec) completeLayout(h *Hardware, found Hardware) error {
	if s.Omitted&LayoutKeys == 0 {
		return nil
	}
	sockets := uint64(valueOf(s, KeySockets, h.Sockets, max(found.Sockets, 1)))
	cores := uint64(valueOf(s, KeyCores, h.CoresPerSocket, found.CoresPerSocket))
	threads := uint64(valueOf(s, KeyThreads, h.ThreadsPerCore, max(found.ThreadsPerCore, 1)))
	all := sockets * cores * threads
	cpus := valueOf(s, KeyCPUs, uint64(h.CPUs), all)
	switch {
	case cpus == 0 || cpus > MaxNodeCPUs:
		return fmt.Errorf("%d sockets of %d cores of %d threads make %d CPUs; want 1 to %d", sockets, cores, threads, cpus, MaxNodeCPUs)
	case cpus == all || cpus == sockets*cores:
	case !s.Has(KeyCores) && cpus < all && cpus%(sockets*threads) == 0:
		cores = cpus / (sockets * threads)
	default:
		return nil
	}
	h.Boards = cmp.Or(h.Boards, 1)
	h.Sockets = uint16(sockets)
	h.CoresPerSocket = uint16(cores)
	h.ThreadsPerCore = uint16(threads)
	h.CPUs = uint32(cpus)
	return nil
}

// CheckReserved returns an error, and the key of a [[node]] table that causes it, if more cores or memory are reserved
// than s can spare. It ignores amounts that are not known.
func (s Hardware) CheckReserved() (key string, err error) {
	switch cores := s.Cores(); {
	case s.MemoryMB > 0 && s.MemSpecMB >= s.MemoryMB:
		return "mem_spec", fmt.Errorf("mem_spec: %d MB of %d MB leaves nothing for jobs", s.MemSpecMB, s.MemoryMB)
	case cores > 0 && int(s.CoreSpec) >= cores:
		return "core_spec", fmt.Errorf("core_spec: %d of %d cores leaves none for jobs", s.CoreSpec, cores)
	case cores > 0 && int(s.RestrictedCoresPerGPU) > cores:
		return "restricted_cores_per_gpu", fmt.Errorf("restricted_cores_per_gpu: %d is more than the node's %d cores", s.RestrictedCoresPerGPU, cores)
	}
	return "", nil
}

// addresses returns the declared and the reported addresses in the order in which to try them. A daemon reports the
// node's name first, unless it was given addresses.
func (n *Node) addresses(declared []string) []string {
	reported := []string{n.Name}
	if n.Report != nil {
		reported = n.Report.Address
	}
	others := slices.DeleteFunc(slices.Clone(reported), func(address string) bool { return address == n.Name })
	switch {
	case n.Dynamic != nil: // its name need not resolve
		return slices.Concat(declared, others, []string{n.Name})
	case len(reported) == 0 || reported[0] != n.Name:
		return reported
	case len(declared) > 0, n.Flags&NodeCloud != 0 && len(others) > 0: // nor need that of a new machine
		return slices.Concat(declared, others)
	}
	return reported
}

// mergeGRES completes the node's GRES with those that it has detected. An override is dropped if it no longer fits.
func (n *Node) mergeGRES(detected gres.Inventory) {
	override := n.GRESOverride
	n.GRES = n.FullGRES().Merge(&detected)
	n.GRESOverride = nil
	if override != nil {
		_ = n.OverrideGRES(override.Spec)
	}
}
