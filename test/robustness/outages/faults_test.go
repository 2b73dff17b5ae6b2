//go:build full

package outages

import (
	"errors"
	"fmt"
	"net"
	"runtime"
	"strings"
	"sync/atomic"

	"golang.org/x/net/dns/dnsmessage"
	"golang.org/x/sys/unix"
)

// inNetwork calls open in a host's network namespace, to which the sockets that it opens then belong.
func (l *lab) inNetwork(host string, open func() error) error {
	fd, err := unix.Open(fmt.Sprintf("/proc/%d/ns/net", l.namespaces(host).pid), unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	result := make(chan error)
	go func() {
		runtime.LockOSThread() // never unlocked, so that the thread ends with the goroutine
		if err := unix.Setns(fd, unix.CLONE_NEWNET); err != nil {
			result <- err
			return
		}
		result <- open()
	}()
	return <-result
}

// nameServer resolves the names of the hosts.
type nameServer struct {
	isDown atomic.Bool // it ignores all queries
}

func (l *lab) serveNames(ip string) *nameServer {
	var socket *net.UDPConn
	l.check(l.inNetwork(hub, func() (err error) {
		socket, err = net.ListenUDP("udp4", &net.UDPAddr{IP: net.ParseIP(ip), Port: 53})
		return err
	}))
	l.t.Cleanup(func() { socket.Close() })
	s := new(nameServer)
	go func() { // ends when the socket is closed
		for query := make([]byte, 1500); ; {
			n, from, err := socket.ReadFrom(query)
			if errors.Is(err, net.ErrClosed) {
				return
			}
			if answer, err := answerQuery(query[:n]); err == nil && !s.isDown.Load() {
				socket.WriteTo(answer, from)
			}
		}
	}()
	return s
}

func answerQuery(query []byte) ([]byte, error) {
	var m dnsmessage.Message
	if err := m.Unpack(query); err != nil || len(m.Questions) != 1 {
		return nil, errors.New("malformed query")
	}
	m.Response, m.Authoritative, m.RecursionAvailable = true, true, true
	q := m.Questions[0]
	switch ip := net.ParseIP(address(strings.TrimSuffix(q.Name.String(), "."))); {
	case ip == nil:
		m.RCode = dnsmessage.RCodeNameError
	case q.Type == dnsmessage.TypeA:
		m.Answers = []dnsmessage.Resource{{
			Header: dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class, TTL: 60}, Body: &dnsmessage.AResource{A: [4]byte(ip.To4())},
		}}
	}
	return m.Pack()
}

// dropAt makes a host silently drop the incoming packets that match an expression of nftables, until mend is called.
func (l *lab) dropAt(host, match string) {
	l.t.Helper()
	l.root(host, `nft 'add table ip fault; add chain ip fault input { type filter hook input priority 0; }; add rule ip fault input iif eth0 %s drop'`, match)
}

// drop loses the packets from one host to others.
func (l *lab) drop(from string, to ...string) {
	l.t.Helper()
	for _, host := range to {
		l.dropAt(host, "ip saddr "+address(from))
	}
}

// sever is like drop in both directions.
func (l *lab) sever(host string, others ...string) {
	l.t.Helper()
	for _, other := range others {
		l.drop(host, other)
		l.drop(other, host)
	}
}

// mend undoes dropAt on all hosts.
func (l *lab) mend() {
	l.t.Helper()
	for _, host := range l.all() {
		l.root(host, "nft 'add table ip fault; delete table ip fault'")
	}
}

// unplug takes hosts off the switch, until plug is called.
func (l *lab) unplug(hosts ...string) (plug func()) {
	set := func(master string) {
		for _, host := range hosts {
			l.root(hub, "ip link set v%s %s", host, master)
		}
	}
	set("nomaster")
	return func() { set("master br0") }
}

// narrow makes the switch port of a host lose the packets above 1500 bytes, until widen is called.
func (l *lab) narrow(host string) (widen func()) {
	l.root(hub, "ip link set v%s mtu 1500", host)
	for _, other := range l.all() {
		l.dropAt(other, "ip saddr "+address(host)+" ip length > 1500")
	}
	return func() {
		l.root(hub, "ip link set v%s mtu %d", host, l.options.mtu)
		l.mend()
	}
}

// forgetConnections drops the packets of all established connections, as a firewall does that has lost its state.
func (l *lab) forgetConnections() {
	for _, host := range l.all() {
		var connections []string
		for line := range strings.Lines(l.root(host, "ss -Htn state established")) {
			fields := strings.Fields(line)
			_, localPort, _ := net.SplitHostPort(fields[2])
			peer, peerPort, _ := net.SplitHostPort(fields[3])
			if ip := net.ParseIP(peer).To4(); ip != nil && !ip.IsLoopback() {
				connections = append(connections, fmt.Sprintf("%s . %s . %s", ip, peerPort, localPort))
			}
		}
		l.dropAt(host, "ip saddr . tcp sport . tcp dport { "+strings.Join(connections, ", ")+" }")
	}
}

// freeze makes the writes to a host's data hang, until thaw is called.
func (l *lab) freeze(host string) (thaw func()) {
	disk := l.path(host, "disk")
	l.root(hub, "mountpoint -q %[1]s; fsfreeze -f %[1]s", disk) // never freeze the test's own file system
	return func() { l.root(hub, "fsfreeze -u %s", disk) }
}

// cloneHost is the machine on which a copy of a node runs.
const cloneHost = "n9"

// clone boots a copy of a node's disk on a machine with another address, until remove is called.
func (l *lab) clone(node string) (remove func()) {
	l.root(hub, "mkdir %[2]s; cp -a %[1]s/certs %[1]s/disk %[2]s; rm %[2]s/disk/data/cgroups", l.path(node), l.path(cloneHost))
	l.boot(cloneHost, node)
	l.root(cloneHost, "mount -t tmpfs -o ro none /sys/fs/cgroup") // the machines share a kernel, but must not share cgroups
	l.startDaemons(cloneHost)
	return func() { l.powerOff(cloneHost) }
}

// saveDisk copies a controller's data, as a snapshot of its machine does. restore puts it back while the controller is off.
func (l *lab) saveDisk(host string) (restore func()) {
	data, saved := l.path(host, "disk/data"), l.path(host, "saved")
	l.signal(host, "ctld", "STOP")
	l.root(hub, "cp -a --sparse=always %s %s", data, saved)
	l.signal(host, "ctld", "CONT")
	return func() { l.root(hub, "rm -r %[1]s; mv %[2]s %[1]s", data, saved) }
}
