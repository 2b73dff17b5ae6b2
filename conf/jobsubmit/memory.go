package jobsubmit

import (
	"runtime/metrics"

	"go.starlark.net/starlark"
)

// A few steps can double what a program holds again and again, so steps alone do not bound it,
// and the controllers would be out of memory one after the other. So there is a look each few
// steps whether much was allocated, by whomever, and only then at what the program holds.
const (
	lookEvery = 10       // steps: one round of a loop
	lookAfter = 1 << 20  // bytes that this process has allocated since
	mostHeld  = 32 << 20 // bytes
	mostInt   = 64 << 10 // bytes of one number: to multiply larger ones takes too long
)

// meter watches what one run holds.
type meter struct {
	sample    [1]metrics.Sample
	allocated uint64 // at the last look at its values
}

func newMeter() *meter {
	m := &meter{}
	m.sample[0].Name = "/gc/heap/allocs:bytes"
	m.allocated = m.read()
	return m
}

func (m *meter) read() uint64 {
	metrics.Read(m.sample[:])
	return m.sample[0].Value.Uint64()
}

// full tells whether a run holds too much.
func (m *meter) full(t *starlark.Thread) bool {
	now := m.read()
	if now-m.allocated < lookAfter {
		return false
	}
	m.allocated = now
	s := size{seen: map[starlark.Value]bool{}}
	for depth := range t.CallStackDepth() {
		frame := t.DebugFrame(depth)
		for i := range frame.NumLocals() {
			_, v := frame.Local(i)
			s.add(v)
		}
	}
	return s.bytes > mostHeld
}

// size adds up values, those that several hold once.
type size struct {
	bytes int
	seen  map[starlark.Value]bool // lists, dictionaries and sets
}

func (s *size) add(v starlark.Value) {
	const each = 16 // of a value in another
	s.bytes += each
	if s.bytes > mostHeld {
		return
	}
	switch v := v.(type) {
	case starlark.String:
		s.bytes += len(v)
	case starlark.Bytes:
		s.bytes += len(v)
	case starlark.Int:
		if n := v.BigInt().BitLen() / 8; n > mostInt {
			s.bytes += mostHeld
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
				of, _, _ := d.Get(e)
				s.add(of)
			}
		}
	}
}
