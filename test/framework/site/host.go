//go:build full

package site

import (
	"os"
	"path/filepath"
	"strconv"
	"time"

	"muster/test/framework/hosts"
)

// SharedDir is the mount point of the network file system. It holds the home directories of the
// directory's users, as in /nethome/bob.
const SharedDir = "/nethome"

// Subdirectories of Site.dir. image.sh depends on their names.
const (
	exportDir     = "export"
	mountDelayDir = "mount-delay"
)

const fstabSetup = "echo 'server:/export " + SharedDir + " sitefs _netdev,x-systemd.mount-timeout=0 0 0' >>/etc/fstab\n"

// Host is a controller, the login host or a compute node. The methods of hosts.Host run commands,
// switch it on and off, and disconnect it. Disconnecting it does not affect SharedDir.
type Host struct {
	*hosts.Host

	site  *Site
	name  string
	setup string // turns the common image into this host's
}

// DelayMount makes mounting SharedDir take d, in whole seconds. It also applies to a mount in progress,
// and the host may be off. PowerOn waits for the mount; BeginBoot does not.
func (h *Host) DelayMount(d time.Duration) error {
	return h.setMountDelay(strconv.Itoa(int(d.Seconds())))
}

// FailMount makes mounting SharedDir fail, until DelayMount or Mount is called.
func (h *Host) FailMount() error { return h.setMountDelay("fail") }

func (h *Host) setMountDelay(value string) error {
	path := filepath.Join(h.site.dir, mountDelayDir, h.name)
	if err := os.WriteFile(path+".new", []byte(value+"\n"), 0o644); err != nil {
		return err
	}
	return os.Rename(path+".new", path)
}

// Mount undoes DelayMount and FailMount, and returns when SharedDir is mounted.
func (h *Host) Mount() error {
	if err := h.DelayMount(0); err != nil {
		return err
	}
	_, err := h.Run("systemctl start " + SharedDir)
	return err
}

// StallMount blocks every access to SharedDir on the host, as an unresponsive server does, until
// ReleaseMount is called. That includes the commands of users whose home is there.
func (h *Host) StallMount() error {
	_, err := h.Run("systemctl kill --signal STOP " + SharedDir)
	return err
}

// ReleaseMount undoes StallMount.
func (h *Host) ReleaseMount() error {
	_, err := h.Run("systemctl kill --signal CONT " + SharedDir)
	return err
}

// BootDiskless boots a compute node that is off from a clean image, in which muster-up.service is
// enabled. It does not wait for the boot or the join.
func (h *Host) BootDiskless() error {
	join := writeFile("/etc/muster/up.conf", `UP_OPTIONS="--role compute `+joinOptions+`"`) +
		writeFile("/etc/muster/secrets/compute.secret", h.site.nodeToken) +
		"chmod 600 /etc/muster/secrets/compute.secret\nsystemctl enable muster-up.service\n"
	if err := h.ResetDisk(join + h.setup); err != nil {
		return err
	}
	return h.BeginBoot()
}
