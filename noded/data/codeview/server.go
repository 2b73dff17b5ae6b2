// Package codeview is the FUSE server that shows a job its snapshot at the project's own path. It runs as the job's user, and
// the shepherd mounts it; see shepherd.View.
//
// The files that the snapshot lists are frozen: they come from the store. Everything else is read and written in the real folder.
// A frozen file thaws, and is a real file from then on, when a job changes it. The server keeps no data of its own, so what it
// has acknowledged is in the real folder.
package codeview

import (
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"strconv"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"muster/internal/wire"
	"muster/noded/shepherd"
)

// Main implements shepherd.ViewCommand. It returns when the view can no longer be served, or the shepherd has gone.
func Main(io.Reader, io.Writer) error {
	err := serve()
	if err != nil {
		shepherd.SendViewMessage(shepherd.ViewSocketFD, &shepherd.ViewStatus{Err: err.Error()}) // fails only without a shepherd
	}
	return err
}

func serve() error {
	// Whatever fs.suid_dumpable says, the user must not get at the device.
	if err := unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0); err != nil {
		return err
	}
	unix.Umask(0) // the kernel has applied that of the caller
	var spec shepherd.View
	if err := receive(&spec, nil); err != nil {
		return err
	}
	ended := make(chan error, 1)
	end := func(err error) {
		select {
		case ended <- err:
		default:
		}
	}
	output := new(notices)
	p, err := openProject(&spec, output, end)
	if err != nil {
		return err
	}
	if err := shepherd.SendViewMessage(shepherd.ViewSocketFD, &shepherd.ViewStatus{Binds: p.binds(spec.NoBind)}); err != nil {
		return err
	}
	if err := receive(new(shepherd.ViewStatus), nil); err != nil {
		return err
	}
	server, err := newServer(p, "/dev/fd/"+strconv.Itoa(shepherd.ViewDeviceFD), fuse.MountOptions{})
	if err != nil {
		return fmt.Errorf("serve the snapshot: %w", err)
	}
	go func() {
		server.Serve()
		end(fmt.Errorf("%s was unmounted, replaced or deleted while the job ran, so that path no longer led to the snapshot", spec.Dir))
	}()
	go func() {
		for {
			stderr := -1
			if err := receive(new(shepherd.ViewStatus), &stderr); err != nil {
				end(err)
				return
			}
			output.attach(os.NewFile(uintptr(stderr), "stderr"))
		}
	}()
	return <-ended
}

func receive(m wire.Message, file *int) error {
	for {
		if err := shepherd.ReceiveViewMessage(shepherd.ViewSocketFD, m, file); !errors.Is(err, unix.EINTR) {
			return err
		}
	}
}

// newServer returns the server of a project. options says how to mount it.
func newServer(p *project, mountPoint string, options fuse.MountOptions) (*fuse.Server, error) {
	options.MaxWrite = shepherd.MaxViewTransferBytes
	options.MaxBackground = 64
	options.EnableLocks = true
	options.DisableXAttrs = true      // or each write would first ask for the file's capabilities
	options.DisableReadDirPlus = true // the attributes of real files are not cached anyway
	options.DisabledCapabilities = fuse.CAP_PASSTHROUGH
	options.ExtraCapabilities = fuse.CAP_ATOMIC_O_TRUNC
	options.Logger = log.New(io.Discard, "", 0)
	options.PanicHandler = func(cause any) fuse.Status {
		p.fail(fmt.Errorf("the process that served the snapshot has crashed: %v", cause))
		return fuse.EIO
	}
	never := time.Duration(0)
	nodes := fs.NewNodeFS(&node{project: p, isListedDir: true}, &fs.Options{
		MountOptions: options, EntryTimeout: &never, AttrTimeout: &never, NullPermissions: true,
		RootStableAttr: &fs.StableAttr{Ino: p.dirs[""].inode},
	})
	return fuse.NewServer(closeWatcher{nodes}, mountPoint, &options)
}
