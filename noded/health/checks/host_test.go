package checks

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"muster/gres/gpumon"
	"muster/health"
	"muster/noded/health/checks/kmsg"
)

func (h *host) link(name, target string) {
	path := filepath.Join(h.root, name)
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.Symlink(target, path)); err != nil {
		h.t.Fatal(err)
	}
}

func (h *host) remove(name string) {
	if err := os.RemoveAll(filepath.Join(h.root, name)); err != nil {
		h.t.Fatal(err)
	}
}

func TestKernelLog_OnlyANeededDiskDrains(t *testing.T) {
	lostWrite := func(device string) string {
		return "Buffer I/O error on dev " + device + ", logical block 0, lost async page write"
	}
	const lvm, zfs = "253:0 / / rw - ext4 /dev/mapper/vg-root", "0:30 / / rw - zfs tank/root"
	for _, c := range []struct {
		name, root, text string
		want             health.Action
	}{
		{"unplugged USB disk", lvm, lostWrite("sdb1"), health.ActionRecord},
		{"its file system", lvm, "EXT4-fs (sdb1): Remounting filesystem read-only", health.ActionRecord},
		{"backup disk", lvm, lostWrite("sdc"), health.ActionRecord},
		{"unused NVMe drive", lvm, "nvme nvme2: Disabling device after reset failure: -19", health.ActionRecord},
		{"system's volume", lvm, lostWrite("dm-0"), health.ActionDrain},
		{"array below it", lvm, "md/raid1:md0: Disk failure on sda2, disabling device.", health.ActionDrain},
		{"member that has vanished", lvm, "critical medium error, dev sda, sector 8 op 0x0:(READ)", health.ActionDrain},
		{"scratch disk's controller", lvm, "nvme nvme1: Disabling device after reset failure: -19", health.ActionRepair},
		{"second disk of a listed Btrfs", lvm, lostWrite("sde"), health.ActionDrain},
		{"USB disk beside ZFS", zfs, lostWrite("sdb1"), health.ActionRecord},
		{"briefly plugged disk beside ZFS", zfs, lostWrite("sdz1"), health.ActionRecord},
		{"fixed disk beside ZFS", zfs, lostWrite("sda1"), health.ActionDrain},
	} {
		t.Run(c.name, func(t *testing.T) {
			h := newHost(t)
			h.write("proc/self/mountinfo", "1 0 "+c.root+" rw\n2 1 8:17 / /media/stick rw - ext4 /dev/sdb1 rw\n3 1 8:32 / /backup rw - ext4 /dev/sdc rw\n"+
				"4 1 259:1 / /local rw - xfs /dev/nvme0n1p1 rw\n5 1 0:50 / /data rw - btrfs /dev/sdd rw\n")
			h.link("sys/dev/block/253:0", "../../devices/virtual/block/dm-0")
			h.link(blockClass+"/sdb", "../../devices/pci0000:00/usb2/2-1/block/sdb")
			for _, name := range []string{"dm-0/slaves/md0", "md0/slaves/sda2", "sda/size", "sdc/size", "sdd/size", "sde/size", "nvme0n1/device/nvme1"} {
				h.write(blockClass+"/"+name, "")
			}
			h.write("sys/fs/btrfs/id/devices/sdd", "")
			h.write("sys/fs/btrfs/id/devices/sde", "")
			h.configure(func(c *health.NodeConfig) { c.Mounts = []string{"/data"} })
			h.SetScratch("/local/jobs")
			h.disks.refresh([]string{"/data"})
			for _, name := range []string{"sdb", "sda", "md0/slaves/sda2"} {
				h.remove(blockClass + "/" + name)
			}
			log := &kernelLog{cfg: &h.cfg, gpuErrors: h.gpuErrors, disks: h.disks, live: true}
			log.handleRecord(kmsg.Record{Text: c.text})
			got := h.cfg.Reporter.Findings()
			if len(got) != 1 || new(health.Config).ActionFor(&got[0]) != c.want || got[0].Response().Text == "" {
				t.Errorf("got %+v, want one finding with the action %s", got, c.want)
			}
		})
	}
}

func TestPorts_FullCounters(t *testing.T) {
	const rising, recorded = "link-errors mlx5_0/1 degraded", "link-errors mlx5_0/1 info"
	for _, c := range []struct {
		name   string
		before uint64
		want   string
	}{
		{"filled at once", 0, rising},
		{"nearly full, and filled at once", 65500, rising},
		{"filled over months", 65534, recorded},
		{"found full", 65535, recorded},
	} {
		t.Run(c.name, func(t *testing.T) {
			h := newHost(t)
			port := &h.snapshot.Ports[0]
			set := func(count uint64, seconds int) {
				port.Errors, port.FullCounters = &count, nil
				if count == 65535 {
					port.FullCounters = []string{"symbol_error"}
				}
				h.sample(seconds)
			}
			set(c.before, 5)
			set(65535, 600)
			h.want(c.want)
			h.restart("boot-1")
			h.sample(600)
			h.want(c.want)
			set(0, 90)
			h.want()
		})
	}
}

