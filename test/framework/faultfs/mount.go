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

// Mount mounts a new, empty disk on the existing directory dir. It requires /dev/fuse and root.
func Mount(dir string) (*Disk, error) {
	d := newDisk(dir)
	return d, d.mount()
}

func (d *Disk) mount() error {
	d.mu.Lock()
	d.stopped = false
	d.trap = nil
	d.faults = Faults{}
	d.powerOff = make(chan struct{})
	d.mu.Unlock()
	base := &fileSystem{RawFileSystem: fuse.NewDefaultRawFileSystem(), disk: d, openDirs: map[uint64][]fuse.DirEntry{}}
	options := &fuse.MountOptions{AllowOther: true, DirectMountStrict: true, FsName: "faultfs", Name: "faultfs",
		DisableXAttrs: true, DisableReadDirPlus: true, MaxWrite: 1 << 20}
	var fs fuse.RawFileSystem = homeFS{base}
	if !d.isHome {
		fs = base
		options.Options = []string{"default_permissions"}
	}
	server, err := newServer(fs, d.dir, options)
	if err != nil {
		return fmt.Errorf("mount disk at %s: %w", d.dir, err)
	}
	d.server = server
	go server.Serve() // returns when the disk is unmounted
	if err := server.WaitMount(); err != nil {
		return fmt.Errorf("mount disk at %s: %w", d.dir, err)
	}
	return nil
}

// newServer mounts the file system and keeps child processes, including any forked concurrently,
// from inheriting the /dev/fuse descriptor. An inherited descriptor would keep the mount alive
// until the child exits, and its users would hang.
func newServer(fs fuse.RawFileSystem, dir string, options *fuse.MountOptions) (*fuse.Server, error) {
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	server, err := fuse.NewServer(fs, dir, options)
	if err != nil {
		return nil, err
	}
	const fdDir = "/proc/self/fd"
	list, err := os.ReadDir(fdDir)
	if err != nil {
		return nil, err
	}
	for _, e := range list {
		if target, err := os.Readlink(filepath.Join(fdDir, e.Name())); err == nil && target == "/dev/fuse" {
			fd, _ := strconv.Atoi(e.Name()) // names in /proc/self/fd are always numeric
			syscall.CloseOnExec(fd)
		}
	}
	return server, nil
}

// PowerLoss discards unsynced changes and remounts the disk. All processes with open files on it
// must have exited. If rng is not nil, a random part of the unsynced changes survives, as on a
// real disk.
func (d *Disk) PowerLoss(rng *rand.Rand) error {
	d.Stop()
	if err := d.Close(); err != nil {
		return err
	}
	d.discardUnsynced(rng)
	return d.mount()
}

// Close unmounts the disk.
func (d *Disk) Close() error {
	close(d.powerOff)
	if err := d.server.Unmount(); err != nil {
		return fmt.Errorf("unmount disk at %s: %w", d.dir, err)
	}
	d.server.Wait()
	return nil
}
