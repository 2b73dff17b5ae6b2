package pmi

import "fmt"

// Size limits of the key-value store, in bytes.
const (
	maxProcessBytes = 1 << 20   // per process, over its lifetime
	maxFenceBytes   = 8 << 20   // per node between two barriers; must fit in one message
	maxStoreBytes   = 256 << 20 // for the whole program
	pairOverhead    = 128       // overhead charged per pair
)

// Pair is an entry of the key-value store.
type Pair struct {
	Key   string `wire:"1"`
	Value string `wire:"2"`
}

func (p Pair) size() int { return len(p.Key) + len(p.Value) + pairOverhead }

// errFull is returned when a program exceeds maxStoreBytes.
var errFull = fmt.Errorf("the program has stored more than %d MiB in the PMI key-value store", maxStoreBytes>>20)

// storeLocked adds pairs to the key-value store. The caller must hold s.mu.
func (s *Server) storeLocked(pairs []Pair) error {
	if s.kvs == nil {
		s.kvs = map[string]string{}
	}
	for _, p := range pairs {
		growth := p.size()
		if before, ok := s.kvs[p.Key]; ok {
			growth = len(p.Value) - len(before)
		}
		if s.kvsBytes+growth > maxStoreBytes {
			return errFull
		}
		s.kvsBytes += growth
		s.kvs[p.Key] = p.Value
	}
	return nil
}
