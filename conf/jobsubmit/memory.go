package jobsubmit

import (
	"runtime/metrics"

	"go.starlark.net/starlark"
)

// A script can double its memory in a few steps, so a step limit alone would let it exhaust the
// memory of one controller after another. Every few steps the run therefore checks how much the
// whole process has allocated, which is cheap, and measures the script's own values only if that
// is significant.
const (
	checkInterval    = 10       // steps, about one loop iteration
	measureThreshold = 1 << 20  // bytes allocated by the process since the last measurement
	maxMemory        = 32 << 20 // bytes
	maxIntBytes      = 64 << 10 // bytes in one integer; multiplying larger ones takes too long
)

// memoryMeter tracks the memory held by one run.
type memoryMeter struct {
	sample    [1]metrics.Sample
	allocated uint64 // process allocation total at the last measurement
}

func newMemoryMeter() *memoryMeter {
	m := &memoryMeter{}
	m.sample[0].Name = "/gc/heap/allocs:bytes"
	m.allocated = m.read()
	return m
}

func (m *memoryMeter) read() uint64 {
	metrics.Read(m.sample[:])
	return m.sample[0].Value.Uint64()
}

// exceeded reports whether the run's local variables hold more than maxMemory.
func (m *memoryMeter) exceeded(t *starlark.Thread) bool {
	now := m.read()
	if now-m.allocated < measureThreshold {
		return false
	}
	m.allocated = now
	s := sizer{seen: map[starlark.Value]bool{}}
	for depth := range t.CallStackDepth() {
		frame := t.DebugFrame(depth)
		for i := range frame.NumLocals() {
			_, v := frame.Local(i)
			s.add(v)
		}
	}
	return s.bytes > maxMemory
}

// sizer sums the sizes of Starlark values, counting shared containers once.
type sizer struct {
	bytes int
	seen  map[starlark.Value]bool // lists, dicts and sets already counted
}

func (s *sizer) add(v starlark.Value) {
	const refSize = 16 // bytes per reference to a value
	s.bytes += refSize
	if s.bytes > maxMemory {
		return
	}
	switch v := v.(type) {
	case starlark.String:
		s.bytes += len(v)
	case starlark.Bytes:
		s.bytes += len(v)
	case starlark.Int:
		if n := v.BigInt().BitLen() / 8; n > maxIntBytes {
			s.bytes += maxMemory
		}
	case starlark.Tuple:
		for _, e := range v {
			s.add(e)
		}
	case *starlark.List, *starlark.Dict, *starlark.Set:
		if s.seen[v] {
			return
		}
		s.seen[v] = true
		for e := range starlark.Elements(v.(starlark.Iterable)) {
			s.add(e)
			if d, ok := v.(*starlark.Dict); ok {
				value, _, _ := d.Get(e)
				s.add(value)
			}
		}
	}
}
