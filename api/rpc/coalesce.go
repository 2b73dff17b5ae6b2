package rpc

import (
	"context"
	"net"
	"sync"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/mem"
)

// crypto/tls writes each record of at most 16 KiB with a system call of its own, which also wakes the receiver. That costs
// more than the encryption, so the records of one write are collected and sent together.

const (
	maxRecordBytes = 16 << 10
	// bulkWriteBytes is gRPC's write buffer on connections to nodes. With the overhead of its records, it fits into 64 KiB.
	// An agent may be writing to thousands of nodes at once.
	bulkWriteBytes = 62 << 10
	// recordOverheadRatio is less than the ratio of a full record's payload to its overhead.
	recordOverheadRatio = 32
)

// coalescingCredentials are TLS credentials whose connections send each write with one system call.
type coalescingCredentials struct {
	credentials.TransportCredentials
}

// ClientHandshake implements credentials.TransportCredentials.
func (c coalescingCredentials) ClientHandshake(ctx context.Context, host string, raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	records := &recordCollector{Conn: raw}
	conn, info, err := c.TransportCredentials.ClientHandshake(ctx, host, records)
	if err != nil {
		return nil, nil, err
	}
	return &coalescingConn{Conn: conn, records: records}, info, nil
}

// Clone implements credentials.TransportCredentials.
func (c coalescingCredentials) Clone() credentials.TransportCredentials {
	return coalescingCredentials{c.TransportCredentials.Clone()}
}

// coalescingConn is a TLS connection on top of records.
type coalescingConn struct {
	net.Conn
	records *recordCollector
	mu      sync.Mutex // serializes writes
}

// Write implements net.Conn.
func (c *coalescingConn) Write(b []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(b) <= maxRecordBytes {
		return c.Conn.Write(b)
	}
	pool := mem.DefaultBufferPool()
	buf := pool.Get(len(b) + len(b)/recordOverheadRatio)
	defer pool.Put(buf)
	c.records.begin((*buf)[:0])
	n, err := c.Conn.Write(b)
	if err := c.records.flush(); err != nil {
		c.records.Close() // TLS does not know that records are lost, and would send more
		return 0, err
	}
	return n, err
}

// Close implements net.Conn. Like that of TLS, it interrupts a write instead of queuing an alert behind it.
func (c *coalescingConn) Close() error {
	if !c.mu.TryLock() {
		return c.records.Close()
	}
	defer c.mu.Unlock()
	return c.Conn.Close()
}

// recordCollector is the connection below TLS, which also writes alerts and key updates while it reads or closes.
type recordCollector struct {
	net.Conn
	mu      sync.Mutex // keeps the records in order
	pending []byte     // nil unless they are being collected
}

func (r *recordCollector) begin(buf []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.pending = buf
}

// Write implements net.Conn.
func (r *recordCollector) Write(b []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.pending == nil {
		return r.Conn.Write(b)
	}
	r.pending = append(r.pending, b...)
	return len(b), nil
}

// flush sends the records since begin, and ends the collection.
func (r *recordCollector) flush() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, err := r.Conn.Write(r.pending)
	r.pending = nil
	return err
}
