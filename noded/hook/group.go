package hook

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"muster/internal/fdpass"
	"muster/job"
	"muster/noded/shepherd"
)

// GroupProvider is implemented by an attempt's Hook whose feature also applies to groups.
type GroupProvider interface {
	// BindGroup returns the feature's hook for a group, or nil if the group does not use the feature. It
	// must not do I/O, and it may be called for several groups at once.
	BindGroup(g *Group) Hook
}

// Wrapper is implemented by a group's Hook that changes how the group's processes start.
type Wrapper interface {
	// Wrap rewrites the specification of a process, typically to prefix its command line. The wrapper
	// must execute the command with the same PID. Task prologs and epilogs run outside it.
	Wrap(s *shepherd.Spec)
}

// Options are the user's options that hooks of a group act on. They have not been validated on this node.
type Options struct {
	Container *job.Container // nil runs the group on the host
	// TransfersContainer is set for a hidden step that runs a program such as api.ExportContainerProgram.
	TransfersContainer bool
}

// ProcessRunner runs processes through the shepherd; see steps.Runner.RunProcess.
type ProcessRunner interface {
	RunProcess(ctx context.Context, s *shepherd.Spec, limit time.Duration) (status uint32, err error)
}

// Group is the batch script, or the tasks of one step on this node, with its hooks. The Teardown of a
// group may be slow: it delays the end of the group, and its context is canceled if the group is killed.
type Group struct {
	Options Options
	// Dir is a root-owned directory that is removed after a step. It is "" for the batch script.
	Dir       string
	FirstNode bool // this is the group's first node
	Viewer    Viewer
	// Template is the group's first process, before any wrapper and in a cgroup with all of the group's devices.
	Template shepherd.Spec
	Runner   ProcessRunner
	// Notify writes text to the standard error of a step, from Setup or Teardown. It is nil for the batch script.
	Notify func(text string)

	hooks chain
}

// Viewer describes where the standard error of a group's processes appears. The zero value is a file that only
// this node writes.
type Viewer struct {
	Terminal bool
	Nodes    int // that write to it
	Index    int // of this node among them
}

// BindGroup adds the hooks that apply to g, and returns g.
func (a *Attempt) BindGroup(g *Group) *Group {
	for _, p := range implementing[GroupProvider](a.hooks) {
		if h := p.BindGroup(g); h != nil {
			g.hooks = append(g.hooks, h)
		}
	}
	return g
}

// IsScript reports whether the group is the batch script.
func (g *Group) IsScript() bool { return g.Template.Key.Step == 0 }

// HasHooks reports whether any hook applies to the group, which may be nil.
func (g *Group) HasHooks() bool { return g != nil && len(g.hooks) > 0 }

// Setup sets up the hooks in order and stops at the first error. After an error, the group's processes are
// killed and its directory is removed without a call to Teardown.
func (g *Group) Setup(ctx context.Context) error { return g.hooks.Setup(ctx) }

// Teardown tears down the hooks in reverse order. The group's leftover processes are killed afterwards.
func (g *Group) Teardown(ctx context.Context) error { return g.hooks.Teardown(ctx) }

// Wrap applies the wrappers to one of the group's processes. The wrapper of the first hook is outermost.
func (g *Group) Wrap(s *shepherd.Spec) {
	for _, w := range slices.Backward(implementing[Wrapper](g.hooks)) {
		w.Wrap(s)
	}
}

// HelperID identifies a helper process within its group. It becomes shepherd.Key.Epilog, whose lower
// values belong to the task epilogs and the MPI and X11 helpers.
type HelperID uint32

// The helper processes of all hooks.
const (
	ContainerStart HelperID = iota + 5
	ContainerStop
	LoginEnv
)

// ErrTimeout is wrapped by the error for a helper that took too long. The cause is usually a stalled file system,
// so a batch script is tried on another node.
var ErrTimeout = errors.New("timed out")

// RunHelper runs a process from HelperSpec with a control socket at the given path, in a directory that only
// root can write to. It returns the process's exit status and up to maxBytes that it wrote to shepherd.ControlFD.
func (g *Group) RunHelper(ctx context.Context, s *shepherd.Spec, socket string, limit time.Duration, maxBytes int64) (status uint32, output []byte, err error) {
	status, err = g.StreamHelper(ctx, s, socket, limit, func(control io.Reader) {
		output, _ = io.ReadAll(io.LimitReader(control, maxBytes)) // a timeout ends the output like EOF
	})
	return status, output, err
}

// StreamHelper is like RunHelper, but has consume read the untrusted output while the process runs. It returns after consume
// has, which is not called if the process never connects.
func (g *Group) StreamHelper(ctx context.Context, s *shepherd.Spec, socket string, limit time.Duration, consume func(io.Reader)) (status uint32, err error) {
	s.ControlSocket = socket
	os.Remove(socket) // left by an earlier run; ListenControl reports any problem
	listener, err := shepherd.ListenControl(socket)
	if err != nil {
		return 0, err
	}
	defer os.Remove(socket)
	defer fdpass.CloseUntrusted(listener)
	reading, stopReading := context.WithCancel(ctx)
	defer stopReading()
	var reader sync.WaitGroup
	reader.Go(func() { readControl(reading, listener, consume) })

	start := time.Now()
	status, err = g.Runner.RunProcess(ctx, s, limit)
	defer time.AfterFunc(controlDrainTime, stopReading).Stop()
	reader.Wait()
	if err == nil && status != 0 && time.Since(start) >= limit {
		err = fmt.Errorf("%w after %s", ErrTimeout, limit)
	}
	return status, err
}

// controlDrainTime bounds reading from a helper that has exited. Its output is already buffered, but a process
// that inherited the socket may keep it open.
const controlDrainTime = time.Second

func readControl(ctx context.Context, listener *net.UnixListener, consume func(io.Reader)) {
	defer context.AfterFunc(ctx, func() { listener.SetDeadline(time.Now()) })()
	accepted, err := listener.AcceptUnix()
	if err != nil {
		return
	}
	conn := fdpass.Untrusted{UnixConn: accepted}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.SetDeadline(time.Now()) })()
	consume(conn)
}

// HelperSpec returns the specification of a process that runs args with the group's user, cgroup, mount
// namespace and environment, but without its streams, working directory, bindings and resource limits.
func (g *Group) HelperSpec(id HelperID, args ...string) *shepherd.Spec {
	t := &g.Template
	s := &shepherd.Spec{
		Key:            t.Key,
		Path:           args[0],
		Args:           args,
		Env:            t.Env,
		Step:           t.Step,
		Unset:          t.Unset,
		Dir:            "/",
		UID:            t.UID,
		GID:            t.GID,
		Groups:         t.Groups,
		Umask:          t.Umask,
		Stdout:         os.DevNull,
		Append:         true,
		CgroupsV1:      t.CgroupsV1,
		CgroupV2:       t.CgroupV2,
		Lease:          t.Lease,
		MountNamespace: t.MountNamespace,
	}
	s.Key.Epilog = uint32(id)
	for _, limit := range t.Limits {
		if limit.Resource == unix.RLIMIT_LOCKS { // marks the job's processes; see procs.Tracker.MarkerLimit
			s.Limits = append(s.Limits, limit)
		}
	}
	return s
}
