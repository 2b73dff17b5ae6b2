package telemetry

import (
	"cmp"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/procfs"
	"github.com/prometheus/procfs/sysfs"
)

// counterInterval is the time between reads of the ports' speeds and counters, unless a state
// changes. Most InfiniBand counters cost a firmware command each, so only states are read at every
// poll.
const counterInterval = 5 * time.Second

// portReader reads the network interfaces and InfiniBand ports of a host.
type portReader struct {
	root       string
	log        *slog.Logger
	ports      []Port // the result of the last complete read
	countedAt  time.Time
	hasWarning bool
}

func newPortReader(root string, log *slog.Logger) *portReader {
	return &portReader{root: root, log: log}
}

// expireCounters makes the next read a complete one.
func (r *portReader) expireCounters() { r.countedAt = time.Time{} }

// read returns the ports. The caller must not modify them.
func (r *portReader) read(now time.Time) []Port {
	if now.Sub(r.countedAt) < counterInterval && !slices.ContainsFunc(r.ports, r.hasChanged) {
		return r.ports
	}
	r.countedAt = now
	r.ports = slices.Concat(r.readInterfaces(), r.readInfiniBand())
	return r.ports
}

func (r *portReader) hasChanged(p Port) bool { return r.readState(p) != p.State }

// readState returns the kernel's name for the state of p, or "" if the port does not exist.
func (r *portReader) readState(p Port) string {
	if !p.RDMA {
		return readText(filepath.Join(r.root, "sys/class/net", p.Name), "operstate")
	}
	device, number, _ := strings.Cut(p.Name, "/")
	text := readText(filepath.Join(r.root, "sys/class/infiniband", device, "ports", number), "state")
	_, state, _ := strings.Cut(text, ": ") // such as "4: ACTIVE"
	return state
}

// readInterfaces returns the physical and bonded network interfaces. Other virtual interfaces come
// and go with containers.
func (r *portReader) readInterfaces() []Port {
	class := filepath.Join(r.root, "sys/class/net")
	entries, _ := os.ReadDir(class) // a host may have no sysfs
	var ports []Port
	var traffic procfs.NetDev
	for _, entry := range entries {
		dir := filepath.Join(class, entry.Name())
		p := Port{Name: entry.Name()}
		p.State = r.readState(p)
		if p.State == "" || p.Name == "lo" || isVirtualInterface(dir) {
			continue
		}
		if traffic == nil {
			traffic = r.readTraffic()
		}
		counters := traffic[p.Name]
		p.IsBond = isBond(dir)
		p.Up = p.State == "up" || p.State == "unknown" // drivers without carrier detection report unknown
		p.BitsPerSecond = sum(readNumber(dir, "speed")) * 1_000_000
		p.LinkDowns = sum(readNumber(dir, "carrier_down_count"))
		p.ReceivedBytes = counters.RxBytes
		p.SentBytes = counters.TxBytes
		p.Errors = counters.RxErrors + counters.TxErrors
		ports = append(ports, p)
	}
	return ports
}

func isVirtualInterface(dir string) bool {
	target, _ := os.Readlink(dir)
	return strings.Contains(target, "/virtual/") && !isBond(dir)
}

func isBond(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, "bonding"))
	return err == nil
}

// readTraffic returns the counters of all interfaces, which are empty if they cannot be read.
func (r *portReader) readTraffic() procfs.NetDev {
	proc, err := procfs.NewFS(filepath.Join(r.root, "proc"))
	if err != nil {
		r.warn(err)
		return procfs.NetDev{}
	}
	traffic, err := proc.NetDev()
	if err != nil {
		r.warn(err)
		return procfs.NetDev{}
	}
	return traffic
}

// readInfiniBand returns the InfiniBand and RoCE ports. A port whose counters cannot be read keeps
// its previous ones.
func (r *portReader) readInfiniBand() []Port {
	sys, err := sysfs.NewFS(filepath.Join(r.root, "sys"))
	if err != nil {
		return nil
	}
	names, _ := sys.InfiniBandClassDevices() // the class is missing on hosts without RDMA
	var ports []Port
	for _, name := range names {
		device, err := sys.InfiniBandDevice(name)
		if err != nil {
			r.warn(err)
			ports = append(ports, r.readInfiniBandStates(name)...)
			continue
		}
		for _, p := range device.Ports {
			c := &p.Counters
			ports = append(ports, Port{
				Name:          name + "/" + strconv.Itoa(int(p.Port)),
				RDMA:          true,
				Up:            p.State == "ACTIVE",
				State:         p.State,
				BitsPerSecond: p.Rate * 8,
				ReceivedBytes: sum(cmp.Or(c.LegacyPortRcvData64, c.PortRcvData)),
				SentBytes:     sum(cmp.Or(c.LegacyPortXmitData64, c.PortXmitData)),
				Errors:        sum(c.SymbolError, c.PortRcvErrors, c.LinkErrorRecovery, c.LocalLinkIntegrityErrors, c.ExcessiveBufferOverrunErrors),
				LinkDowns:     sum(c.LinkDowned),
			})
		}
	}
	slices.SortFunc(ports, func(a, b Port) int { return cmp.Compare(a.Name, b.Name) })
	return ports
}

// readInfiniBandStates returns the ports of a device with new states and their previous counters.
func (r *portReader) readInfiniBandStates(device string) []Port {
	entries, _ := os.ReadDir(filepath.Join(r.root, "sys/class/infiniband", device, "ports"))
	var ports []Port
	for _, entry := range entries {
		p := Port{Name: device + "/" + entry.Name(), RDMA: true}
		if at := slices.IndexFunc(r.ports, func(old Port) bool { return old.Name == p.Name }); at >= 0 {
			p = r.ports[at]
		}
		p.State = r.readState(p)
		p.Up = p.State == "ACTIVE"
		ports = append(ports, p)
	}
	return ports
}

func (r *portReader) warn(err error) {
	if !r.hasWarning {
		r.hasWarning = true
		r.log.Warn("failed to read the counters of a network port", "err", err)
	}
}

// sum adds the counters that are not nil.
func sum(counters ...*uint64) uint64 {
	var total uint64
	for _, c := range counters {
		if c != nil {
			total += *c
		}
	}
	return total
}
