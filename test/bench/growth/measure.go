package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"muster/test/framework/daemons"
)

const (
	nobody = 65534
	// rootPrefix marks a script that runs as root.
	rootPrefix = "root: "
	// scriptTimeout ends a row that hangs, so that the others are still measured.
	scriptTimeout = 20 * time.Minute
)

// cost is what one command has used.
type cost struct {
	cpu          time.Duration // of the command, all daemons, and their helpers and jobs that have ended
	elapsed      time.Duration
	commandMB    float64 // peak memory of its largest process
	controllerMB float64 // peak memory of the largest controller meanwhile
	err          error
}

// shell runs the scripts of one workload at one size.
type shell struct {
	bin, dir, prelude string
	env               []string
}

// buildTools builds the helper programs that the table calls into a new temporary directory.
func buildTools() (string, error) {
	dir, err := os.MkdirTemp("", "muster-growth-tools.")
	if err != nil {
		return "", err
	}
	if out, err := exec.Command("go", "build", "-o", dir, "muster/test/bench/genhistory").CombinedOutput(); err != nil {
		return "", errors.Join(fmt.Errorf("build genhistory: %w: %s", err, out), os.Remove(dir))
	}
	return dir, nil
}

// measure builds a workload on a new cluster, and returns the cost of each of its rows.
func measure(s settings, tools string, t *table, w workload, size int) (costs []cost, err error) {
	dir, err := os.MkdirTemp("", "muster-growth.")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	// Daemons are identified by the path of their program, so the cluster gets its own copy.
	sh := shell{bin: filepath.Join(dir, "bin"), dir: filepath.Join(dir, "home"), prelude: t.Prelude}
	if err := cmp.Or(os.Chmod(dir, 0o755), os.Mkdir(sh.bin, 0o755), os.Mkdir(sh.dir, 0o755), os.Chown(sh.dir, nobody, nobody)); err != nil {
		return nil, err
	}
	if out, err := exec.Command("cp", "-dR", s.bin+"/.", tools+"/.", sh.bin).CombinedOutput(); err != nil {
		return nil, fmt.Errorf("copy the programs: %w: %s", err, out)
	}
	sh.env = []string{"PATH=" + sh.bin + ":" + os.Getenv("PATH"), "HOME=" + sh.dir, "N=" + strconv.Itoa(size),
		"CONTROLLERS=" + strconv.Itoa(s.controllers), "MUSTER_DEV_DIR=" + filepath.Join(dir, "cluster")}
	defer func() {
		_, downErr := sh.run(rootPrefix + "muster dev down")
		err = errors.Join(err, downErr)
	}()
	for _, script := range []string{t.Start, w.Setup} {
		if _, err := sh.run(script); err != nil {
			return nil, fmt.Errorf("set up: %w", err)
		}
	}
	for _, row := range w.Rows {
		costs = append(costs, sh.measure(row))
	}
	return costs, nil
}

// run runs a script and discards its output.
func (sh shell) run(script string) (*os.ProcessState, error) {
	var stderr strings.Builder
	ctx, cancel := context.WithTimeout(context.Background(), scriptTimeout)
	defer cancel()
	script, needsRoot := strings.CutPrefix(script, rootPrefix)
	cmd := exec.CommandContext(ctx, "bash", "-euc", sh.prelude+script)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if !needsRoot {
		cmd.SysProcAttr.Credential = &syscall.Credential{Uid: nobody, Gid: nobody}
	}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.Dir, cmd.Env, cmd.Stderr = sh.dir, sh.env, &stderr
	if err := cmd.Run(); err != nil {
		return nil, fmt.Errorf("%w: %.500s", err, stderr.String())
	}
	return cmd.ProcessState, nil
}

func (sh shell) measure(command string) cost {
	running := daemons.Find(sh.bin)
	waitUntilQuiet(running)
	controllers := slices.DeleteFunc(slices.Clone(running), func(d daemons.Daemon) bool { return d.Name != "ctld" })
	for _, d := range controllers {
		if err := d.ResetPeak(); err != nil {
			return cost{err: err}
		}
	}
	before, begin := totalCPU(running), time.Now()
	state, err := sh.run(command)
	if err != nil {
		return cost{err: err}
	}
	c := cost{
		elapsed:   time.Since(begin),
		cpu:       totalCPU(running) - before + state.UserTime() + state.SystemTime(),
		commandMB: float64(state.SysUsage().(*syscall.Rusage).Maxrss) / 1024,
	}
	for _, d := range controllers {
		peak, err := d.PeakMB()
		c.controllerMB, c.err = max(c.controllerMB, peak), errors.Join(c.err, err)
	}
	return c
}

// waitUntilQuiet waits for the work that the previous command has left to the daemons, such as a scheduling cycle, which
// would be charged to the next one. It gives up after a while, because a large cluster always has some.
func waitUntilQuiet(running []daemons.Daemon) {
	const window, quiet, patience = 200 * time.Millisecond, 20 * time.Millisecond, 20 * time.Second
	for begin := time.Now(); time.Since(begin) < patience; {
		before := totalCPU(running)
		time.Sleep(window)
		if totalCPU(running)-before < quiet {
			return
		}
	}
}

func totalCPU(running []daemons.Daemon) (total time.Duration) {
	for _, d := range running {
		total += d.CPUTime() + d.ChildrenCPUTime()
	}
	return total
}
