package views

import (
	"sync"
	"time"

	"muster/job"
)

// searchCache shares the results of expensive reads for a short time. It is safe for concurrent use.
type searchCache[Key comparable, Value any] struct {
	maxCost int

	mu      sync.Mutex
	entries map[Key]searchCacheEntry[Value]
	cost    int // of all entries
}

type searchCacheEntry[Value any] struct {
	value   Value
	cost    int
	expires job.Time
}

func newSearchCache[Key comparable, Value any](maxCost int) *searchCache[Key, Value] {
	return &searchCache[Key, Value]{maxCost: maxCost, entries: map[Key]searchCacheEntry[Value]{}}
}

// lookup returns the cached value of key.
func (c *searchCache[Key, Value]) lookup(key Key, now job.Time) (Value, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	entry, ok := c.entries[key]
	return entry.value, ok && now < entry.expires
}

// take removes the entry of key and returns it.
func (c *searchCache[Key, Value]) take(key Key, now job.Time) (searchCacheEntry[Value], bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	entry, ok := c.entries[key]
	c.evict(key)
	return entry, ok && now < entry.expires
}

// get returns the cached value of key, or else computes and caches it. A lifetime of 0 bypasses the cache.
func (c *searchCache[Key, Value]) get(key Key, now job.Time, lifetime time.Duration, compute func() (value Value, cost int, err error)) (Value, error) {
	if value, ok := c.lookup(key, now); ok && lifetime > 0 {
		return value, nil
	}
	value, cost, err := compute()
	if err != nil {
		var none Value
		return none, err
	}
	if lifetime > 0 {
		c.put(key, now, searchCacheEntry[Value]{value: value, cost: cost, expires: now.Add(lifetime)})
	}
	return value, nil
}

// put stores an entry. It evicts the expired entries, and then arbitrary entries until the new entry fits.
func (c *searchCache[Key, Value]) put(key Key, now job.Time, entry searchCacheEntry[Value]) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for other, old := range c.entries {
		if other == key || old.expires <= now {
			c.evict(other)
		}
	}
	for other := range c.entries {
		if c.cost+entry.cost <= c.maxCost {
			break
		}
		c.evict(other)
	}
	c.entries[key] = entry
	c.cost += entry.cost
}

func (c *searchCache[Key, Value]) evict(key Key) {
	c.cost -= c.entries[key].cost
	delete(c.entries, key)
}
