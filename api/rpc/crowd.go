package rpc

import (
	"net"
	"slices"
	"sync"
)

// crowd is a set of connections by where they come from, of each source the oldest first.
type crowd struct {
	mu   sync.Mutex
	from map[string][]net.Conn
}

// add counts a connection, unless its source has the most that it may. remove may be called more than
// once.
func (c *crowd) add(source string, conn net.Conn, most int) (remove func(), ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.from[source]) >= most {
		return func() {}, false
	}
	if c.from == nil {
		c.from = map[string][]net.Conn{}
	}
	c.from[source] = append(c.from[source], conn)
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.forget(source, conn)
	}, true
}

func (c *crowd) forget(source string, conn net.Conn) {
	if i := slices.Index(c.from[source], conn); i >= 0 {
		c.from[source] = slices.Delete(c.from[source], i, i+1)
	}
	if len(c.from[source]) == 0 {
		delete(c.from, source)
	}
}

// evict closes the oldest connection of the source that has the most, if that is more than fair.
func (c *crowd) evict(fair int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	busiest, most := "", fair
	for source, list := range c.from {
		if len(list) > most {
			busiest = source
			most = len(list)
		}
	}
	if most > fair {
		c.from[busiest][0].Close()
		c.forget(busiest, c.from[busiest][0])
	}
}
