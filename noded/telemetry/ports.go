package telemetry

import (
	"cmp"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"muster/noded/host/hostio"
)

// counterInterval is the time between reads of the ports' speeds and counters, unless a state
// changes. Most InfiniBand counters cost a firmware command each, so only states are read at every
// poll.
const counterInterval = 5 * time.Second

// LinkDownsCounter is the name of an RDMA port's LinkDowns in its FullCounters.
const LinkDownsCounter = "link_downed"

// Directories of the network interfaces and of the RDMA devices.
const (
	netClass  = "sys/class/net"
	rdmaClass = "sys/class/infiniband"
)

// portReader reads the network interfaces and InfiniBand ports of a host.
//
// It does not use procfs's InfiniBandDevice, which reads every counter of every port of a device.
type portReader struct {
	host    hostio.Host
	ignores func(port string) bool

	ports     []Port // the result of the last complete read
	countedAt time.Time
	internal  map[string]bool // the results of isInternal
}

// newPortReader returns a reader that reads no file of the ports that it ignores.
func newPortReader(host hostio.Host, ignores func(port string) bool) *portReader {
	return &portReader{host: host, ignores: ignores, internal: map[string]bool{}}
}

// expireCounters makes the next read a complete one.
func (r *portReader) expireCounters() { r.countedAt = time.Time{} }

// read returns the ports. The caller must not modify them.
func (r *portReader) read(now time.Time) []Port {
	if now.Sub(r.countedAt) < counterInterval && !slices.ContainsFunc(r.ports, r.hasChanged) {
		return r.ports
	}
	r.countedAt = now
	r.ports = slices.Concat(r.readInterfaces(), r.readRDMA())
	return r.ports
}

func (r *portReader) hasChanged(p Port) bool { return r.ignores(p.Name) || r.readState(&p) != p.State }

// dirOf returns the directory of p in sysfs.
func dirOf(p *Port) string {
	if !p.RDMA {
		return path.Join(netClass, p.Name)
	}
	device, number, _ := strings.Cut(p.Name, "/")
	return path.Join(rdmaClass, device, "ports", number)
}

// readState returns the kernel's name for the state of p, or "" if the port does not exist.
func (r *portReader) readState(p *Port) string {
	if !p.RDMA {
		return r.host.Text(dirOf(p) + "/operstate")
	}
	_, state, _ := strings.Cut(r.host.Text(dirOf(p)+"/state"), ": ") // such as "4: ACTIVE"
	return state
}

// readInterfaces returns the physical and bonded network interfaces. Other virtual interfaces come
// and go with containers.
func (r *portReader) readInterfaces() []Port {
	var ports []Port
	var traffic map[string][]*uint64
	for _, name := range r.host.Names(netClass) {
		p := Port{Name: name}
		dir := dirOf(&p)
		if name == "lo" || r.ignores(name) {
			continue
		}
		p.IsBond = r.host.Exists(dir + "/bonding")
		target, _ := fs.ReadLink(r.host.FS, dir)
		if strings.Contains(target, "/virtual/") && !p.IsBond || r.isOnSkippedDevice(dir) {
			continue
		}
		if p.State = r.readState(&p); p.State == "" {
			continue
		}
		p.Up = p.State == "up" || p.State == "unknown" // drivers without carrier detection report unknown
		if megabits := r.host.Number(dir + "/speed"); megabits != nil {
			p.BitsPerSecond = *megabits * 1_000_000
		}
		p.LinkDowns = r.host.Number(dir + "/carrier_down_count")
		if traffic == nil {
			traffic = r.readTraffic()
		}
		const receivedBytes, receiveErrors, sentBytes, sendErrors = 0, 2, 8, 10 // columns in proc_net(5)
		if c := traffic[name]; len(c) > sendErrors {
			p.ReceivedBytes = c[receivedBytes]
			p.SentBytes = c[sentBytes]
			p.Errors = sum(c[receiveErrors], c[sendErrors])
		}
		ports = append(ports, p)
	}
	return ports
}

// isOnSkippedDevice reports whether an interface belongs to an RDMA device of which no port is read. A query of its
// speed would reach the same firmware.
func (r *portReader) isOnSkippedDevice(dir string) bool {
	return slices.ContainsFunc(r.host.Names(dir+"/device/infiniband"), func(device string) bool { return len(r.portsOf(device)) == 0 })
}

// readTraffic returns the counters of each interface.
func (r *portReader) readTraffic() map[string][]*uint64 {
	traffic := map[string][]*uint64{}
	for line := range strings.Lines(r.host.Text("proc/net/dev")) {
		name, counters, _ := strings.Cut(strings.TrimSpace(line), ":")
		for _, field := range strings.Fields(counters) {
			n, err := strconv.ParseUint(field, 10, 64)
			if err != nil {
				break
			}
			traffic[name] = append(traffic[name], &n)
		}
	}
	return traffic
}

