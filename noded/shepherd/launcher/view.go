package launcher

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"muster/internal/english"
	"muster/noded/shepherd"
)

const (
	// lossGrace is how long a job's requests hang after the server of its view has died, before they fail. The leader thereby
	// learns the cause before the job's own errors can end it.
	lossGrace = 2 * time.Second
	// viewCheckInterval is how often the shepherd checks that a view is in place. It also does when a process starts or ends.
	viewCheckInterval = 250 * time.Millisecond
)

// view supervises the shepherd.View of one attempt.
type view struct {
	key    shepherd.Key
	spec   *shepherd.View
	onLoss func(shepherd.ViewLoss)
	server handle
	ready  chan []string // receives ViewStatus.Binds, and is closed when the server has ended

	setup     sync.Mutex // held by the launch that starts the server or mounts the view; guards the next two
	isStarted bool
	isMounted bool

	mu     sync.Mutex // never held while a file of the user is accessed
	socket int        // -1 unless the server runs
	device int        // likewise, apart from lossGrace
	table  *os.File   // the mount table of the attempt's namespace; nil unless the view is mounted
	mount  viewMount
	loss   error
	isGone bool // the attempt has been released
}

// viewTable holds the views of attempts.
type viewTable struct {
	onLoss func(shepherd.ViewLoss) // called at most once for a view, and never after forget

	mu  sync.Mutex
	all map[shepherd.Key]*view
}

// get returns the view that s needs, or nil if it needs none.
func (vt *viewTable) get(s *shepherd.Spec) *view {
	if s.MountNamespace.View == nil {
		return nil
	}
	vt.mu.Lock()
	defer vt.mu.Unlock()
	key := s.Key.AttemptKey()
	if vt.all == nil {
		vt.all = map[shepherd.Key]*view{}
	}
	if vt.all[key] == nil {
		vt.all[key] = &view{key: key, spec: s.MountNamespace.View, onLoss: vt.onLoss, ready: make(chan []string, 1), socket: -1, device: -1}
	}
	return vt.all[key]
}

// verify reports the loss of an attempt's view, if it has one that is no longer in place.
func (vt *viewTable) verify(k shepherd.Key) {
	vt.mu.Lock()
	v := vt.all[k.AttemptKey()]
	vt.mu.Unlock()
	if v != nil {
		v.verify()
	}
}

// forget ends the view of an attempt that has no processes left.
func (vt *viewTable) forget(k shepherd.Key) {
	vt.mu.Lock()
	v := vt.all[k]
	delete(vt.all, k)
	vt.mu.Unlock()
	if v == nil {
		return
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.isGone = true
	v.server.kill() // watch releases the rest
}

// lose records why the view is unusable, unless an earlier reason is known, and returns the reason.
func (v *view) lose(err error) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.loss == nil {
		v.loss = err
		if !v.isGone {
			v.onLoss(shepherd.ViewLoss{Key: v.key, Text: english.Clip(err.Error(), 1000)})
		}
	}
	return v.loss
}

// verify returns an error if the view is lost. Linux silently removes a mount, or takes it along, if its mount point is deleted
// or renamed in another namespace or by another NFS client. The project's path then leads to live code.
func (v *view) verify() error {
	v.mu.Lock()
	err := v.loss
	if err == nil && v.table != nil {
		var mounts []viewMount
		mounts, err = readViewMounts(v.table)
		if err == nil && !slices.Contains(mounts, v.mount) {
			err = fmt.Errorf("%s was moved, replaced or deleted while the job ran, so that path no longer led to the snapshot", v.spec.Dir)
		}
	}
	v.mu.Unlock()
	if err != nil {
		return v.lose(err)
	}
	return nil
}

// send sends an empty message to the server. If that fails, the server has ended, which watch reports.
func (v *view) send(files ...int) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if shepherd.SendViewMessage(v.socket, &shepherd.ViewStatus{}, files...) != nil {
		v.server.kill()
	}
}

