package sandbox

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"muster/api"
	"muster/internal/sharedpath"
	"muster/internal/stdio"
	"muster/noded/container"
	"muster/noded/container/image"
	"muster/noded/data/cache"
)

// SaveRequest asks for an image or a container to be written to a squashfs file, outside any step.
type SaveRequest struct {
	Store     api.ContainerStore
	Image     string // a reference; "" if Container is set
	Arch      string // see image.Options
	PlainHTTP string // see image.Options
	Container string // see container.Spec.Name
	Output    string // absolute path; "" only brings Image into the cache
}

// Run carries out the request in a child process, which has the namespaces for mounting the image. The child reports
// progress on standard error.
func (r *SaveRequest) Run(ctx context.Context) error {
	if r.Output != "" {
		if err := image.CheckSave(r.Output); err != nil {
			return err
		}
	}
	encoded, err := json.Marshal(r)
	if err != nil {
		return err
	}
	reasons, w, err := os.Pipe()
	if err != nil {
		return err
	}
	defer reasons.Close()
	runtime.LockOSThread() // Pdeathsig fires when the parent thread exits
	defer runtime.UnlockOSThread()
	var cmd *exec.Cmd
	start := func(attr *syscall.SysProcAttr) error {
		cmd = exec.CommandContext(ctx, "/proc/self/exe")
		cmd.Args = []string{container.Program, SaveCommand, string(encoded)}
		cmd.Stderr = os.Stderr
		cmd.ExtraFiles = []*os.File{w}
		cmd.SysProcAttr = attr
		cmd.SysProcAttr.Pdeathsig = syscall.SIGTERM
		cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) } // it removes the partial file
		return cmd.Start()
	}
	// As in Start, root keeps its access to the files of other users if it can.
	if os.Getuid() != 0 || start(&syscall.SysProcAttr{Cloneflags: unix.CLONE_NEWNS}) != nil {
		err = start(inUserNamespace(false))
	}
	w.Close()
	if err != nil {
		return fmt.Errorf("create user namespace: %w: %s", err, userNamespaceHint)
	}
	reason, _ := io.ReadAll(reasons) // the exit status remains
	err = cmd.Wait()
	if len(reason) > 0 {
		return errors.New(string(reason))
	}
	return err
}

// Prefetch implements container.PrefetchCommand.
func Prefetch(ctx context.Context, in io.Reader) error {
	var p container.Prefetch
	if err := json.NewDecoder(in).Decode(&p); err != nil {
		return fmt.Errorf("decode the prefetch request: %w", err)
	}
	for _, entry := range p.Env {
		name, value, _ := strings.Cut(entry, "=")
		os.Setenv(name, value) // fails only for an entry without a name
	}
	return (&SaveRequest{Store: p.Store, Image: p.Image}).Run(ctx)
}

// Save is the child process of SaveRequest.Run.
func Save(encoded string) error {
	const reasonFD = 3
	unix.CloseOnExec(reasonFD)
	var r SaveRequest
	if err := json.Unmarshal([]byte(encoded), &r); err != nil {
		return err
	}
	if err := isolateMounts(); err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), unix.SIGHUP, unix.SIGINT, unix.SIGTERM)
	defer stop()
	store, err := cache.Open(r.Store.Dir, r.Store.MaxBytes)
	if err != nil {
		return err
	}
	source := &imageSource{options: image.Options{
		Store:              store,
		SharedDir:          r.Store.SharedDir,
		SharedMaxBytes:     r.Store.SharedMaxBytes,
		UID:                uint32(os.Getuid()),
		InsecureRegistries: r.Store.InsecureRegistries,
		InternalRegistries: r.Store.InternalRegistries,
		PlainHTTP:          r.PlainHTTP,
		Mirrors:            r.Store.Mirrors,
		Display:            image.Display{Terminal: stdio.IsTerminal(os.Stderr)},
		Arch:               r.Arch,
		Notify:             func(line string) { fmt.Fprintln(os.Stderr, line) },
	}}
	if r.Container != "" {
		return sharedpath.InParent(r.Output, func(output string) error { return saveContainer(ctx, source, r.Container, output) })
	}
	img, err := image.Open(ctx, r.Image, source.options)
	if err != nil {
		return err
	}
	defer img.Close()
	if r.Output == "" {
		return nil
	}
	root, err := mountImage(store, img, nil)
	if err != nil {
		return err
	}
	defer root.temp.Release()
	return sharedpath.InParent(r.Output, func(output string) error { return root.save(ctx, output, source.options) })
}

// saveContainer saves a container without delaying the steps that start in it meanwhile.
func saveContainer(ctx context.Context, source *imageSource, name, output string) error {
	c := &namedContainer{name: name, fullName: name, store: source.options.Store}
	var err error
	c.entry, _, err = lookUp(c.store, name)
	if err != nil {
		return fmt.Errorf("container %s: %w", name, err)
	}
	defer c.entry.Release()
	if err := c.reopenImage(ctx, source, "", source.options.Notify); err != nil {
		return err
	}
	defer c.image.Close()
	_, mount, err := c.findRunning()
	if err != nil {
		return err
	}
	var root *rootFS
	if mount != nil {
		defer mount.Close()
		root, err = newRootFS(c.store, c.image)
		if err == nil {
			err = root.attach(mount)
		}
	} else { // as a lower layer, the directory of changes remains available to steps
		c.image.Layers = slices.Insert(c.image.Layers, 0, filepath.Join(c.entry.Dir, upperDir))
		root, err = mountImage(c.store, c.image, nil)
	}
	if err != nil {
		return err
	}
	defer root.temp.Release()
	root.changesDir = c.entry.Dir // it lists the transient files
	return root.save(ctx, output, source.options)
}
