package telemetry

import (
	"io/fs"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/google/go-cmp/cmp"

	"muster/gres"
	"muster/noded/host/hostio"
)

// fakeHost returns a host with the given files. A content that begins with "-> " makes a symbolic link.
func fakeHost(files map[string]string) (hostio.Host, fstest.MapFS) {
	tree := fstest.MapFS{}
	for name, content := range files {
		tree[name] = &fstest.MapFile{Data: []byte(content)}
		if target, isLink := strings.CutPrefix(content, "-> "); isLink {
			tree[name] = &fstest.MapFile{Data: []byte(target), Mode: fs.ModeSymlink}
		}
	}
	return hostio.Host{FS: tree}, tree
}

func count(n uint64) *uint64 { return &n }

func ignoreNone(string) bool { return false }

func TestPortReader(t *testing.T) {
	const ib, efa = rdmaClass + "/mlx5_0/ports/1/", rdmaClass + "/rdmap79s0/ports/1/"
	host, files := fakeHost(map[string]string{
		rdmaClass + "/mlx5_0/fw_ver": "28.39", rdmaClass + "/mlx5_0/board_id": "MT_1",
		ib + "state": "4: ACTIVE", ib + "rate": "400 Gb/sec (4X NDR)", ib + "link_layer": "InfiniBand",
		ib + "counters/port_rcv_data": "10", ib + "counters/port_xmit_data": "20", ib + "counters/symbol_error": "1",
		ib + "counters/port_rcv_errors": "2", ib + "counters/link_downed": "4", ib + "counters/link_error_recovery": "N/A (no PMA)",
		efa + "state": "4: ACTIVE", efa + "hw_counters/rx_bytes": "7", efa + "hw_counters/tx_bytes": "9",
		netClass + "/eth0/operstate": "up", netClass + "/eth0/speed": "25000", netClass + "/eth0/carrier_down_count": "1",
		netClass + "/lo/operstate": "unknown",
		netClass + "/veth1":        "-> ../../devices/virtual/net/veth1", "sys/devices/virtual/net/veth1/operstate": "up",
		"proc/net/dev": "header\nheader\n  eth0: 100 1 2 0 0 0 0 0 200 1 3 0 0 0 0 0",
	})
	reader := newPortReader(host, ignoreNone)
	now := time.Now()
	want := []Port{
		{Name: "eth0", Up: true, State: "up", BitsPerSecond: 25e9, ReceivedBytes: count(100), SentBytes: count(200), Errors: count(5), LinkDowns: count(1)},
		{
			Name: "mlx5_0/1", RDMA: true, Up: true, State: "ACTIVE", BitsPerSecond: 400e9, Kind: " MT_1 InfiniBand  1", Firmware: "28.39",
			ReceivedBytes: count(40), SentBytes: count(80), Errors: count(3), LinkDowns: count(4),
		},
		{Name: "rdmap79s0/1", RDMA: true, Up: true, State: "ACTIVE", Kind: "    1", ReceivedBytes: count(7), SentBytes: count(9)},
	}
	if diff := cmp.Diff(want, reader.read(now)); diff != "" {
		t.Errorf("ports (-want +got):\n%s", diff)
	}
	// A change of state is seen at once, even if the port's other files have become unreadable.
	files[ib+"state"].Data = []byte("1: DOWN")
	delete(files, ib+"counters/link_downed")
	want[1].Up = false
	want[1].State = "DOWN"
	want[1].LinkDowns = nil
	if diff := cmp.Diff(want, reader.read(now)); diff != "" {
		t.Errorf("after the link went down (-want +got):\n%s", diff)
	}
}

func TestPortReader_NamesFullCounters(t *testing.T) {
	const dir = rdmaClass + "/mlx5_0/ports/1/"
	host, _ := fakeHost(map[string]string{
		dir + "state": "4: ACTIVE", dir + "counters/symbol_error": "65535", dir + "counters/port_rcv_errors": "255",
		dir + "counters/local_link_integrity_errors": "15", dir + "counters/link_downed": "255",
	})
	want := []string{"symbol_error", "local_link_integrity_errors", "link_downed"}
	if diff := cmp.Diff(want, newPortReader(host, ignoreNone).read(time.Now())[0].FullCounters); diff != "" {
		t.Errorf("full counters (-want +got):\n%s", diff)
	}
}

func TestPortReader_DoesNotTouchSkippedPorts(t *testing.T) {
	files := map[string]string{rdmaClass + "/mlx5_2/device/vendor": "0x15b3", rdmaClass + "/mlx5_2/device/vpd": "\x82SMDL=SW_MNG"}
	for _, n := range []string{"0", "1", "2"} {
		files[rdmaClass+"/mlx5_"+n+"/ports/1/state"] = "4: ACTIVE"
		files[rdmaClass+"/mlx5_"+n+"/ports/1/counters/link_downed"] = "0"
		files[netClass+"/ib"+n+"/operstate"] = "up"
		files[netClass+"/ib"+n+"/speed"] = "100"
		files[netClass+"/ib"+n+"/device/infiniband/mlx5_"+n+"/uevent"] = ""
	}
	source, _ := fakeHost(files)
	host, recording := hostio.Record(source)
	newPortReader(host, func(port string) bool { return port == "mlx5_1/1" }).read(time.Now())
	want := []string{
		rdmaClass + "/mlx5_0/ports/1/counters/link_downed", rdmaClass + "/mlx5_0/ports/1/state",
		rdmaClass + "/mlx5_2/device/vendor", rdmaClass + "/mlx5_2/device/vpd", netClass + "/ib0/operstate", netClass + "/ib0/speed",
	}
	if diff := cmp.Diff(want, slices.Sorted(maps.Keys(recording.Files))); diff != "" {
		t.Errorf("files read (-want +got):\n%s", diff)
	}
}

func TestReadPCI(t *testing.T) {
	const slotted = "sys/devices/pci0000:00/0000:00:01.0/a/"
	host, files := fakeHost(map[string]string{
		pciDevices + "/a":  "-> ../../../devices/pci0000:00/0000:00:01.0/a",
		slotted + "vendor": "0x19e5", slotted + "device": "0xd802",
		slotted + "current_link_width": "16", slotted + "max_link_width": "16",
		slotted + "current_link_speed": "2.5 GT/s PCIe", slotted + "max_link_speed": "32.0 GT/s PCIe",
		pciDevices + "/0000:00:01.0/max_link_width": "8", pciDevices + "/0000:00:01.0/max_link_speed": "16 GT/s",
		pciDevices + "/0000:00:01.0/current_link_width": "4",
		pciDevices + "/silent/current_link_width":       "63",
		pciDevices + "/asleep/current_link_width":       "63", pciDevices + "/asleep/power/runtime_status": "suspended",
		pciDevices + "/virtual/current_link_width": "0", pciDevices + "/virtual/current_link_speed": "Unknown",
	})
	gpus := wholeGPUs("npu", gres.Ascend, "a", "silent", "asleep", "virtual", "gone", "")
	want := map[string]*PCIState{
		"a":      {ID: "19e5:d802", Width: count(4), MaxWidth: count(8), Generation: count(1), MaxGeneration: count(4)},
		"silent": {Silent: true}, "asleep": {}, "virtual": {}, "gone": {Gone: true},
	}
	if diff := cmp.Diff(want, readPCI(host, gpus)); diff != "" {
		t.Errorf("states (-want +got):\n%s", diff)
	}
	clear(files)
	if got := readPCI(host, gpus); got != nil {
		t.Errorf("got %v without sysfs, want no states", got)
	}
}
