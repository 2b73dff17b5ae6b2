// Package shepherdlink keeps noded connected to the node's shepherd, and starts one if none is running.
package shepherdlink

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"muster/internal/retry"
	"muster/internal/version"
	"muster/noded/loop"
	"muster/noded/shepherd"
)

// Config configures a Link.
type Config struct {
	Program  string // path of muster-shepherd
	DataDir  string
	HostName string // host name seen by jobs; "" keeps it
	Loop     *loop.Loop
	Log      *slog.Logger

	// The remaining functions are called on the event loop.

	OnDeath     func()                  // the shepherd that was connected has died
	OnConnect   func(*shepherd.Welcome) // a connection has been made
	OnReconnect func(*shepherd.Welcome) // follows OnConnect if the connection replaces a broken one
	OnError     func(error)             // a reconnect has failed, and will be retried
	OnEvent     func(*shepherd.Event)
}

// Link is the current connection to the shepherd. It is owned by the event loop.
type Link struct {
	*shepherd.Client // replaced by each reconnect; nil until Connect has succeeded

	cfg      Config
	instance string
	pid      int
	newest   version.Cluster
	// isOfOtherRelease is never set for a shepherd that this process has started. Another one would be the same.
	isOfOtherRelease bool
}

// New returns a link that is not connected yet.
func New(cfg Config) *Link { return &Link{cfg: cfg} }

// Current returns the current connection.
func (l *Link) Current() *shepherd.Client { return l.Client }

// Instance identifies the connected shepherd process.
func (l *Link) Instance() string { return l.instance }

// Connect connects to the shepherd, starting one if none is running.
func (l *Link) Connect() (*shepherd.Welcome, error) {
	c, w, err := shepherd.Connect(l.cfg.DataDir)
	if errors.Is(err, unix.ECONNRESET) { // a dying shepherd can close its listener after its connections
		c, w, err = shepherd.Connect(l.cfg.DataDir)
	}
	if err == nil && l.Client == nil {
		l.isOfOtherRelease = w.Release != version.Number || w.NewestVersion != version.Newest
	}
	if errors.Is(err, os.ErrNotExist) || errors.Is(err, unix.ECONNREFUSED) {
		if l.Client != nil {
			l.cfg.OnDeath()
		}
		if err := l.start(); err != nil {
			return nil, err
		}
		c, w, err = shepherd.Connect(l.cfg.DataDir)
	}
	if err != nil {
		return nil, err
	}
	if l.Client != nil && w.Instance != l.instance {
		l.cfg.OnDeath() // launches may have gone to the old one since its death
	}
	l.use(c, w)
	return w, nil
}

func (l *Link) use(c *shepherd.Client, w *shepherd.Welcome) {
	l.Client = c
	l.instance = w.Instance
	l.pid = w.PID
	l.newest = w.NewestVersion
	l.cfg.OnConnect(w)
}

// NewestVersion returns the newest cluster version that the shepherd supports.
func (l *Link) NewestVersion() version.Cluster { return l.newest }

// IsOfOtherRelease reports whether the shepherd remains from before an upgrade or a rollback.
func (l *Link) IsOfOtherRelease() bool { return l.isOfOtherRelease }

// Replace starts a new shepherd in place of the connected one, which must have no jobs.
func (l *Link) Replace() error {
	l.isOfOtherRelease = false // one try is enough
	old := l.pid
	if err := l.start(); err != nil {
		return err
	}
	c, w, err := shepherd.Connect(l.cfg.DataDir)
	if err != nil {
		return err
	}
	l.use(c, w)
	l.cfg.Log.Info("replaced the shepherd of another release", "release", w.Release)
	return unix.Kill(old, unix.SIGKILL)
}

// start starts a shepherd and writes its process ID to shepherd.pid.
func (l *Link) start() error {
	log, err := os.OpenFile(filepath.Join(l.cfg.DataDir, "shepherd.log"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return fmt.Errorf("open shepherd log: %w", err)
	}
	defer log.Close()
	cmd, err := shepherd.Start(shepherd.StartConfig{Program: l.cfg.Program, DataDir: l.cfg.DataDir, HostName: l.cfg.HostName, Log: log})
	if err != nil {
		return err
	}
	l.isOfOtherRelease = false
	go cmd.Wait() // reap the shepherd whenever it exits
	pid := strconv.Itoa(cmd.Process.Pid) + "\n"
	if err := os.WriteFile(filepath.Join(l.cfg.DataDir, shepherd.PIDFile), []byte(pid), 0o600); err != nil {
		l.cfg.Log.Warn("failed to write the shepherd PID file", "err", err) // only tools read it
	}
	return nil
}

// Run forwards the shepherd's events to the event loop, and reconnects if the connection breaks. It runs
// outside the loop, and returns once ctx is canceled and the connection is closed.
func (l *Link) Run(ctx context.Context) {
	for c := l.Client; c != nil; {
		e, err := c.Next()
		switch {
		case ctx.Err() != nil:
			return
		case err == nil:
			l.cfg.Loop.Post(ctx, func() { l.cfg.OnEvent(e) })
			continue
		case err != io.EOF:
			l.cfg.Log.Error("failed to read shepherd event", "err", err)
		}
		c.Close()
		c = l.reconnect(ctx, c)
	}
}

// reconnect retries Connect with backoff, unless Replace has already replaced the broken connection. It returns nil if
// ctx is canceled.
func (l *Link) reconnect(ctx context.Context, broken *shepherd.Client) *shepherd.Client {
	for backoff := (retry.Backoff{Min: 10 * time.Millisecond, Max: 2 * time.Second}); backoff.Wait(ctx); {
		connected := make(chan *shepherd.Client, 1)
		l.cfg.Loop.Call(ctx, func() {
			if l.Client != broken {
				connected <- l.Client
				return
			}
			w, err := l.Connect()
			if err != nil {
				l.cfg.Log.Error("failed to reconnect to shepherd", "err", err)
				l.cfg.OnError(err)
				return
			}
			connected <- l.Client
			l.cfg.OnReconnect(w)
		})
		if len(connected) > 0 {
			return <-connected
		}
	}
	return nil
}
