package sandbox

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"muster/job"
	"muster/noded/container"
	"muster/noded/container/image"
	"muster/noded/data/cache"
)

// Files in the cache entry of a named container, besides the overlay's directories.
const (
	originFile  = "origin.json"
	monitorsDir = "monitors" // a socket for each monitor that has the container mounted
)

// shareTimeout is how long a monitor may take to answer another monitor.
const shareTimeout = 30 * time.Second

// origin records the image from which a named container was created.
type origin struct {
	Requested string // the argument of --container-image
	Source    string // image.Image.Source
	Version   string // image.Image.Version
	Unnamed   string `json:",omitempty"` // container.Spec.Name of a container without --container-name
}

func containerID(name string) cache.ID {
	return cache.ID{Kind: cache.Container, Key: name, Label: name}
}

// describe adds the files through which other processes find and use a container to its directory.
func describe(dir string, from origin) error {
	data, err := json.Marshal(from)
	if err != nil {
		return err
	}
	return errors.Join(
		os.Mkdir(filepath.Join(dir, monitorsDir), 0o700),
		os.MkdirAll(filepath.Join(dir, upperDir), 0o755),
		os.WriteFile(filepath.Join(dir, originFile), data, 0o600),
	)
}

func readOrigin(dir string) (from origin, err error) {
	data, err := os.ReadFile(filepath.Join(dir, originFile))
	if err == nil {
		err = json.Unmarshal(data, &from)
	}
	return from, err
}

// namedContainer is a container of --container-name that this monitor has locked. It may be the unnamed
// container of another step.
//
// An overlay's upper directory must not be mounted twice. A monitor therefore first asks the monitors of
// other steps for their mount, and creates the mount only if there are none. The lock serializes that.
type namedContainer struct {
	name      string // the argument of --container-name
	fullName  string // container.Spec.Name
	isUnnamed bool
	store     *cache.Store
	entry     *cache.Entry
	image     *image.Image
	lock      *os.File
}

// openNamed finds or creates the step's named container, opens its image and locks it.
func openNamed(ctx context.Context, source *imageSource, spec *container.Spec, notify func(string)) (*namedContainer, error) {
	options := &spec.Options
	c := &namedContainer{name: options.Name, fullName: spec.Name, store: source.options.Store}
	var err error
	c.entry, c.isUnnamed, err = lookUp(c.store, spec.Name)
	if errors.Is(err, cache.ErrNotFound) {
		c.entry, err = c.store.Get(ctx, containerID(spec.Name), func(dir string) error {
			return c.create(ctx, source, options, dir)
		})
	}
	if err != nil {
		return nil, err
	}
	if c.image == nil { // it already existed
		if options.NameMode == job.NameCreate {
			return nil, fmt.Errorf("container %q already exists; %s", c.name, c.removalHint())
		}
		if err := c.reopenImage(ctx, source, options.Image, notify); err != nil {
			return nil, err
		}
	}
	c.lock, err = os.Open(filepath.Join(c.entry.Dir, monitorsDir))
	if err != nil {
		return nil, err
	}
	for {
		err := unix.Flock(int(c.lock.Fd()), unix.LOCK_EX)
		if err == nil {
			return c, nil
		}
		if err != unix.EINTR {
			return nil, fmt.Errorf("lock container %q: %w", c.name, err)
		}
	}
}

func (c *namedContainer) unlock() { c.lock.Close() }

func (c *namedContainer) removalHint() string {
	return "use another name, or remove it with: muster cache prune --kind=container " + c.fullName
}

// create fills the cache entry of a new container.
func (c *namedContainer) create(ctx context.Context, source *imageSource, options *job.Container, dir string) error {
	if options.NameMode == job.NameExec {
		return c.notRunningError()
	}
	if options.Image == "" {
		return fmt.Errorf("a container with name %q does not exist on this node, and --container-image is not set", c.name)
	}
	img, err := source.open(ctx)
	if err != nil {
		return err
	}
	c.image = img
	return describe(dir, origin{Requested: options.Image, Source: img.Source, Version: img.Version})
}

func (c *namedContainer) notRunningError() error {
	return fmt.Errorf("container %q is not running; omit :exec from --container-name to start it", c.name)
}

// reopenImage opens the image of an existing container. As with pyxis, that image takes precedence over
// the requested image.
func (c *namedContainer) reopenImage(ctx context.Context, source *imageSource, requested string, notify func(string)) error {
	from, err := readOrigin(c.entry.Dir)
	if err == nil {
		c.image, err = source.reopen(ctx, from.Source, from.Version)
	}
	if err != nil {
		return fmt.Errorf("open the image of container %q: %w; %s", c.name, err, c.removalHint())
	}
	if c.image.Version != from.Version {
		return fmt.Errorf("%s has changed since container %q was created from it; %s", from.Requested, c.name, c.removalHint())
	}
	if requested != "" && requested != from.Requested {
		notify(fmt.Sprintf("warning: reusing container %q, which was created from %s and not from %s; %s", c.name, from.Requested, requested, c.removalHint()))
	}
	return nil
}

