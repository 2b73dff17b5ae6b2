package requestfuzz

import (
	"fmt"
	"os"
	"runtime"
	"runtime/metrics"
	"sync"
	"syscall"
	"time"
)

// cost is an amount of CPU time and allocated memory. Unlike wall time, neither depends much on
// the load of the host.
type cost struct {
	cpu       time.Duration
	allocated int64
}

func (c cost) String() string {
	return fmt.Sprintf("%v of CPU time, %d MiB allocated", c.cpu.Round(time.Millisecond), c.allocated/mib)
}

// processCost returns the cost of the process so far.
func processCost() cost {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		panic(err)
	}
	sample := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}}
	metrics.Read(sample)
	return cost{time.Duration(usage.Utime.Nano() + usage.Stime.Nano()), int64(sample[0].Value.Uint64())}
}

// unmetered is the name of the fuzzer's own work, which has no bound.
const unmetered = ""

// workUnit is a piece of the controller's work that maxCPU and maxAllocated apply to.
type workUnit struct {
	name  string
	spent cost
}

// meter charges the cost of the process to the innermost work unit. That is accurate because a
// sequence runs only one goroutine at a time.
type meter struct {
	mu    sync.Mutex // the watchdog reads the fields concurrently
	units []workUnit
	last  cost
}

// measure runs f as a work unit and reports a finding if it exceeds a bound.
func (m *meter) measure(name string, f func()) {
	m.mu.Lock()
	m.chargeLocked()
	m.units = append(m.units, workUnit{name: name})
	m.mu.Unlock()

	f()

	m.mu.Lock()
	unit := m.chargeLocked()
	m.units = m.units[:len(m.units)-1]
	m.mu.Unlock()
	if unit.exceeds(1) {
		report("excessive cost of "+name, "%v", unit.spent)
	}
}

// chargeLocked adds the cost since the previous call to the innermost unit and returns that unit.
func (m *meter) chargeLocked() workUnit {
	previous := m.last
	m.last = processCost()
	if len(m.units) == 0 {
		return workUnit{}
	}
	unit := &m.units[len(m.units)-1]
	unit.spent.cpu += m.last.cpu - previous.cpu
	unit.spent.allocated += m.last.allocated - previous.allocated
	return *unit
}

// exceeds reports whether u has cost more than factor times a bound.
func (u workUnit) exceeds(factor int64) bool {
	return u.name != unmetered && (u.spent.cpu > time.Duration(factor)*maxCPU || u.spent.allocated > factor*maxAllocated)
}

// watch ends the process, with a finding and a stack trace, if a unit is far beyond its bounds. It
// returns when done is closed.
func (m *meter) watch(done <-chan struct{}) {
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for {
		select {
		case <-done:
			return
		case <-tick.C:
		}
		m.mu.Lock()
		unit := m.chargeLocked()
		if unit.exceeds(abortFactor) {
			stacks := make([]byte, mib)
			os.Stderr.Write(stacks[:runtime.Stack(stacks, true)])
			report("excessive cost of "+unit.name, "aborted after %v", unit.spent)
			os.Exit(exitAborted)
		}
		m.mu.Unlock()
	}
}
