package rpc

import (
	"bytes"
	"errors"
	"net"
	"slices"
	"testing"
	"testing/synctest"
)

// recordingConn keeps what is written to it.
type recordingConn struct {
	net.Conn
	writes   [][]byte
	err      error
	isClosed bool
}

func (c *recordingConn) Write(b []byte) (int, error) {
	c.writes = append(c.writes, bytes.Clone(b))
	return len(b), c.err
}

func (c *recordingConn) Close() error {
	c.isClosed = true
	return nil
}

// splittingConn writes records as TLS does.
type splittingConn struct{ net.Conn }

func (c splittingConn) Write(b []byte) (int, error) {
	for record := range slices.Chunk(b, maxRecordBytes) {
		if _, err := c.Conn.Write(record); err != nil {
			return 0, err
		}
	}
	return len(b), nil
}

func TestCoalescingConn_SendsEachWriteWhole(t *testing.T) {
	raw := new(recordingConn)
	records := &recordCollector{Conn: raw}
	conn := &coalescingConn{Conn: splittingConn{records}, records: records}
	long := bytes.Repeat([]byte("abc"), bulkWriteBytes/3)
	want := [][]byte{long, []byte("short"), long[:maxRecordBytes+1]}
	for _, b := range want {
		if n, err := conn.Write(b); n != len(b) || err != nil {
			t.Fatalf("wrote %d of %d bytes: %v", n, len(b), err)
		}
	}
	if !slices.EqualFunc(raw.writes, want, bytes.Equal) {
		t.Errorf("the %d writes to the socket differ from the %d to the connection", len(raw.writes), len(want))
	}
	raw.err = errors.New("broken")
	if _, err := conn.Write(long); err != raw.err || !raw.isClosed {
		t.Errorf("after a failed write, the error is %v and closed is %t", err, raw.isClosed)
	}
}

// alertingConn writes an alert when it is closed, as TLS does.
type alertingConn struct{ net.Conn }

func (c alertingConn) Close() error {
	c.Write([]byte("alert"))
	return c.Conn.Close()
}

func TestCoalescingConn_CloseInterruptsBlockedWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		raw, _ := net.Pipe()
		records := &recordCollector{Conn: raw}
		conn := &coalescingConn{Conn: alertingConn{records}, records: records}
		result := make(chan error)
		go func() {
			_, err := conn.Write(make([]byte, bulkWriteBytes))
			result <- err
		}()
		synctest.Wait()
		conn.Close()
		if <-result == nil {
			t.Error("a write that nobody has read succeeded")
		}
	})
}