// attach mounts the container's root file system. It also returns a running instance if the step should
// join one, and nil if the step needs its own.
func (c *namedContainer) attach(ctx context.Context, spec *container.Spec, newPaths []string, notify func(string)) (*rootFS, *instance, error) {
	root, err := newRootFS(c.store, c.image)
	if err != nil {
		return nil, nil, err
	}
	root.changesDir = c.entry.Dir
	running, mount, err := c.findRunning()
	if err != nil {
		return nil, nil, err
	}
	joined, err := c.selectInstance(running, spec)
	if err != nil {
		return nil, nil, err
	}
	if joined != nil {
		for _, option := range joined.Settings.conflicts(&spec.Options) {
			notify("warning: ignoring " + option + " when attaching to a running container; append :no_exec to --container-name to apply it")
		}
	}
	if mount == nil && c.isUnnamed {
		return nil, nil, fmt.Errorf("the step of container %q has ended", c.name)
	}
	if mount == nil {
		if err := root.mountOverlay(newPaths); err != nil {
			return nil, nil, err
		}
		return root, nil, root.removeTransient(ctx)
	}
	defer mount.Close()
	return root, joined, root.attach(mount)
}

// findRunning returns the instances that other monitors serve, and a detached mount of their common root
// file system, or nil if there are none. It removes the sockets of monitors that have exited.
func (c *namedContainer) findRunning() (running []*instance, mount *os.File, err error) {
	dir := filepath.Join(c.entry.Dir, monitorsDir)
	sockets, err := os.ReadDir(dir)
	if err != nil {
		return nil, nil, err
	}
	for _, socket := range sockets {
		path := filepath.Join(dir, socket.Name())
		inst, root, err := requestInstance(path)
		if errors.Is(err, errMonitorExited) {
			os.Remove(path)
			continue
		}
		if err != nil {
			return nil, nil, fmt.Errorf("container %q is in use by a step that does not respond, possibly because it is suspended: %w; use another name", c.name, err)
		}
		running = append(running, inst)
		mount.Close()
		mount = root
	}
	return running, mount, nil
}

func requestInstance(socket string) (*instance, *os.File, error) {
	conn, err := dial(socket)
	if err != nil {
		return nil, nil, err
	}
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(shareTimeout))
	return call(conn, requestShare, func(string) {})
}

// selectInstance returns the running instance that a step joins, or nil. As with pyxis, the step's options do not
// prevent that, but a lack of isolation is an error. Unless it specifies :exec, it joins only its own job, because the
// container of another job lacks this job's devices and files.
func (c *namedContainer) selectInstance(running []*instance, spec *container.Spec) (*instance, error) {
	mode := spec.Options.NameMode
	candidates := slices.DeleteFunc(slices.Clone(running), func(inst *instance) bool { return inst.Attempt != spec.Attempt })
	if len(candidates) == 0 && mode == job.NameExec {
		if len(running) == 0 {
			return nil, c.notRunningError()
		}
		candidates = running
	}
	if len(candidates) == 0 || mode == job.NameNoExec {
		return nil, nil
	}
	missing := candidates[0].Settings.missingNamespace(&spec.Options)
	candidates = slices.DeleteFunc(slices.Clone(candidates), func(inst *instance) bool { return inst.Settings.missingNamespace(&spec.Options) != "" })
	if len(candidates) == 0 {
		return nil, fmt.Errorf("--container-unshare: container %q is running, but not in a separate %s namespace; append :no_exec to --container-name", c.name, missing)
	}
	return slices.MinFunc(candidates, func(a, b *instance) int {
		return len(a.Settings.conflicts(&spec.Options)) - len(b.Settings.conflicts(&spec.Options))
	}), nil
}

// register creates the socket through which other processes find the monitor of inst, in a container's directory. Its
// name begins with the inode number of the mount namespace, so that List need not wait for a suspended monitor.
func register(dir string, inst *instance) (*net.UnixListener, error) {
	var namespace unix.Stat_t
	if err := unix.Fstat(int(inst.namespaceFiles[slices.Index(inst.Namespaces, "mount")].Fd()), &namespace); err != nil {
		return nil, os.NewSyscallError("fstat", err)
	}
	return listen(filepath.Join(dir, monitorsDir, fmt.Sprintf("%d-%s", namespace.Ino, rand.Text())))
}