// portsOf returns the names of the ports of an RDMA device that are to be read.
func (r *portReader) portsOf(device string) []string {
	var names []string
	for _, number := range r.host.Names(path.Join(rdmaClass, device, "ports")) {
		if name := device + "/" + number; !r.ignores(name) && !r.isInternal(device) {
			names = append(names, name)
		}
	}
	return names
}

// isInternal reports whether an RDMA device is the bridge through which an HGX B200 or later board manages its
// NVSwitches. It carries no job's traffic, and each read of its counters logs a kernel error. NVIDIA's Fabric Manager
// recognizes it by the same mark in its vital product data.
func (r *portReader) isInternal(device string) bool {
	isInternal, isKnown := r.internal[device]
	if !isKnown {
		isInternal = isNVSwitchBridge(r.host, device)
		r.internal[device] = isInternal
	}
	return isInternal
}

func isNVSwitchBridge(host hostio.Host, device string) bool {
	const mellanox = "0x15b3" // other vendors' devices may hang when their product data is read
	dir := path.Join(rdmaClass, device, "device")
	return host.Text(dir+"/vendor") == mellanox && strings.Contains(host.Text(dir+"/vpd"), "SW_MNG")
}

// HasNVSwitchBridge reports whether the host manages NVSwitches through an RDMA device. It is slow.
func HasNVSwitchBridge(host hostio.Host) bool {
	return slices.ContainsFunc(host.Names(rdmaClass), func(device string) bool { return isNVSwitchBridge(host, device) })
}

// readRDMA returns the InfiniBand, RoCE and EFA ports.
func (r *portReader) readRDMA() []Port {
	var ports []Port
	for _, device := range r.host.Names(rdmaClass) {
		for _, name := range r.portsOf(device) {
			p := Port{Name: name, RDMA: true}
			r.readIdentity(&p, path.Join(rdmaClass, device))
			p.State = r.readState(&p)
			p.Up = p.State == "ACTIVE"
			r.readCounters(&p)
			ports = append(ports, p)
		}
	}
	return ports
}

// readIdentity fills in what p is, given the directory of its device.
func (r *portReader) readIdentity(p *Port, dir string) {
	p.Firmware = r.host.Text(dir + "/fw_ver")
	p.IsVirtual = r.host.Exists(dir + "/device/physfn")
	// The second port of a card is a PCI function of its own, and often has no cable on purpose.
	function, _ := fs.ReadLink(r.host.FS, dir+"/device")
	p.Kind = strings.Join([]string{
		readPCIID(r.host, dir+"/device"), r.host.Text(dir + "/board_id"), r.host.Text(dirOf(p) + "/link_layer"),
		path.Ext(function), path.Base(p.Name),
	}, " ")
}

// readCounters reads the files that Linux describes in Documentation/ABI/stable/sysfs-class-infiniband.
func (r *portReader) readCounters(p *Port) {
	dir := dirOf(p)
	rate, _, _ := strings.Cut(r.host.Text(dir+"/rate"), " ") // such as "400 Gb/sec (4X NDR)"
	if gigabits, err := strconv.ParseFloat(rate, 64); err == nil && gigabits > 0 {
		p.BitsPerSecond = uint64(gigabits * 1e9)
	}
	counter := func(name string) *uint64 { return r.host.Number(dir + "/counters/" + name) }
	traffic := func(standard, vendor string) *uint64 {
		const bytesPerWord = 4
		if words := cmp.Or(r.host.Number(dir+"/counters_ext/"+standard+"_64"), counter(standard)); words != nil {
			return new(*words * bytesPerWord)
		}
		return r.host.Number(dir + "/hw_counters/" + vendor) // EFA has no standard counters
	}
	p.ReceivedBytes = traffic("port_rcv_data", "rx_bytes")
	p.SentBytes = traffic("port_xmit_data", "tx_bytes")
	// These counters are narrow, and stay at their maximum (Linux, drivers/infiniband/core/sysfs.c).
	narrow := func(name string, bits int) *uint64 {
		value := counter(name)
		if value != nil && *value == 1<<bits-1 {
			p.FullCounters = append(p.FullCounters, name)
		}
		return value
	}
	p.Errors = sum(narrow("symbol_error", 16), narrow("port_rcv_errors", 16), narrow("link_error_recovery", 8),
		narrow("local_link_integrity_errors", 4), narrow("excessive_buffer_overrun_errors", 4))
	p.LinkDowns = narrow(LinkDownsCounter, 8)
}

// sum adds the counters that are not nil. It returns nil if there are none.
func sum(counters ...*uint64) *uint64 {
	var total *uint64
	for _, c := range counters {
		if c == nil {
			continue
		}
		if total == nil {
			total = new(uint64)
		}
		*total += *c
	}
	return total
}
