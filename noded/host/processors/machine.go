// Package processors models a machine's CPUs, cores, sockets and NUMA nodes, and maps the cores that a node
// declares to them. Cpusets and the binding of tasks to CPUs, memory and GPUs all use that Layout.
package processors

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"muster/gres"
	"muster/internal/bitset"
)

// CPU is a hardware thread.
type CPU struct {
	ID, NUMA int // the kernel's numbers
	// Core and Socket count from 0 across the machine. In a Layout, Core is the declared core.
	Core, Socket int
}

// Machine lists the online CPUs by socket and core. Both are in the order of their lowest CPU, as in hwloc.
type Machine []CPU

// Detect reads the machine from the root of a sysfs. A CPU for which the kernel has no lists is a core of its
// own in socket 0 and NUMA node 0. A list that is unreadable or malformed is an error.
func Detect(sys fs.FS) (Machine, error) {
	r := listReader{sys: sys}
	left := r.read("devices/system/cpu/online", nil)
	var m Machine
	for socket, core := 0, 0; !left.Empty(); socket++ {
		// Unlike the sibling lists, core_id can repeat within a socket, and physical_package_id can be unset.
		inSocket := r.takeSiblings(left, "core_siblings_list", left.Clone())
		for ; !inSocket.Empty(); core++ {
			for id := range r.takeSiblings(inSocket, "thread_siblings_list", bitset.Of()).All {
				m = append(m, CPU{ID: id, Core: core, Socket: socket})
			}
		}
	}
	files, _ := fs.Glob(sys, "devices/system/node/node[0-9]*/cpulist") // the pattern is valid
	for _, file := range files {
		var node int
		if _, err := fmt.Sscanf(file, "devices/system/node/node%d/", &node); err != nil {
			return nil, fmt.Errorf("detect NUMA node of %s: %w", file, err)
		}
		cpus := r.read(file, nil)
		for i := range m {
			if cpus.Has(m[i].ID) {
				m[i].NUMA = node
			}
		}
	}
	if r.err != nil {
		return nil, fmt.Errorf("detect CPUs in sysfs: %w", r.err)
	}
	if m == nil {
		return nil, errors.New("sysfs lists no online CPU; check that /sys is mounted")
	}
	return m, nil
}

// listReader reads CPU lists, and keeps the last error.
type listReader struct {
	sys fs.FS
	err error
}

// read returns the CPUs in a file, or fallback if it has none.
func (r *listReader) read(file string, fallback *bitset.Set) *bitset.Set {
	content, err := fs.ReadFile(r.sys, file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		r.err = err
	}
	text := strings.Trim(string(content), "\n\x00") // some kernels append a NUL
	if cpus := gres.ParseCPUList(text); cpus != nil {
		return cpus
	}
	if text != "" {
		r.err = fmt.Errorf("%s: invalid CPU list %q", file, text)
	}
	return fallback
}

// takeSiblings removes the lowest CPU and those in one of its sibling lists from a set, and returns them.
func (r *listReader) takeSiblings(from *bitset.Set, list string, fallback *bitset.Set) *bitset.Set {
	first := from.Next(0)
	siblings := r.read(fmt.Sprintf("devices/system/cpu/cpu%d/topology/%s", first, list), fallback)
	siblings.Add(first)
	siblings.Intersect(from)
	from.Subtract(siblings)
	return siblings
}

// Only returns the machine with just the numbered CPUs, and its cores and sockets counted anew.
func (m Machine) Only(cpus *bitset.Set) Machine {
	kept := Machine(slices.DeleteFunc(slices.Clone(m), func(c CPU) bool { return !cpus.Has(c.ID) }))
	var out Machine
	core := 0
	for socket, inSocket := range kept.sockets() {
		for _, inCore := range inSocket.cores() {
			for _, c := range inCore {
				out = append(out, CPU{ID: c.ID, NUMA: c.NUMA, Core: core, Socket: socket})
			}
			core++
		}
	}
	return out
}

// Shape returns a shape with exactly the machine's CPUs, of which there must be some. If the cores differ in size,
// each CPU counts as a core. If the sockets do, they count as one.
func (m Machine) Shape() Shape {
	s := Shape{Sockets: 1, Threads: 1}
	if sockets := m.sockets(); haveSameSize(sockets) {
		s.Sockets = len(sockets)
	}
	if cores := m.cores(); haveSameSize(cores) {
		s.Threads = len(cores[0])
	}
	s.Cores = len(m) / s.Sockets / s.Threads
	return s
}

func haveSameSize(parts []Machine) bool {
	return !slices.ContainsFunc(parts, func(p Machine) bool { return len(p) != len(parts[0]) })
}

func (m Machine) sockets() []Machine { return m.split(func(c CPU) int { return c.Socket }) }
func (m Machine) cores() []Machine   { return m.split(func(c CPU) int { return c.Core }) }

func (m Machine) split(key func(CPU) int) (parts []Machine) {
	for i, c := range m {
		if i == 0 || key(c) != key(m[i-1]) {
			parts = append(parts, nil)
		}
		parts[len(parts)-1] = append(parts[len(parts)-1], c)
	}
	return parts
}
