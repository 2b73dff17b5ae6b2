package containerize

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"muster/internal/owneddir"
	"muster/job"
	"muster/noded/container"
	"muster/noded/hook"
	"muster/noded/shepherd"
)

const (
	// startTimeout bounds container.StartCommand, which does not wait for the image.
	startTimeout = 30 * time.Second
	// recheckTimeout bounds the wait for the Check after a container has failed to start.
	recheckTimeout = 5 * time.Second
	// noTimeout leaves container.StopCommand the rest of the job's time, to save a large container.
	noTimeout = math.MaxInt64

	// maxReasonBytes bounds the text with which a command explains its failure.
	maxReasonBytes = 4 << 10
	// maxNoticeBytes bounds the progress that a command reports. It lasts for days.
	maxNoticeBytes = 1 << 20
)

// groupHook manages the container of one step on this node, or of the batch script.
type groupHook struct {
	provider *Provider
	parent   *attemptHook
	group    *hook.Group
	dir      string // the container's directory, which belongs to the user
}

var _ hook.Wrapper = (*groupHook)(nil)

func (h *groupHook) program() string { return filepath.Join(h.provider.BinDir, container.Program) }

// Setup implements hook.Hook. No error is a *hook.NodeError, because users can provoke most of them
// and the node can still run jobs without containers. Only the Check blames the node.
func (h *groupHook) Setup(ctx context.Context) error {
	if err := h.start(ctx); err != nil {
		ctx, cancel := context.WithTimeout(ctx, recheckTimeout)
		defer cancel()
		h.provider.Check.Recheck(ctx) // the finding must be in time to explain the failure
		return fmt.Errorf("start container on node %s: %w", h.provider.Node, err)
	}
	return nil
}

func (h *groupHook) start(ctx context.Context) error {
	// The controller cannot check this for steps, because srun sends their options to the node.
	if h.parent.attempt.Settings.Access.NoContainers {
		return job.ErrContainersDisabled
	}
	if err := h.group.Options.Container.Validate(); err != nil {
		return err
	}
	h.provider.Check.noteUse(h.parent.attempt.Launch.Uid)
	if _, err := os.Stat(h.program()); err != nil {
		return fmt.Errorf("%w; ask an administrator to install %s next to muster-shepherd", err, container.Program)
	}
	spec, err := h.newSpec(ctx)
	if err != nil {
		return err
	}
	if err := h.createDirs(spec); err != nil {
		return fmt.Errorf("%w; ask an administrator to check the node's spool directory", err)
	}
	return h.run(ctx, hook.ContainerStart, container.StartCommand, startTimeout)
}

// createDirs creates the container's directory.
func (h *groupHook) createDirs(spec *container.Spec) error {
	if err := h.parent.createDirs(); err != nil {
		return err
	}
	if err := os.Mkdir(h.dir, 0o700); err != nil {
		return err
	}
	return handOver(h.dir, spec)
}

// handOver writes spec to an empty directory, and then gives that to the user.
func handOver(dir string, spec *container.Spec) error {
	data, err := json.Marshal(spec)
	if err != nil {
		return err
	}
	file := filepath.Join(dir, container.SpecFile)
	if err := os.WriteFile(file, data, 0o600); err != nil {
		return err
	}
	if err := owneddir.Chown(file, spec.User.UID, spec.User.GID); err != nil {
		return err
	}
	return owneddir.Chown(dir, spec.User.UID, spec.User.GID)
}

// Wrap implements hook.Wrapper.
func (h *groupHook) Wrap(s *shepherd.Spec) {
	s.Args = slices.Concat([]string{h.program(), container.EnterCommand, h.dir, s.Path}, s.Args[1:])
	s.Path = h.program()
	s.SearchPath = false
	s.IsWrapped = true
	s.MountNamespace.Shown = h.group.Template.MountNamespace.Shown
	s.OptionalDir = true // it may exist only inside the container
}

// Teardown implements hook.Hook.
func (h *groupHook) Teardown(ctx context.Context) error {
	defer h.provider.Cache.RequestSweep()
	options := h.group.Options.Container
	saves := options.Save != "" && h.group.FirstNode
	// Killing a step's leftover processes ends its container sooner than a command could. The leftovers
	// of a script, however, are logged and cost the job a second report.
	needsStop := saves || options.Bundle != "" || h.group.IsScript()
	if !needsStop {
		return nil
	}
	err := h.run(ctx, hook.ContainerStop, container.StopCommand, noTimeout)
	if errors.Is(err, errNoReason) {
		// A previous noded process may have started the command and received its reason. Another run
		// repeats the result.
		err = h.run(ctx, hook.ContainerStop, container.StopCommand, noTimeout)
	}
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil && saves:
		return fmt.Errorf("--container-save: killed before %s was written", options.Save)
	case ctx.Err() != nil:
		return nil
	}
	return fmt.Errorf("stop container on node %s: %w", h.provider.Node, err)
}

var errNoReason = errors.New("no reason given")

// readReason returns the reason for a command's failure. It passes the notices before that to notify, unless that is nil.
func readReason(control io.Reader, notify func(string)) []byte {
	in := bufio.NewReader(io.LimitReader(control, maxNoticeBytes+maxReasonBytes))
	for {
		if mark, _ := in.Peek(len(container.NoticeMark)); string(mark) != container.NoticeMark {
			reason, _ := io.ReadAll(io.LimitReader(in, maxReasonBytes)) // a timeout ends the output like EOF
			return reason
		}
		if line, err := in.ReadString('\n'); err == nil && notify != nil {
			notify(container.Program + ": " + line[len(container.NoticeMark):])
		}
	}
}

// run runs a subcommand of muster-user-helper and returns the reason for its failure.
func (h *groupHook) run(ctx context.Context, id hook.HelperID, command string, limit time.Duration) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	s := h.group.HelperSpec(id, h.program(), command, h.dir)
	var output []byte
	status, err := h.group.StreamHelper(ctx, s, h.dir+"."+command, limit, func(control io.Reader) { // the parent belongs to root
		output = readReason(control, h.group.Notify)
	})
	if errors.Is(err, hook.ErrTimeout) {
		return fmt.Errorf("%s %s %w; a file system may be stalled", container.Program, command, err)
	}
	if err != nil || status == 0 {
		return err
	}
	if reason := strings.TrimSpace(strings.ToValidUTF8(string(output), "?")); reason != "" {
		return errors.New(reason)
	}
	return fmt.Errorf("%s %s failed with status %d: %w", container.Program, command, status, errNoReason)
}