// startView returns the view that s needs, or nil, and starts its server unless that has been done. The thread must be root's,
// and in the node's namespace.
func (t *thread) startView(s *shepherd.Spec) (*view, error) {
	v := t.pool.views.get(s)
	if v == nil {
		return nil, nil
	}
	v.setup.Lock()
	defer v.setup.Unlock()
	if !v.isStarted {
		if err := t.spawnServer(s, v); err != nil {
			return nil, fmt.Errorf("start the server of the job's snapshot: %w", err)
		}
		v.isStarted = true
	}
	return v, nil
}

func (t *thread) spawnServer(s *shepherd.Spec, v *view) error {
	const ours, theirs, device, null = 0, 1, 2, 3
	files := openDirs{-1, -1, -1, -1}
	defer files.close()
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_SEQPACKET|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	copy(files, pair[:])
	if files[device], err = unix.Open(shepherd.FUSEDevice, unix.O_RDWR|unix.O_CLOEXEC, 0); err != nil {
		return fmt.Errorf("open %s: %w", shepherd.FUSEDevice, err)
	}
	if files[null], err = unix.Open(os.DevNull, unix.O_RDWR|unix.O_CLOEXEC, 0); err != nil {
		return err
	}
	if err := shepherd.SendViewMessage(files[ours], v.spec); err != nil {
		return err
	}
	args := shepherd.HelperArgs(v.spec.Server, shepherd.ViewCommand, s.UID, s.GID, s.Groups)
	cmd := &command{spec: &shepherd.Spec{Path: args[0], Args: args}, warn: func(string) {}, files: []uintptr{
		uintptr(files[null]), uintptr(files[null]), uintptr(files[null]),
		shepherd.ViewSocketFD: uintptr(files[theirs]), shepherd.ViewDeviceFD: uintptr(files[device]),
	}}
	if _, err := t.pool.spawner.spawn(cmd, &v.server); err != nil {
		return err
	}
	t.isParent = true
	v.mu.Lock()
	defer v.mu.Unlock()
	v.socket, files[ours] = files[ours], -1
	v.device, files[device] = files[device], -1
	if v.isGone {
		v.server.kill()
	}
	go v.watch(v.socket)
	return nil
}

// watch reports the loss of the view. It returns when the server has ended, and has then closed the view's descriptors.
func (v *view) watch(socket int) {
	v.lose(v.awaitEnd(socket))
	close(v.ready)
	v.mu.Lock()
	isInUse := v.table != nil && !v.isGone
	v.mu.Unlock()
	if isInUse {
		time.Sleep(lossGrace)
	}
	v.mu.Lock()
	openDirs{v.socket, v.device}.close()
	v.table.Close()
	v.socket, v.device, v.table = -1, -1, nil
	v.mu.Unlock()
	v.server.discard()
}

// awaitEnd handles the server's messages, and returns why it has ended.
func (v *view) awaitEnd(socket int) error {
	isReady := false
	for {
		n, _ := unix.Poll([]unix.PollFd{{Fd: int32(socket), Events: unix.POLLIN}}, int(viewCheckInterval.Milliseconds()))
		v.verify()
		if n <= 0 {
			continue
		}
		var status shepherd.ViewStatus
		switch err := shepherd.ReceiveViewMessage(socket, &status, nil); {
		case err == io.EOF:
			return fmt.Errorf("the process that served the snapshot (PID %d) was killed", v.server.pid.Load())
		case err != nil:
			return fmt.Errorf("read from the process that serves the snapshot: %w", err)
		case status.Err != "" || isReady:
			return errors.New(cmp.Or(status.Err, "the process that serves the snapshot has sent an unknown message"))
		}
		isReady = true
		v.ready <- status.Binds
	}
}

// enterView mounts a view unless that has been done, and returns an error unless it works. v may be nil. The thread must be in
// the job's namespace and impersonate the user.
func (t *thread) enterView(s *shepherd.Spec, v *view) error {
	if v == nil {
		return nil
	}
	v.setup.Lock()
	defer v.setup.Unlock()
	if !v.isMounted && v.verify() == nil {
		binds, isReady := <-v.ready // a release ends the wait
		if !isReady {
			return v.verify()
		}
		if err := v.mountFor(s, binds); err != nil {
			defer v.server.kill()
			return v.lose(err)
		}
		v.isMounted = true
	}
	return v.verify()
}
