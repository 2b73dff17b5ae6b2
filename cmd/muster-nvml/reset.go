//go:build cgo

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"muster/gres/gpumon"
	"muster/internal/english"
)

const (
	// maxHolders bounds the processes that an error names.
	maxHolders = 4
	// maxToolOutput bounds the bytes of a tool's output in an error, so that the holders fit in a node's health history.
	maxToolOutput = 200
)

// runReset implements the reset command.
func runReset(index string) error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP)
	defer stop()
	return resetGPU(ctx, index, strings.Fields(os.Getenv(gpumon.ResetServicesVariable)), "/")
}

// resetGPU resets the GPU with an NVML index, which is also nvidia-smi's. NVML has no function for
// this. The library must not be initialized here, because its open device files block the reset.
//
// Persistence mode and the given systemd units block it too. They are turned off, and restored even if ctx is canceled.
// So is drmModule, if it turns out to be in the way. root contains proc and sys.
func resetGPU(ctx context.Context, index string, services []string, root string) (err error) {
	if _, err := strconv.ParseUint(index, 10, 16); err != nil {
		return fmt.Errorf("reset: %q is not a GPU index", index)
	}
	details, _ := runTool(ctx, "nvidia-smi", "-q", "-i", index) // a faulty GPU may not answer
	if drivesScreen(root, details) {
		return fmt.Errorf("GPU %s drives a screen, so it is not reset; reboot the node", index)
	}
	var undo [][]string
	defer func() { err = errors.Join(err, restore(undo)) }()

	// A faulty GPU may fail any of the preparations and still accept the reset.
	mode, queryErr := runTool(ctx, "nvidia-smi", "--query-gpu=persistence_mode", "--format=csv,noheader", "-i", index)
	failures := []error{queryErr}
	turnOff := func(off, on []string) {
		undo = append(undo, on) // even a command that fails may have had its effect
		_, err := runTool(ctx, off...)
		failures = append(failures, err)
	}
	if mode == "Enabled" {
		turnOff([]string{"nvidia-smi", "-i", index, "-pm", "0"}, []string{"nvidia-smi", "-i", index, "-pm", "1"})
	}
	// Stopping one unit may stop another, so all are checked first.
	active := slices.DeleteFunc(slices.Clone(services), func(unit string) bool {
		if strings.Contains(unit, "fabricmanager") { // after its restart, all other GPUs would need a reset too
			return true
		}
		_, err := runTool(ctx, "systemctl", "is-active", "--quiet", unit)
		return err != nil
	})
	for _, unit := range active {
		turnOff([]string{"systemctl", "stop", unit}, []string{"systemctl", "start", unit})
	}

	reset := []string{"nvidia-smi", "--gpu-reset", "-i", index}
	if _, err = runTool(ctx, reset...); err == nil {
		return nil
	}
	holders := findHolders(filepath.Join(root, "proc"), devicePattern(details))
	names := strings.Join(holders, ", ")
	const avoidModule = "reboot the node, and on a server set the module's option modeset=0"
	switch {
	case strings.Contains(names, `"nv-fabricmanage"`):
		err = fmt.Errorf("GPU %s is open in %s; the fabric manager must keep running, so reboot the node: %w", index, names, err)
	case len(holders) > 0:
		err = fmt.Errorf("GPU %s is open in %s; end that, or add its service to [health.repair] reset_services: %w", index, names, err)
	case !drmHoldsGPUs(root) || ctx.Err() != nil:
	case whyDRMStays(root) != "":
		err = fmt.Errorf("GPU %s is held by the kernel module %s, which %s; %s: %w", index, drmModule, whyDRMStays(root), avoidModule, err)
	default:
		// modprobe -r would go on to unload the driver, and the other GPUs would lose their settings.
		undo = append(undo, []string{"modprobe", drmModule, "modeset=1"})
		if _, err = runTool(ctx, "rmmod", drmModule); err != nil {
			err = fmt.Errorf("GPU %s is held by the kernel module %s; %s: %w", index, drmModule, avoidModule, err)
		} else if _, err = runTool(ctx, reset...); err == nil {
			return nil
		}
	}
	return errors.Join(err, errors.Join(failures...))
}

// restore runs the commands in reverse order. Each gets a share of the time, so that one that hangs does not keep the
// others from running.
func restore(commands [][]string) error {
	var errs []error
	for _, args := range slices.Backward(commands) {
		ctx, cancel := context.WithTimeout(context.Background(), gpumon.ResetCleanupSeconds*time.Second/time.Duration(len(commands)))
		_, err := runTool(ctx, args...)
		cancel()
		if err != nil {
			errs = append(errs, fmt.Errorf("restore the state from before the reset: %w", err))
		}
	}
	return errors.Join(errs...)
}

// runTool runs a program and returns its output. Once ctx is canceled, it does not wait for the program, which may be
// stuck in the driver.
func runTool(ctx context.Context, args ...string) (string, error) {
	var output []byte
	done := make(chan error, 1)
	go func() {
		cmd := exec.CommandContext(ctx, args[0], args[1:]...)
		cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // SIGTERM for our group must not interrupt restore
		var err error
		output, err = cmd.CombinedOutput()
		done <- err
	}()
	select {
	case <-ctx.Done():
		return "", fmt.Errorf("%s: %w", strings.Join(args, " "), context.Cause(ctx))
	case err := <-done:
		text := strings.Join(strings.Fields(string(output)), " ")
		if err != nil {
			return "", fmt.Errorf("%s: %w: %s", strings.Join(args, " "), err, english.Truncate(text, maxToolOutput))
		}
		return text, nil
	}
}

// devicePattern returns a filepath.Match pattern for a GPU's device file, whose number need not be its index. If details,
// the output of nvidia-smi -q, does not tell, the pattern matches all GPUs.
func devicePattern(details string) string {
	minor := regexp.MustCompile(`Minor Number : (\d+)`).FindStringSubmatch(details)
	if minor == nil {
		return "/dev/nvidia[0-9]*"
	}
	return "/dev/nvidia" + minor[1]
}

// findHolders describes up to maxHolders processes that have a matching file open. A read error means that a process has
// exited.
func findHolders(procDir, pattern string) []string {
	var holders []string
	processes, _ := filepath.Glob(filepath.Join(procDir, "[0-9]*"))
	for _, dir := range processes {
		files, _ := os.ReadDir(filepath.Join(dir, "fd"))
		isHolder := slices.ContainsFunc(files, func(fd os.DirEntry) bool {
			target, _ := os.Readlink(filepath.Join(dir, "fd", fd.Name()))
			matches, _ := filepath.Match(pattern, target)
			return matches
		})
		if isHolder && len(holders) < maxHolders {
			name, _ := os.ReadFile(filepath.Join(dir, "comm"))
			holders = append(holders, fmt.Sprintf("%q (PID %s)", strings.TrimSpace(string(name)), filepath.Base(dir)))
		}
	}
	return holders
}
