package flood

import (
	"bytes"
	"crypto/tls"
	"io"
	"net"
	"slices"
	"strings"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

// anonymousAttacks need only a network connection.
var anonymousAttacks = []attack{
	{"abandoned probes", func(r *round) {
		frames := requestFrames(r.upTo(240), "/livez", 64*kib)
		r.repeat(r.upTo(300), 50, func(int) {
			if conn := r.dialHTTP2(frames); conn != nil {
				conn.Close()
			}
		})
	}},
	{"unread pages", func(r *round) {
		frames := requestFrames(r.upTo(240), "/openapi/v3", 0, hpack.HeaderField{Name: "accept-encoding", Value: "gzip"})
		r.repeat(r.upTo(300), 20, func(int) { r.dialHTTP2(frames) })
	}},
	{"unread errors for malformed requests", func(r *round) {
		frames := requestFrames(r.upTo(240), "/", 0, hpack.HeaderField{Name: "connection", Value: "close"})
		r.repeat(r.upTo(600), 20, func(int) { r.dialHTTP2(frames) })
	}},
	{"forged tokens", func(r *round) {
		forged := hpack.HeaderField{Name: "authorization", Value: "Bearer " + r.token[:len(r.token)-8] + "AAAAAAAA"}
		frames := requestFrames(r.upTo(240), "/api/v1/jobs", 64*kib, forged)
		r.repeat(r.upTo(100), 20, func(int) { r.dialHTTP2(frames) })
	}},
	{"handshakes with long protocol lists", func(r *round) {
		config := &tls.Config{InsecureSkipVerify: true, NextProtos: slices.Repeat([]string{strings.Repeat("\x01", r.upTo(255))}, r.upTo(240))}
		r.handshake(config)
	}},
	{"handshakes with the longest list that is read", func(r *round) {
		r.handshake(&tls.Config{InsecureSkipVerify: true, NextProtos: slices.Repeat([]string{"\x01"}, r.upTo(3000))})
	}},
	{"handshakes that stall", func(r *round) {
		// Four full records of a ClientHello that claims one byte more.
		hello := append([]byte{1, 0, 0xff, 0xfd}, make([]byte, 64*kib-4)...)
		var records []byte
		for part := range slices.Chunk(hello, 16*kib) {
			records = append(append(records, 0x16, 3, 1, 0x40, 0), part...)
		}
		records = records[:r.upTo(len(records))]
		r.repeat(r.upTo(3000), 20, func(i int) {
			if conn := r.dial(r.ports[i%len(r.ports)]); conn != nil {
				conn.Write(records)
			}
		})
	}},
	{"idle connections", func(r *round) {
		addresses := []string{r.nodeMetrics, r.address}
		r.repeat(r.upTo(1200), 20, func(i int) {
			if conn := r.dial(addresses[i%len(addresses)]); conn != nil {
				io.WriteString(conn, "GET /none HTTP/1.1\r\nHost: a\r\n\r\n")
			}
		})
	}},
}

// dial returns a connection that stays open until the end of the round, or nil.
func (r *round) dial(address string) net.Conn {
	conn, err := new(net.Dialer).DialContext(r.sending, "tcp", address)
	if err != nil {
		return nil
	}
	r.keep(conn)
	return conn
}

// handshake starts many TLS handshakes on every port.
func (r *round) handshake(config *tls.Config) {
	r.repeat(r.upTo(400), 20, func(i int) {
		if conn := r.dial(r.ports[i%len(r.ports)]); conn != nil {
			tls.Client(conn, config).HandshakeContext(r.sending) // the daemons refuse it
			conn.Close()
		}
	})
}

// requestFrames returns the start of an HTTP/2 connection with count requests, followed by a PING. window is
// how many bytes of each response the server may send.
func requestFrames(count int, path string, window uint32, extra ...hpack.HeaderField) []byte {
	frames := bytes.NewBufferString(http2.ClientPreface)
	framer := http2.NewFramer(frames, nil)
	framer.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: window})
	var block bytes.Buffer
	encoder := hpack.NewEncoder(&block)
	fields := []hpack.HeaderField{{Name: ":method", Value: "GET"}, {Name: ":scheme", Value: "https"}, {Name: ":authority", Value: "a"}, {Name: ":path", Value: path}}
	for i := range uint32(count) {
		block.Reset()
		for _, field := range slices.Concat(fields, extra) {
			encoder.WriteField(field)
		}
		framer.WriteHeaders(http2.HeadersFrameParam{StreamID: 2*i + 1, BlockFragment: block.Bytes(), EndStream: true, EndHeaders: true})
	}
	framer.WritePing(false, [8]byte{})
	return frames.Bytes()
}

// dialHTTP2 sends frames to the controller and waits for the answer to their PING. It returns nil if the
// controller closes the connection first.
func (r *round) dialHTTP2(frames []byte) net.Conn {
	raw := r.dial(r.address)
	if raw == nil {
		return nil
	}
	conn := tls.Client(raw, &tls.Config{InsecureSkipVerify: true, NextProtos: []string{"h2"}})
	conn.Write(frames) // an error also ends the reads
	framer := http2.NewFramer(nil, conn)
	for {
		frame, err := framer.ReadFrame()
		if err != nil {
			return nil
		}
		if frame.Header().Type == http2.FramePing {
			return conn
		}
	}
}
