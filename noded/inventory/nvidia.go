package inventory

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"time"

	"muster/gres/topo"
)

// NVIDIA manages the muster-nvml helper, which reports the models, UUIDs, links and errors of
// NVIDIA GPUs.
type NVIDIA struct {
	program string
	log     *slog.Logger
	GPUs    []topo.NVMLGPU // as reported when the helper started

	cmd   *exec.Cmd
	lines *bufio.Scanner
}

const (
	// nvidiaStartTimeout is how long the driver may take to initialize all GPUs.
	nvidiaStartTimeout = time.Minute
	// nvidiaRestartDelay is the minimum time between two starts of the helper.
	nvidiaRestartDelay = time.Minute
)

// FindNVIDIA starts the helper if proc, the host's /proc, shows that the NVIDIA driver is loaded.
// An empty program means muster-nvml next to this executable. It returns nil if there is no driver
// or the helper fails, which is logged.
func FindNVIDIA(proc, program string, log *slog.Logger) *NVIDIA {
	if _, err := os.Stat(filepath.Join(proc, "driver/nvidia/version")); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if program == "" {
		self, err := os.Executable()
		if err != nil {
			self = "."
		}
		program = filepath.Join(filepath.Dir(self), "muster-nvml")
	}
	n := &NVIDIA{program: program, log: log}
	if err := n.start(); err != nil {
		log.Warn("failed to query NVIDIA GPUs; using only cluster.toml and not monitoring GPU errors", "err", err)
		return nil
	}
	return n
}

// start starts the helper and reads the GPU list from its first line.
func (n *NVIDIA) start() error {
	n.cmd = exec.Command(n.program)
	n.cmd.Stderr = os.Stderr
	out, err := n.cmd.StdoutPipe()
	if err != nil {
		return fmt.Errorf("%s: %w", n.program, err)
	}
	if err := n.cmd.Start(); err != nil {
		return fmt.Errorf("%s: %w", n.program, err)
	}
	n.lines = bufio.NewScanner(out)
	n.lines.Buffer(nil, 1<<20)
	timeout := time.AfterFunc(nvidiaStartTimeout, n.stop)
	line, err := n.readLine()
	timeout.Stop()
	if err != nil {
		n.stop()
		return errors.Join(err, n.cmd.Wait())
	}
	n.GPUs = line.GPUs
	return nil
}

// readLine blocks until the helper writes a line.
func (n *NVIDIA) readLine() (*topo.NVMLMessage, error) {
	if !n.lines.Scan() {
		if err := n.lines.Err(); err != nil {
			return nil, fmt.Errorf("%s: %w", n.program, err)
		}
		return nil, fmt.Errorf("%s: %w", n.program, io.ErrUnexpectedEOF)
	}
	return topo.ParseNVMLMessage(n.lines.Bytes())
}

// stop kills the helper, which also unblocks readLine.
func (n *NVIDIA) stop() {
	// Kill fails only if the helper has already exited.
	_ = n.cmd.Process.Kill()
}

// Watch calls onError for each GPU error until ctx is canceled. It restarts the helper if it
// exits.
func (n *NVIDIA) Watch(ctx context.Context, onError func(*topo.XIDError)) {
	for ctx.Err() == nil {
		var canceled atomic.Bool
		unhook := context.AfterFunc(ctx, func() {
			canceled.Store(true)
			n.stop()
		})
		err := n.forwardErrors(onError)
		unhook()
		n.stop()
		err = errors.Join(err, n.cmd.Wait())
		if canceled.Load() {
			return
		}
		n.log.Warn("muster-nvml exited; GPU errors are not monitored until it restarts", "err", err)
		if !n.restart(ctx) {
			return
		}
	}
}

// restart starts the helper again, retrying until it runs. It returns false if ctx is canceled
// first.
func (n *NVIDIA) restart(ctx context.Context) bool {
	for {
		select {
		case <-ctx.Done():
			return false
		case <-time.After(nvidiaRestartDelay + rand.N(nvidiaRestartDelay)):
		}
		err := n.start()
		if err == nil {
			return true
		}
		n.log.Warn("failed to restart muster-nvml; GPU errors are not monitored", "err", err)
	}
}

// forwardErrors calls onError for each GPU error until the helper exits.
func (n *NVIDIA) forwardErrors(onError func(*topo.XIDError)) error {
	for {
		line, err := n.readLine()
		if err != nil {
			return err
		}
		if line.Error != nil {
			onError(line.Error)
		}
	}
}
