package bind

import (
	"strings"

	"muster/noded/host/processors"
)

// method is how the next socket, or the next core of a socket, is chosen: the second and third
// fields of --distribution.
type method uint8

const (
	block   method = iota // always the first with a free CPU
	cyclic                // advance after each task
	fcyclic               // advance after each CPU
)

// parseMethods parses --distribution. Sockets default to cyclic, and cores to the method for
// sockets. As in Slurm, tasks that are bound to threads fill one core after another by default.
func parseMethods(dist string, toThreads bool) (sockets, cores method) {
	dist, _, _ = strings.Cut(dist, ",")
	fields := strings.Split(dist, ":")
	read := func(i int, fallback method) method {
		if i >= len(fields) {
			return fallback
		}
		switch fields[i] {
		case "block":
			return block
		case "cyclic":
			return cyclic
		case "fcyclic":
			return fcyclic
		}
		return fallback
	}
	sockets = read(1, cyclic)
	if toThreads {
		return sockets, read(2, block)
	}
	return sockets, read(2, sockets)
}

// distributor assigns a step's CPUs to tasks. Once all are assigned it starts over, for steps with
// more tasks than CPUs.
type distributor struct {
	cpus    []processors.CPU
	free    map[int]map[int][]processors.CPU // by socket and core
	sockets ring
	cores   map[int]*ring // by socket
}

// ring is a cursor over socket or core numbers that advances according to a method.
type ring struct {
	members []int
	cursor  int
	method  method
}

func newDistributor(cpus []processors.CPU, dist string, toThreads bool) *distributor {
	sockets, cores := parseMethods(dist, toThreads)
	d := &distributor{cpus: cpus, sockets: ring{method: sockets}, cores: map[int]*ring{}}
	for _, c := range cpus {
		r := d.cores[c.Socket]
		if r == nil {
			r = &ring{method: cores}
			d.cores[c.Socket] = r
			d.sockets.add(c.Socket)
		}
		r.add(c.Core)
	}
	d.refill()
	return d
}

func (r *ring) add(n int) {
	for _, m := range r.members {
		if m == n {
			return
		}
	}
	r.members = append(r.members, n)
}

func (d *distributor) refill() {
	d.free = map[int]map[int][]processors.CPU{}
	for _, c := range d.cpus {
		if d.free[c.Socket] == nil {
			d.free[c.Socket] = map[int][]processors.CPU{}
		}
		d.free[c.Socket][c.Core] = append(d.free[c.Socket][c.Core], c)
	}
}

// next returns the first member, starting at the cursor, for which hasFree is true.
func (r *ring) next(hasFree func(int) bool) (int, bool) {
	for i := range r.members {
		at := (r.cursor + i) % len(r.members)
		if hasFree(r.members[at]) {
			r.cursor = at
			return r.members[at], true
		}
	}
	return 0, false
}

// advance moves the cursor after a CPU (fcyclic) or a task (cyclic) has been assigned.
func (r *ring) advance(after method) {
	switch {
	case r.method == block:
		r.cursor = 0
	case r.method == after:
		r.cursor = (r.cursor + 1) % len(r.members)
	}
}

// take returns the CPUs for the next task.
func (d *distributor) take(count int) []processors.CPU {
	var out []processors.CPU
	visited := map[int]bool{}
	for range min(count, len(d.cpus)) {
		socketHas := func(s int) bool { return len(d.free[s]) > 0 }
		s, ok := d.sockets.next(socketHas)
		if !ok {
			d.refill()
			s, _ = d.sockets.next(socketHas)
		}
		cores := d.cores[s]
		core, _ := cores.next(func(c int) bool { return len(d.free[s][c]) > 0 })
		list := d.free[s][core]
		out = append(out, list[0])
		d.free[s][core] = list[1:]
		if len(list) == 1 {
			delete(d.free[s], core)
		}
		visited[s] = true
		cores.advance(fcyclic)
		d.sockets.advance(fcyclic)
	}
	for s := range visited {
		d.cores[s].advance(cyclic)
	}
	d.sockets.advance(cyclic)
	return out
}
