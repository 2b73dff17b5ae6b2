package schedules

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"muster/test/framework/simnet"
)

// stopKind says how a daemon has stopped. The zero value means that it runs.
type stopKind int

const (
	killed stopKind = iota + 1
	poweredOff
)

// world is the sum of the faults at one time.
type world struct {
	network     simnet.Conditions
	stopped     map[string]stopKind
	hungDisks   map[string]bool
	diskLatency time.Duration // of each write, on all controllers
	// blind holds the hosts whose daemon has started while all name servers were down.
	blind map[string]bool
}

func newWorld() *world {
	return &world{
		network: simnet.Conditions{Blocked: map[simnet.Route]bool{}, Narrow: map[string]bool{}},
		stopped: map[string]stopKind{}, hungDisks: map[string]bool{}, blind: map[string]bool{},
	}
}

// block drops the packets from some hosts to others.
func (w *world) block(from, to []string) {
	for _, a := range from {
		for _, b := range to {
			w.network.Blocked[simnet.Route{From: a, To: b}] = true
		}
	}
}

// sever is like block in both directions.
func (w *world) sever(some, others []string) {
	w.block(some, others)
	w.block(others, some)
}

func (w *world) stop(how stopKind, hosts ...string) {
	for _, host := range hosts {
		w.stopped[host] = max(w.stopped[host], how)
	}
}

// target holds the hosts at which a fault is aimed.
type target struct {
	controller, otherController, node, login string
}

// faultKind is a way in which a cluster is disturbed.
type faultKind struct {
	name string
	// apply adds the fault to a world.
	apply func(*world, target)
	// linger, if set, is what remains for lingerTime after the fault has ended.
	linger func(*world, target)
	// begin, if set, is called when the fault begins.
	begin func(*simnet.Network)
}

// lingerTime is how much longer than the controllers the nodes take to boot.
const lingerTime = 20 * time.Second

func one(host string) []string { return []string{host} }

var faultKinds = []*faultKind{
	{name: "controller isolated", apply: func(w *world, at target) { w.sever(one(at.controller), allHosts) }},
	{name: "controller cut from controllers", apply: func(w *world, at target) { w.sever(one(at.controller), controllers) }},
	{name: "controller deaf", apply: func(w *world, at target) { w.block(controllers, one(at.controller)) }},
	{name: "controller mute", apply: func(w *world, at target) { w.block(one(at.controller), controllers) }},
	{name: "controller cut from hosts", apply: func(w *world, at target) { w.sever(one(at.controller), slices.Concat(nodes, logins)) }},
	{name: "two controllers cut", apply: func(w *world, at target) { w.sever(one(at.controller), one(at.otherController)) }},
	{name: "all controllers cut", apply: func(w *world, _ target) { w.sever(controllers, controllers) }},
	{name: "controller loses large packets", apply: func(w *world, at target) { w.network.Narrow[at.controller] = true }},
	{name: "disk hangs", apply: func(w *world, at target) { w.hungDisks[at.controller] = true }},
	{name: "controller killed", apply: func(w *world, at target) { w.stop(killed, at.controller) }},
	{name: "controller off", apply: func(w *world, at target) { w.stop(poweredOff, at.controller) }},
	{name: "all controllers off", apply: func(w *world, _ target) { w.stop(poweredOff, controllers...) }},
	{name: "node isolated", apply: func(w *world, at target) { w.sever(one(at.node), allHosts) }},
	{name: "node loses large packets", apply: func(w *world, at target) { w.network.Narrow[at.node] = true }},
	{name: "all nodes isolated", apply: func(w *world, _ target) { w.sever(nodes, allHosts) }},
	{name: "node off", apply: func(w *world, at target) { w.stop(poweredOff, at.node) }},
	{name: "login host isolated", apply: func(w *world, at target) { w.sever(one(at.login), allHosts) }},
	{name: "agent killed", apply: func(w *world, at target) { w.stop(killed, at.login) }},
	{name: "power cut",
		apply:  func(w *world, _ target) { w.stop(poweredOff, slices.Concat(controllers, nodes)...) },
		linger: func(w *world, _ target) { w.stop(poweredOff, nodes...) }},
	{name: "connections forgotten", apply: func(*world, target) {}, begin: (*simnet.Network).ForgetConnections},
	{name: "delay", apply: func(w *world, _ target) { w.network.Delay = 20 * time.Millisecond }},
	{name: "first name server down", apply: func(w *world, _ target) { w.network.LookupTime = max(w.network.LookupTime, 5*time.Second) }},
	{name: "all name servers down", apply: func(w *world, _ target) {
		w.network.LookupTime = 20 * time.Second
		w.network.LookupFails = true
	}},
}

func kindNamed(name string) *faultKind {
	return faultKinds[slices.IndexFunc(faultKinds, func(k *faultKind) bool { return k.name == name })]
}

// fault is one entry of a schedule.
type fault struct {
	kind          *faultKind
	start, length time.Duration
	// offset selects the controller, counted from the leader at the fault's start. pick selects the other hosts.
	offset, pick int
}

func (f *fault) String() string {
	return fmt.Sprintf("%s at %v for %v", f.kind.name, f.start.Round(time.Millisecond), f.length.Round(time.Millisecond))
}

// aim returns the fault's hosts, given the leader, which may be "".
func (f *fault) aim(leader string) target {
	at := max(slices.Index(controllers, leader), 0) + f.offset
	return target{
		controller: controllers[at%len(controllers)], otherController: controllers[(at+1+f.pick%2)%len(controllers)],
		node: nodes[f.pick%len(nodes)], login: logins[f.pick%len(logins)],
	}
}

// randomFaults returns one to four faults, in the order of their starts. Each starts soon after the previous one, so most overlap.
func randomFaults(rng *rand.Rand) []*fault {
	var faults []*fault
	start := between(rng, 5*time.Second, 15*time.Second)
	for range 1 + rng.IntN(4) {
		faults = append(faults, &fault{
			kind: faultKinds[rng.IntN(len(faultKinds))], start: start, length: randomLength(rng),
			offset: max(rng.IntN(5)-2, 0), pick: rng.IntN(6),
		})
		start += between(rng, 100*time.Millisecond, 40*time.Second)
	}
	slices.SortFunc(faults, func(a, b *fault) int { return cmp.Compare(a.start, b.start) })
	return faults
}

// randomLength returns a second to ten minutes. Long faults are rare, because a schedule's cost grows with its length.
func randomLength(rng *rand.Rand) time.Duration {
	switch percent := rng.IntN(100); {
	case percent < 30:
		return between(rng, time.Second, 20*time.Second)
	case percent < 90:
		return between(rng, 20*time.Second, 100*time.Second)
	default:
		return between(rng, 100*time.Second, 10*time.Minute)
	}
}

// between returns a duration whose logarithm is uniformly distributed.
func between(rng *rand.Rand, low, high time.Duration) time.Duration {
	return time.Duration(float64(low) * math.Pow(float64(high)/float64(low), rng.Float64()))
}
