package httpserver

import (
	"bufio"
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"
)

func startServer(t *testing.T, handler http.Handler) (address string) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var server sync.WaitGroup
	server.Go(func() { Serve(ctx, listener, handler, slog.New(slog.DiscardHandler)) })
	t.Cleanup(func() {
		cancel()
		server.Wait()
	})
	return listener.Addr().String()
}

func get(conn net.Conn, path string) error {
	conn.SetDeadline(time.Now().Add(idleTimeout / 2))
	io.WriteString(conn, "GET "+path+" HTTP/1.1\r\nHost: a\r\n\r\n")
	_, err := http.ReadResponse(bufio.NewReader(conn), nil)
	return err
}

func TestServe_IdleConnectionsMakeRoom(t *testing.T) {
	address := startServer(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/login" {
			SetUser(r, "alice")
		}
	}))
	open := func(path string) net.Conn {
		conn, err := net.Dial("tcp", address)
		if err == nil {
			t.Cleanup(func() { conn.Close() })
			err = get(conn, path)
		}
		if err != nil {
			t.Fatal(err)
		}
		return conn
	}
	authenticated := open("/login")
	oldest := open("/")
	for range scraperBudget / connectionCost {
		open("/")
	}
	if get(oldest, "/") == nil {
		t.Error("the oldest connection is still open")
	}
	if err := get(authenticated, "/"); err != nil {
		t.Errorf("a user's connection from the same address: %v", err)
	}
}

// A request that stayed charged would close a long-lived connection sooner or later.
func TestServe_ReleasesFinishedHTTP2Requests(t *testing.T) {
	var mu sync.Mutex
	connections := map[string]bool{}
	address := startServer(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		connections[r.RemoteAddr] = true
	}))
	transport := &http.Transport{Protocols: new(http.Protocols)}
	transport.Protocols.SetUnencryptedHTTP2(true)
	defer transport.CloseIdleConnections()
	for range 2 * scraperBudget / requestCost {
		response, err := (&http.Client{Transport: transport}).Get("http://" + address)
		if err != nil {
			t.Fatal(err)
		}
		io.Copy(io.Discard, response.Body)
		response.Body.Close()
	}
	mu.Lock()
	defer mu.Unlock()
	if len(connections) != 1 {
		t.Errorf("the requests took %d connections, want 1", len(connections))
	}
}

func TestFrameScanner(t *testing.T) {
	const (
		settings = "\x00\x00\x00\x04\x00\x00\x00\x00\x00"
		headers  = "\x00\x00\x02\x01\x05\x00\x00\x00\x01" + "ab"
		data     = "\x00\x00\x0b\x00\x00\x00\x00\x00\x01" + headers
	)
	for input, want := range map[string][2]int{
		clientPreface + settings + headers + data + headers: {4, 2},
		"POST / HTTP/1.1\r\n\r\n" + clientPreface + headers: {0, 0},
	} {
		for size := 1; size <= len(input); size++ {
			var scanner frameScanner
			var got [2]int
			for part := range slices.Chunk([]byte(input), size) {
				frames, requests := scanner.scan(part)
				got[0] += frames
				got[1] += requests
			}
			if got != want {
				t.Fatalf("%q in parts of %d bytes: got %v frames and requests, want %v", input, size, got, want)
			}
		}
	}
}
