package processors

import (
	"fmt"
	"slices"

	"muster/internal/bitset"
)

// Shape is how a node declares its CPUs: sockets, cores per socket and threads per core, each at least 1.
type Shape struct{ Sockets, Cores, Threads int }

// CPUs returns the number of CPUs.
func (s Shape) CPUs() int { return s.Sockets * s.Cores * s.Threads }

// String returns the shape with the keys of cluster.toml.
func (s Shape) String() string {
	return fmt.Sprintf("sockets = %d, cores = %d, threads = %d", s.Sockets, s.Cores, s.Threads)
}

// Layout lists a machine's CPU for each declared CPU, by declared core.
type Layout []CPU

// Map returns the layout of a declared shape. Declared cores are cores of the machine if it has enough, and
// otherwise consecutive CPUs. CPUs repeat only if the shape has more than the machine.
//
// The error says that the shape is ambiguous, and what to declare. The layout is complete even then, so
// that a job which is already on its way is confined.
func (m Machine) Map(s Shape) (Layout, error) {
	var wholeCores Machine
	for _, core := range m.cores() {
		if len(core) >= s.Threads {
			wholeCores = append(wholeCores, core[:s.Threads]...)
		}
	}
	if len(wholeCores) >= s.CPUs() {
		return wholeCores.assign(s), nil
	}
	if s.Threads > 1 && s.CPUs() < len(m) {
		return m.assign(s), fmt.Errorf("%v matches neither the machine's cores nor its %d CPUs; declare %v", s, len(m), m.Shape())
	}
	return m.assign(s), nil
}

// assign hands out the CPUs in order. If they all fit, each declared socket starts on a new socket.
func (m Machine) assign(s Shape) Layout {
	var aligned Machine
	for _, socket := range m.sockets() {
		if size := s.Cores * s.Threads; len(socket) >= size {
			aligned = append(aligned, socket[:size]...)
		}
	}
	if len(aligned) >= s.CPUs() {
		m = aligned
	}
	l := make(Layout, s.CPUs())
	for i := range l {
		l[i] = m[i%len(m)]
		l[i].Core = i / s.Threads
	}
	return l
}

// Select returns the CPUs of some declared cores. It fails if the layout lacks one of them.
func (l Layout) Select(cores *bitset.Set) ([]CPU, error) {
	if !cores.Empty() && (len(l) == 0 || cores.Max() > l[len(l)-1].Core) {
		return nil, fmt.Errorf("core %d is allocated, but is not in the node's configuration", cores.Max())
	}
	return slices.DeleteFunc(slices.Clone(l), func(c CPU) bool { return !cores.Has(c.Core) }), nil
}

// Cores returns the declared cores with any of the numbered CPUs.
func (l Layout) Cores(cpus *bitset.Set) *bitset.Set {
	cores := &bitset.Set{}
	for _, c := range l {
		if cpus.Has(c.ID) {
			cores.Add(c.Core)
		}
	}
	return cores
}

// WholeSockets returns the numbers of all CPUs that share a socket with any of the numbered ones.
func (m Machine) WholeSockets(cpus *bitset.Set) *bitset.Set {
	var sockets, out bitset.Set
	for _, c := range m {
		if cpus.Has(c.ID) {
			sockets.Add(c.Socket)
		}
	}
	for _, c := range m {
		if sockets.Has(c.Socket) {
			out.Add(c.ID)
		}
	}
	return &out
}

// IDs returns the numbers of some CPUs.
func IDs(cpus []CPU) *bitset.Set {
	ids := &bitset.Set{}
	for _, c := range cpus {
		ids.Add(c.ID)
	}
	return ids
}

// NUMANodes returns the numbers of the NUMA nodes that some CPUs are in.
func NUMANodes(cpus []CPU) *bitset.Set {
	nodes := &bitset.Set{}
	for _, c := range cpus {
		nodes.Add(c.NUMA)
	}
	return nodes
}
