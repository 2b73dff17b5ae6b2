package faultfs

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fuse"
)

// Mount makes an empty disk and mounts it at a directory that is there. It needs
// /dev/fuse and root.
func Mount(dir string) (*Disk, error) {
	d := newDisk(dir)
	return d, d.mount()
}

func (d *Disk) mount() error {
	d.mu.Lock()
	d.stopped = false
	d.trap = nil
	d.faults = Faults{}
	d.off = make(chan struct{})
	d.mu.Unlock()
	answers := &files{RawFileSystem: fuse.NewDefaultRawFileSystem(), disk: d, lists: map[uint64][]fuse.DirEntry{}}
	options := &fuse.MountOptions{AllowOther: true, DirectMountStrict: true, FsName: "faultfs", Name: "faultfs",
		DisableXAttrs: true, DisableReadDirPlus: true, MaxWrite: 1 << 20}
	var all fuse.RawFileSystem = home{answers}
	if !d.home {
		all = answers
		options.Options = []string{"default_permissions"}
	}
	server, err := newServer(all, d.dir, options)
	if err != nil {
		return fmt.Errorf("mount a disk at %s: %w", d.dir, err)
	}
	d.server = server
	go server.Serve() // ends when the disk is unmounted
	if err := server.WaitMount(); err != nil {
		return fmt.Errorf("mount a disk at %s: %w", d.dir, err)
	}
	return nil
}

// newServer mounts. No process that is started meanwhile, or later, has the file by which the
// kernel is answered: the disk would not be gone until it ends, and who uses it would wait.
func newServer(all fuse.RawFileSystem, dir string, options *fuse.MountOptions) (*fuse.Server, error) {
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	server, err := fuse.NewServer(all, dir, options)
	if err != nil {
		return nil, err
	}
	const own = "/proc/self/fd"
	list, err := os.ReadDir(own)
	if err != nil {
		return nil, err
	}
	for _, e := range list {
		if to, err := os.Readlink(filepath.Join(own, e.Name())); err == nil && to == "/dev/fuse" {
			fd, _ := strconv.Atoi(e.Name()) // it is a number
			syscall.CloseOnExec(fd)
		}
	}
	return server, nil
}

// PowerLoss forgets what was not synced and mounts the disk again. Those who had
// files on it must be dead. With chance some of what was not synced is there all
// the same, as on a real disk.
func (d *Disk) PowerLoss(chance *rand.Rand) error {
	d.Stop()
	if err := d.Close(); err != nil {
		return err
	}
	d.forget(chance)
	return d.mount()
}

// Close unmounts the disk.
func (d *Disk) Close() error {
	close(d.off)
	if err := d.server.Unmount(); err != nil {
		return fmt.Errorf("unmount the disk at %s: %w", d.dir, err)
	}
	d.server.Wait()
	return nil
}
