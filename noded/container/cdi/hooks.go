package cdi

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	oci "github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"muster/noded/container"
)

const (
	// defaultHookTimeout applies to a hook whose specification sets no timeout.
	defaultHookTimeout = time.Minute
	// hookOutputWait bounds the wait for the output of processes that outlive their hook.
	hookOutputWait = time.Second
	// maxHookOutput is the number of bytes at the end of a hook's output that an error quotes.
	maxHookOutput = 2048
)

// HasCreateHooks reports whether RunCreateHooks has anything to run.
func (e *Edits) HasCreateHooks() bool {
	return len(e.Hooks.CreateRuntime)+len(e.Hooks.CreateContainer) > 0
}

// RunCreateHooks runs the hooks that precede pivot_root(2). The calling thread must be in the
// container's mount namespace, with /proc, /dev and e.Mounts in place below root. The root must
// still be writable, because NVIDIA's hooks create symbolic links and update the loader's cache. workDir
// is an empty directory that the hooks may use.
func (e *Edits) RunCreateHooks(ctx context.Context, root, workDir string) error {
	if !e.HasCreateHooks() {
		return nil
	}
	// Hooks find the container's root in the configuration of its bundle.
	config, err := json.Marshal(oci.Spec{Version: oci.Version, Root: &oci.Root{Path: root}})
	if err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(workDir, "config.json"), config, 0o600); err != nil {
		return fmt.Errorf("prepare CDI hooks: %w", err)
	}
	return runHooks(ctx, slices.Concat(e.Hooks.CreateRuntime, e.Hooks.CreateContainer), oci.StateCreating, workDir, "")
}

// RunStartHooks runs the hooks that belong inside the complete container, with root as their root directory. If that is "",
// they keep the one of the calling thread.
func (e *Edits) RunStartHooks(ctx context.Context, root string) error {
	return runHooks(ctx, e.Hooks.StartContainer, oci.StateCreated, "/", root)
}

// runHooks starts each hook from the calling thread, so that it inherits the thread's namespaces.
func runHooks(ctx context.Context, hooks []oci.Hook, status oci.ContainerState, bundle, root string) error {
	state, err := json.Marshal(oci.State{
		Version: oci.Version,
		ID:      fmt.Sprintf("muster-%d", os.Getpid()),
		Status:  status,
		Pid:     unix.Gettid(), // other threads may be outside the container
		Bundle:  bundle,
	})
	if err != nil {
		return err
	}
	for _, hook := range hooks {
		if err := runHook(ctx, hook, state, bundle, root); err != nil {
			return fmt.Errorf("CDI hook %s: %w", describeHook(hook), err)
		}
	}
	return nil
}

func runHook(ctx context.Context, hook oci.Hook, state []byte, dir, root string) error {
	timeout := defaultHookTimeout
	if hook.Timeout != nil && *hook.Timeout > 0 {
		timeout = time.Duration(*hook.Timeout) * time.Second
	}
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, fmt.Errorf("timed out after %s", timeout))
	defer cancel()

	var output bytes.Buffer
	cmd := exec.CommandContext(ctx, hook.Path)
	if len(hook.Args) > 0 {
		cmd.Args = hook.Args
	}
	cmd.Env = append([]string{"PATH=" + container.DefaultPath}, hook.Env...)
	cmd.Dir = dir
	cmd.SysProcAttr = &syscall.SysProcAttr{Chroot: root}
	cmd.Stdin = bytes.NewReader(state)
	cmd.Stdout = &output
	cmd.Stderr = &output
	cmd.WaitDelay = hookOutputWait
	err := cmd.Run()
	if err == nil || errors.Is(err, exec.ErrWaitDelay) {
		return nil
	}
	if ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	text := strings.TrimSpace(output.String())
	if text == "" {
		return err
	}
	return fmt.Errorf("%w: %s", err, text[max(0, len(text)-maxHookOutput):])
}

// describeHook returns the hook's program and its first argument, which is often a subcommand.
func describeHook(hook oci.Hook) string {
	if len(hook.Args) < 2 {
		return hook.Path
	}
	return hook.Path + " " + hook.Args[1]
}
