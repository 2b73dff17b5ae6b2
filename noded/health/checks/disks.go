package checks

import (
	"io/fs"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/moby/sys/mountinfo"

	"muster/agent/hostcheck"
	"muster/health"
	"muster/noded/host/hostio"
)

// codeOtherDiskError is the code of the disk check for an error that is only recorded.
const codeOtherDiskError = 7

const blockClass = "sys/class/block"

var (
	// The node depends on the file systems that hold systemDirs, and on all that are mounted in systemTrees.
	systemDirs  = []string{"/", "/home", "/opt", "/tmp", "/var", "/var/tmp"}
	systemTrees = []string{"/usr", "/var/lib", "/var/log", "/var/spool"}

	partitionPattern  = regexp.MustCompile(`^(?:(.*\d)p|((?:s|v|xv|h)d[a-z]+))\d+$`)
	controllerPattern = regexp.MustCompile(`^nvme\d+`)
)

// diskMap knows the disks that the node and its jobs depend on. It remembers them, because a disk that fails may have left
// sysfs before its message is read. It is safe for concurrent use.
type diskMap struct {
	host hostio.Host
	// dirs returns the directories that the site has named, and whether that list is complete yet.
	dirs func() ([]string, bool)

	mu       sync.Mutex
	resolved []string        // dirs without symbolic links
	needed   map[string]bool // whole disks, arrays, mapped devices and NVMe controllers
	isUSB    map[string]bool // has every disk that has been seen
}

func newDiskMap(host hostio.Host, dirs func() ([]string, bool)) *diskMap {
	return &diskMap{host: host, dirs: dirs, needed: map[string]bool{}, isUSB: map[string]bool{}}
}

// wholeDisk returns the disk of a partition, and any other name unchanged.
func wholeDisk(name string) string { return partitionPattern.ReplaceAllString(name, "$1$2") }

// refresh looks at the disks while they are there. Unlike excuse, it may block on a file system.
func (d *diskMap) refresh(mountPoints []string) {
	dirs, _ := d.dirs()
	var resolved []string
	for _, dir := range dirs {
		if target, err := filepath.EvalSymlinks(dir); err == nil { // a directory that is missing counts by its name
			resolved = append(resolved, target)
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.resolved = resolved
	d.scan(mountPoints)
}

// excuse turns the fault of a disk into a mere record if nothing depends on that disk. mountPoints is health.mounts.
func (d *diskMap) excuse(f *health.Finding, mountPoints []string) {
	if f.Check != health.CheckDisk && f.Check != health.CheckReadOnly || f.Severity == info {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	disk := wholeDisk(f.Device)
	isComplete := d.scan(mountPoints)
	// Where some file system does not name its disks, as with ZFS or in a container, any fixed disk may be one of them.
	isUSB, wasSeen := d.isUSB[disk]
	isVisitor := isUSB || !wasSeen && strings.HasPrefix(disk, "sd")
	if d.needed[disk] || !isComplete && !isVisitor {
		return
	}
	*f = health.Finding{
		Check: health.CheckDisk, ErrorCode: codeOtherDiskError, Device: f.Device, Severity: info,
		Summary: f.Summary + " (the node does not depend on this disk)", Evidence: f.Evidence,
	}
}

// scan adds the disks that are in use now, and reports whether it could trace every file system to its disks.
func (d *diskMap) scan(mountPoints []string) bool {
	for _, name := range d.host.Names(blockClass) {
		target, _ := fs.ReadLink(d.host.FS, blockClass+"/"+name)
		d.isUSB[wholeDisk(name)] = strings.Contains(target, "/usb")
	}
	for line := range strings.Lines(d.host.Text("proc/swaps")) {
		if source, _, _ := strings.Cut(line, " "); strings.HasPrefix(source, "/dev/") {
			d.addDevice(path.Base(source))
		}
	}
	mounts, err := mountinfo.GetMountsFromReader(strings.NewReader(d.host.Text("proc/self/mountinfo")), nil)
	dirs, isComplete := d.dirs()
	isComplete = isComplete && err == nil
	trees := slices.Concat(systemTrees, dirs, d.resolved, mountPoints)
	for _, dir := range slices.Concat(systemDirs, trees) {
		m := mountOf(mounts, dir)
		isComplete = m != nil && d.addMount(m) && isComplete
	}
	for _, m := range mounts {
		if slices.ContainsFunc(trees, func(dir string) bool { return dir != "/" && isBelow(m.Mountpoint, dir) }) && m.Major != 0 {
			d.addMount(m)
		}
	}
	return isComplete
}

func isBelow(name, dir string) bool {
	return strings.HasPrefix(name+"/", strings.TrimSuffix(dir, "/")+"/")
}

// mountOf returns the mount that holds dir, or nil.
func mountOf(mounts []*mountinfo.Info, dir string) (found *mountinfo.Info) {
	for _, m := range mounts {
		if isBelow(dir, m.Mountpoint) && (found == nil || len(m.Mountpoint) >= len(found.Mountpoint)) {
			found = m
		}
	}
	return found
}

// addMount adds the disks of a file system, and reports whether those are all.
func (d *diskMap) addMount(m *mountinfo.Info) bool {
	if hostcheck.IsNetworkFileSystem(m.FSType) || slices.Contains([]string{"tmpfs", "ramfs", "autofs"}, m.FSType) {
		return true
	}
	// Btrfs has a device number of its own, and a disk that is gone has lost its link.
	name, err := fs.ReadLink(d.host.FS, "sys/dev/block/"+strconv.Itoa(m.Major)+":"+strconv.Itoa(m.Minor))
	if err != nil {
		if !strings.HasPrefix(m.Source, "/dev/") {
			return false
		}
		if name, err = fs.ReadLink(d.host.FS, m.Source[1:]); err != nil { // a link in /dev/mapper
			name = m.Source
		}
	}
	name = path.Base(name)
	members := []string{name}
	for _, id := range d.host.Names("sys/fs/btrfs") {
		if devices := d.host.Names("sys/fs/btrfs/" + id + "/devices"); slices.Contains(devices, name) {
			members = devices
		}
	}
	isComplete := true
	for _, member := range members {
		isComplete = d.addDevice(member) && isComplete
	}
	return isComplete
}

// addDevice adds a block device and all that it is made of, and reports whether sysfs has shown those.
func (d *diskMap) addDevice(name string) bool {
	disk := wholeDisk(name)
	dir := blockClass + "/" + disk
	d.needed[disk] = true
	if strings.HasPrefix(disk, "nvme") { // its device is its controller, or a subsystem that lists several
		device, _ := fs.ReadLink(d.host.FS, dir+"/device")
		for _, entry := range append(d.host.Names(dir+"/device"), path.Base(device), disk) {
			d.needed[controllerPattern.FindString(entry)] = true
		}
		for _, route := range d.host.Names(dir + "/multipath") {
			d.needed[route] = true
		}
	}
	isComplete := d.host.Exists(dir) && !strings.HasPrefix(disk, "loop")
	for _, lower := range d.host.Names(dir + "/slaves") {
		isComplete = d.addDevice(lower) && isComplete
	}
	return isComplete
}
