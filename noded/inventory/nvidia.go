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

// NVIDIA runs the program muster-nvml, which knows models, ids and links of NVIDIA's
// GPUs and tells their errors. There is none on a host without NVIDIA's driver.
type NVIDIA struct {
	program string
	log     *slog.Logger
	GPUs    []topo.NVIDIAGPU // as of the start

	cmd   *exec.Cmd
	lines *bufio.Scanner
}

const (
	// nvidiaTime is how long the driver may take to wake all GPUs.
	nvidiaTime = time.Minute
	// nvidiaAgain is the shortest time between two starts of the program.
	nvidiaAgain = time.Minute
)

// FindNVIDIA asks for the GPUs, if proc, the host's /proc, shows that there are any.
// program is "" for muster-nvml beside this program. Without an answer it is nil, and
// the log says what is missing by that.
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
		log.Warn("models, links and errors of NVIDIA's GPUs are not known; what the cluster file declares holds", "err", err)
		return nil
	}
	return n
}

// start runs the program and takes its first line.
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
	late := time.AfterFunc(nvidiaTime, n.stop)
	line, err := n.next()
	late.Stop()
	if err != nil {
		n.stop()
		return errors.Join(err, n.cmd.Wait())
	}
	n.GPUs = line.GPUs
	return nil
}

// next waits for a line.
func (n *NVIDIA) next() (*topo.NVIDIALine, error) {
	if !n.lines.Scan() {
		if err := n.lines.Err(); err != nil {
			return nil, fmt.Errorf("%s: %w", n.program, err)
		}
		return nil, fmt.Errorf("%s: %w", n.program, io.ErrUnexpectedEOF)
	}
	return topo.ReadNVIDIA(n.lines.Bytes())
}

// stop ends the program, and with it a wait for a line.
func (n *NVIDIA) stop() {
	// It fails only for a program that has ended.
	_ = n.cmd.Process.Kill()
}

// Watch tells errors of GPUs until ctx ends. A program that ends is started again.
func (n *NVIDIA) Watch(ctx context.Context, tell func(*topo.NVIDIAError)) {
	for ctx.Err() == nil {
		var over atomic.Bool
		unhook := context.AfterFunc(ctx, func() {
			over.Store(true)
			n.stop()
		})
		err := n.follow(tell)
		unhook()
		n.stop()
		err = errors.Join(err, n.cmd.Wait())
		if over.Load() {
			return
		}
		n.log.Warn("errors of GPUs are not watched for a while", "err", err)
		select {
		case <-ctx.Done():
			return
		case <-time.After(nvidiaAgain + rand.N(nvidiaAgain)):
		}
		if err := n.start(); err != nil {
			n.log.Warn("errors of GPUs are not watched", "err", err)
		}
	}
}

// follow hands errors on until the program ends.
func (n *NVIDIA) follow(tell func(*topo.NVIDIAError)) error {
	for {
		line, err := n.next()
		if err != nil {
			return err
		}
		if line.Error != nil {
			tell(line.Error)
		}
	}
}
