package sandbox

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"muster/noded/container"
	"muster/noded/container/cdi"
	"muster/noded/container/image"
	"muster/noded/data/cache"
)

// reportTimeout is how long the other tasks wait for the first task to print a failure. If they exited
// at once, --kill-on-bad-exit could kill that task before the user sees the message.
const reportTimeout = 2 * time.Second

// jobSignals are the signals that may be sent to all processes of a step. The container must outlive the
// tasks that handle them.
var jobSignals = []os.Signal{unix.SIGHUP, unix.SIGINT, unix.SIGQUIT, unix.SIGTERM, unix.SIGUSR1, unix.SIGUSR2}

// monitor builds the container of one step and serves it to the step's tasks.
type monitor struct {
	dir  string
	spec *container.Spec
	// notices are messages for the reporter, which is the first task that connects.
	notices     chan string
	hasReporter atomic.Bool
	reported    chan struct{} // closed when the first task has disconnected
	stopping    sync.Once
	exit        func()

	ready    chan struct{} // closed when the fields below are final
	err      error
	root     *rootFS
	instance *instance
	entry    *cache.Entry // of a named container; the garbage collector would release it
}

// Monitor builds the container in dir and serves it until Stop is called or the step's processes are
// killed. If failure is not "", it only reports that failure to the tasks.
func Monitor(dir string, spec *container.Spec, failure string) error {
	signal.Ignore(jobSignals...) // unsquashfs inherits this
	inherited := os.NewFile(listenerFD, filepath.Join(dir, socketName))
	listener, err := net.FileListener(inherited)
	inherited.Close()
	if err != nil {
		return fmt.Errorf("descriptor %d is not a socket: %w", listenerFD, err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	m := &monitor{
		dir:      dir,
		spec:     spec,
		notices:  make(chan string, 256),
		reported: make(chan struct{}),
		ready:    make(chan struct{}),
		exit:     cancel,
	}
	go m.serve(ctx, listener.(*net.UnixListener))

	if failure != "" {
		m.err = errors.New(failure)
	} else {
		m.err = cache.ExplainFullDisk(spec.Cache.Dir, m.build(ctx))
	}
	close(m.ready)
	<-ctx.Done()
	if m.root != nil {
		m.root.image.Close()
	}
	return nil
}

// notify queues a line for the user. Until a task connects, it blocks if the queue is full.
func (m *monitor) notify(line string) {
	if line != "" {
		m.notices <- line
	}
}

// isolateMounts lets later mounts on the host, such as automounts, reach this mount namespace, but not the other way.
func isolateMounts() error {
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_SLAVE, ""); err != nil {
		return fmt.Errorf("set mount propagation: %w: %s", err, userNamespaceHint)
	}
	return nil
}

// build sets m.root and m.instance.
func (m *monitor) build(ctx context.Context) error {
	if err := isolateMounts(); err != nil {
		return err
	}
	os.Setenv("HOME", homeDir(m.spec)) // registry credentials are looked up there
	applyEnrootVariables(&m.spec.Options, os.Getenv)
	for _, warning := range loadEnrootConfig(m.spec) {
		if m.spec.FirstNode {
			m.notify("warning: " + warning)
		}
	}
	options := &m.spec.Options
	if shouldSave(m.spec) {
		if err := image.CheckSave(options.Save); err != nil {
			return err
		}
	}
	edits, err := cdi.Resolve(m.spec.Site.CDIDirs, m.spec.Devices)
	if err != nil {
		return err
	}
	newPaths := pathsToCreate(m.spec, edits)
	source, err := newImageSource(m.spec, m.notify)
	if err != nil {
		return err
	}
	if options.Name == "" {
		m.root, err = mountTemporaryRoot(ctx, source, newPaths)
		if err != nil {
			return err
		}
		m.instance, err = createInstance(ctx, m.spec, m.root, edits, m.notify)
		if err != nil {
			return err
		}
		from := origin{Requested: options.Image, Source: m.root.image.Source, Version: m.root.image.Version, Unnamed: m.spec.Name}
		if err := describe(m.root.temp.Dir, from); err != nil {
			return err
		}
		return m.share(ctx, m.root.temp.Dir)
	}

	named, err := openNamed(ctx, source, m.spec, m.notify)
	if err != nil {
		return err
	}
	defer named.unlock()
	m.root, m.instance, err = named.attach(ctx, m.spec, newPaths, m.notify)
	if err != nil {
		return err
	}
	if m.instance == nil {
		m.instance, err = createInstance(ctx, m.spec, m.root, edits, m.notify)
		if err != nil {
			return err
		}
	}
	m.entry = named.entry
	return m.share(ctx, named.entry.Dir)
}

// share lets other steps join the container in dir.
func (m *monitor) share(ctx context.Context, dir string) error {
	listener, err := register(dir, m.instance)
	if err != nil {
		return err
	}
	go m.serve(ctx, listener)
	return nil
}

// serve answers requests until the process exits.
func (m *monitor) serve(ctx context.Context, listener *net.UnixListener) {
	var handlers sync.WaitGroup
	defer handlers.Wait()
	defer listener.Close() // waiting clients must not hang
	for {
		conn, err := listener.AcceptUnix()
		if err != nil {
			return
		}
		handlers.Go(func() {
			defer conn.Close()
			m.handle(ctx, conn)
		})
	}
}

// handle answers one request. It ignores write errors, which mean that the client has been killed.
func (m *monitor) handle(ctx context.Context, conn *net.UnixConn) {
	var req [1]byte
	if _, err := conn.Read(req[:]); err != nil {
		return
	}
	switch request(req[0]) {
	case requestEnter:
		m.handleEnter(conn)
	case requestShare:
		m.handleShare(conn)
	case requestStop:
		m.handleStop(ctx, conn)
	}
}

func (m *monitor) handleEnter(conn *net.UnixConn) {
	isReporter := !m.hasReporter.Swap(true)
	if isReporter {
		defer close(m.reported)
		m.relayNotices(conn)
	}
	<-m.ready
	switch {
	case m.err == nil:
		sendReply(conn, &reply{Instance: m.instance}, m.instance.namespaceFiles...)
	case isReporter:
		sendReply(conn, &reply{Failed: true, Error: m.err.Error()})
		io.Copy(io.Discard, conn) // returns when the task has exited
	default:
		select {
		case <-m.reported:
		case <-time.After(reportTimeout):
		}
		sendReply(conn, &reply{Failed: true})
	}
}

// relayNotices sends notices to a task until the container is ready and none are left.
func (m *monitor) relayNotices(conn *net.UnixConn) {
	for {
		select {
		case line := <-m.notices:
			sendReply(conn, &reply{Notice: line})
		case <-m.ready:
			if len(m.notices) == 0 {
				return
			}
		}
	}
}

func (m *monitor) handleShare(conn *net.UnixConn) {
	<-m.ready
	root, err := m.root.clone()
	if err != nil {
		sendReply(conn, &reply{Failed: true, Error: err.Error()})
		return
	}
	defer root.Close()
	files := append([]*os.File{}, m.instance.namespaceFiles...)
	sendReply(conn, &reply{Instance: m.instance}, append(files, root)...)
}
