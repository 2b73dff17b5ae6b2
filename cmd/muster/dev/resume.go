package dev

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"muster/job"
)

// readyLink is the name of a link to the login socket. It appears when the cluster first accepts jobs after Up or
// Resume. The container image's default socket points at it.
const readyLink = "agent.sock"

// Resume starts the stopped cluster in o.Dir as after a power failure, or calls Up if there is none. The cluster must
// have been created with the same options.
func Resume(ctx context.Context, o Options) (*Cluster, error) {
	if _, err := os.Stat(filepath.Join(o.Dir, stateFile)); errors.Is(err, os.ErrNotExist) {
		return Up(ctx, o)
	}
	c, err := Open(o.Dir, o.Programs)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	for _, d := range c.Daemons {
		if _, running := c.process(d); running {
			return nil, fmt.Errorf("the cluster in %s is running; use it with muster dev env, or choose another --dir", c.Dir)
		}
	}
	if c.Created == "" { // the process was killed during Up, before it accepted any job
		if err := errors.Join(c.Down(), c.Close()); err != nil {
			return nil, err
		}
		return Up(ctx, o)
	}
	if c.Created != o.fingerprint() {
		return nil, fmt.Errorf("the cluster in %s was created with other options; repeat them, or remove it with muster dev down", c.Dir)
	}
	if err := errors.Join(c.Halt(), c.writeHosts()); err != nil { // a container's runtime rewrites /etc/hosts
		return nil, err
	}
	c.resumed = job.Time(time.Now().UnixMilli())
	if err := c.Start(ctx, ""); err != nil {
		return nil, errors.Join(err, c.Halt())
	}
	return c, c.markReady()
}

// fingerprint returns a text that differs for options that create different clusters.
func (o Options) fingerprint() string {
	o.Dir, o.Programs = "", ""
	text, _ := json.Marshal(o) // never fails for these types
	return string(text)
}

func (c *Cluster) markReady() error { return os.Symlink(c.LoginSocket(), c.path(readyLink)) }

// Wait returns when the cluster in dir, which may not exist yet, accepts jobs. If ctx ends first, it returns what the
// cluster lacks.
func Wait(ctx context.Context, dir string) error {
	for {
		reason := "it has not started"
		if _, err := os.Stat(filepath.Join(dir, readyLink)); err == nil {
			c, err := Read(dir)
			if err != nil {
				return err
			}
			if reason = c.notReadyReason(); reason == "" {
				return nil
			}
		}
		select {
		case <-time.After(50 * time.Millisecond):
		case <-ctx.Done():
			return fmt.Errorf("the cluster in %s is not ready: %s", dir, reason)
		}
	}
}
