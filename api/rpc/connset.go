package rpc

import (
	"net"
	"slices"
	"sync"
)

// connSet groups connections by source, oldest first. It is safe for concurrent use.
type connSet struct {
	mu       sync.Mutex
	bySource map[string][]net.Conn
}

// add records conn unless source already has limit connections. remove is idempotent.
func (c *connSet) add(source string, conn net.Conn, limit int) (remove func(), ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.bySource[source]) >= limit {
		return func() {}, false
	}
	if c.bySource == nil {
		c.bySource = map[string][]net.Conn{}
	}
	c.bySource[source] = append(c.bySource[source], conn)
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.removeLocked(source, conn)
	}, true
}

func (c *connSet) removeLocked(source string, conn net.Conn) {
	if i := slices.Index(c.bySource[source], conn); i >= 0 {
		c.bySource[source] = slices.Delete(c.bySource[source], i, i+1)
	}
	if len(c.bySource[source]) == 0 {
		delete(c.bySource, source)
	}
}

// evict closes the oldest connection of the source with the most connections, provided that it has
// more than fairShare.
func (c *connSet) evict(fairShare int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	busiest, largest := "", fairShare
	for source, list := range c.bySource {
		if len(list) > largest {
			busiest = source
			largest = len(list)
		}
	}
	if largest > fairShare {
		c.bySource[busiest][0].Close()
		c.removeLocked(busiest, c.bySource[busiest][0])
	}
}