func TestPorts_FlappingOutlastsItsCounter(t *testing.T) {
	h := newHost(t)
	port := &h.snapshot.Ports[0]
	*port.LinkDowns = 250
	h.sample(1)
	*port.LinkDowns, port.FullCounters = 255, []string{"link_downed"}
	h.sample(1200)
	h.want("link-errors mlx5_0/1 info", "link-flap mlx5_0/1 degraded")
	*port.LinkDowns, port.FullCounters = 0, nil
	h.sample(1)
	h.want()
}

// hgx is a host whose GPUs have joined a fabric.
type hgx struct {
	*host
	probe *fabricManagerProbe
}

func newHGX(t *testing.T, hasSwitches, seesHost bool) *hgx {
	b := &hgx{host: newHost(t)}
	b.probe = &fabricManagerProbe{host: b.Monitor.host}
	for i := range b.snapshot.GPUs {
		b.snapshot.GPUs[i].Sample.Fabric = gpumon.FabricReady
	}
	if hasSwitches {
		b.write("proc/driver/nvidia-nvswitch/devices/0000:05:00.0/information", "")
	}
	if seesHost {
		b.write("proc/2/comm", "kthreadd\n")
	}
	return b
}

func (b *hgx) startManager(pid, parent, uid int) {
	b.write(fmt.Sprint("proc/", pid, "/stat"), fmt.Sprintf("%d (nv-fabricmanage) S %d %s%d 0\n", pid, parent, strings.Repeat("0 ", 17), pid*10))
	b.write(fmt.Sprint("proc/", pid, "/status"), fmt.Sprintf("Name:\tnv-fabricmanage\nUid:\t%d\t%[1]d\n", uid))
}

// check runs the probe and compares its findings, each written as "DEVICE ACTION".
func (b *hgx) check(want ...string) {
	b.t.Helper()
	b.sample(1)
	b.newSource().run(b.now, func(p *poll) { b.probe.run(p, &b.snapshot) })
	var got []string
	for _, f := range b.cfg.Reporter.Active("test") {
		got = append(got, fmt.Sprint(f.Device, " ", new(health.Config).ActionFor(&f)))
		if f.Response().Lookback == 0 || !strings.Contains(f.Summary, "fabric manager") {
			b.t.Errorf("%+v does not explain a crash by the fabric manager", f)
		}
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		b.t.Errorf("findings = %q, want %q", got, want)
	}
}

func TestFabricManager_DiesAndIsRestarted(t *testing.T) {
	b := newHGX(t, true, true)
	b.startManager(100, 1, 0)
	b.startManager(101, 100, 0)
	b.check()
	b.remove("proc/100") // it has become a daemon
	b.check()
	b.remove("proc/101")
	b.startManager(150, 1, 1000) // a user's namesake
	b.check("gpu0 drain", "gpu1 drain")
	b.startManager(200, 1, 0)
	b.check("gpu0 repair", "gpu1 repair")
	b.restart("boot-1")
	b.probe = &fabricManagerProbe{host: b.Monitor.host}
	b.check("gpu0 repair", "gpu1 repair")
	*b.snapshot.GPUs[0].Sample.Resets++
	b.check("gpu1 repair")
	b.restart("boot-2")
	b.check()
}

func TestFabricManager_A100OutlivesARestart(t *testing.T) {
	b := newHGX(t, true, true)
	b.snapshot.GPUs = b.snapshot.GPUs[:1]
	b.snapshot.GPUs[0].Sample.Fabric = ""
	b.startManager(100, 1, 0)
	b.check()
	b.remove("proc/100")
	b.check("gpu0 drain")
	b.startManager(200, 1, 0)
	b.check()
}

func TestFabricManager_IsMissedOnlyWhereItWouldBeSeen(t *testing.T) {
	newHGX(t, true, true).check("gpu0 drain", "gpu1 drain")
	newHGX(t, true, false).check() // a container
	newHGX(t, false, true).check() // a virtual machine without the switches
	rack := newHGX(t, false, true)
	for i := range rack.snapshot.GPUs {
		rack.snapshot.GPUs[i].Sample.Domain = "rack.1"
	}
	rack.check()
}
