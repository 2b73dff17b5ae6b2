package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"muster/conf"
	"muster/internal/retry"
)

// AddController makes a stopped controller without data a member, as an administrator does who starts the daemons
// without systemd: muster join admits it, and once it runs, muster join promotes it. It must be in the cluster's
// configuration. AddController returns the output of the second muster join.
func (c *Cluster) AddController(ctx context.Context, name string) (string, error) {
	// Starting any daemon creates the certificates of the controllers that are new in cluster.toml.
	if _, err := c.muster(ctx, "dev", "start", "--dir", c.Dir, "login"); err != nil {
		return "", err
	}
	if _, err := c.JoinController(ctx, name); err != nil {
		return "", err
	}
	if _, err := c.muster(ctx, "dev", "start", "--dir", c.Dir, "ctld/"+name); err != nil {
		return "", err
	}
	file, err := conf.Load(filepath.Join(c.Dir, "cluster.toml"))
	if err != nil {
		return "", err
	}
	self, _ := file.Controller(name)
	for { // muster dev start does not wait unless most controllers run
		conn, err := net.Dial("tcp", self.Endpoints()[0])
		if err == nil {
			conn.Close()
			return c.JoinController(ctx, name)
		}
		if !retry.Wait(ctx, 20*time.Millisecond) {
			return "", fmt.Errorf("controller %s has not started: %w", name, err)
		}
	}
}

// JoinController runs muster join --no-start with the further arguments args on the files of a controller.
func (c *Cluster) JoinController(ctx context.Context, name string, args ...string) (string, error) {
	config := filepath.Join(c.Dir, "cluster.toml")
	file, err := conf.Load(config)
	if err != nil {
		return "", err
	}
	var addresses []string
	for _, d := range file.Controllers {
		addresses = append(addresses, d.Endpoints()...)
	}
	host, err := os.MkdirTemp("", "muster-join-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(host)
	home := filepath.Join(c.Dir, "ctld", name)
	err = errors.Join(
		os.MkdirAll(filepath.Join(home, "data"), 0o700),
		os.Symlink(filepath.Join(home, "data"), filepath.Join(host, "ctld")),
		os.Symlink(filepath.Join(home, "certs"), filepath.Join(host, "certs")),
		os.Symlink(config, filepath.Join(host, "cluster.toml")))
	if err != nil {
		return "", err
	}
	return c.muster(ctx, append([]string{"join", "--no-start", "--dir", host, "--name", name, "--controllers", strings.Join(addresses, ",")}, args...)...)
}

func (c *Cluster) muster(ctx context.Context, args ...string) (string, error) {
	out, err := exec.CommandContext(ctx, filepath.Join(c.Bin, "muster"), args...).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("muster %s: %w\n%s", strings.Join(args, " "), err, out)
	}
	return string(out), nil
}
