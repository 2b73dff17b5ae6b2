package state

import "muster/health"

// Breakers returns the state of the health policy's circuit breakers.
func (s *Snapshot) Breakers() *health.Breakers { return &s.breakers }

// setBreaker stores a breaker and updates the state hash. An empty list of breakers is neither hashed nor written
// to snapshot files.
func (t *tables) setBreaker(b health.Breaker) {
	all := &t.work.breakers
	if len(all.List) > 0 {
		t.work.hash.sub(t.hasher.hashRecord(tableBreaker, 0, all))
	}
	all.Set(b)
	if len(all.List) > 0 {
		t.work.hash.add(t.hasher.hashRecord(tableBreaker, 0, all))
	}
}
