package x11

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
)

// BasePort is the TCP port of display 0.
const BasePort = 6000

// Display is the user's X server.
type Display struct {
	name   string // value of DISPLAY
	number int
	addrs  []netip.Addr // empty for a Unix socket
	cookie []byte
}

// FindDisplay returns the display that DISPLAY names, with its cookie from the user's authority
// file. Errors begin with Slurm's message.
func FindDisplay(getenv func(name string) string) (*Display, error) {
	d := &Display{name: getenv("DISPLAY")}
	if d.name == "" {
		return nil, errors.New("No DISPLAY variable set, cannot setup x11 forwarding.")
	}
	colon := strings.LastIndexByte(d.name, ':')
	text, _, _ := strings.Cut(d.name[colon+1:], ".")
	number, err := strconv.ParseUint(text, 10, 15)
	if colon < 0 || err != nil {
		return nil, errors.New("Error parsing DISPLAY environment variable. Cannot use X11 forwarding.")
	}
	d.number = int(number)
	if host := d.name[:colon]; host == "" || host == "unix" || strings.HasSuffix(host, "/unix") {
		if _, err := os.Stat(d.socketPath()); err != nil {
			return nil, fmt.Errorf("Cannot stat() local X11 socket `%s`", d.socketPath())
		}
	} else if d.addrs, err = lookUpHost(host); err != nil {
		return nil, fmt.Errorf("Cannot use X11 forwarding: resolve the host of DISPLAY=%s: %w", d.name, err)
	}
	path := cmp.Or(getenv("XAUTHORITY"), filepath.Join(getenv("HOME"), ".Xauthority"))
	authority, err := os.ReadFile(path)
	if err == nil {
		host, _ := os.Hostname() // without it, only entries for any host match
		err = d.selectCookie(parseAuthority(authority), []string{host, cmp.Or(getenv("XAUTHLOCALHOSTNAME"), host)})
	}
	if err != nil {
		return nil, fmt.Errorf("x11_get_xauth: Could not retrieve magic cookie. Cannot use X11 forwarding. (%w)", err)
	}
	return d, nil
}

func (d *Display) socketPath() string { return "/tmp/.X11-unix/X" + strconv.Itoa(d.number) }

// lookUpHost returns the addresses of a host name or address literal.
func lookUpHost(host string) ([]netip.Addr, error) {
	if host == "localhost" {
		return []netip.Addr{netip.AddrFrom4([4]byte{127, 0, 0, 1}), netip.IPv6Loopback()}, nil
	}
	if addr, err := netip.ParseAddr(strings.Trim(host, "[]")); err == nil {
		return []netip.Addr{addr}, nil
	}
	out, err := exec.Command("getent", "ahosts", "--", host).Output()
	var addrs []netip.Addr
	for word := range strings.FieldsSeq(string(out)) {
		if addr, err := netip.ParseAddr(word); err == nil && !slices.Contains(addrs, addr) {
			addrs = append(addrs, addr)
		}
	}
	if len(addrs) == 0 {
		return nil, fmt.Errorf("getent ahosts %s: %w", host, cmp.Or(err, errors.New("no addresses")))
	}
	return addrs, nil
}

// selectCookie takes the cookie of the first entry for the display, or else of an entry for any
// host. localNames are the names of this host.
func (d *Display) selectCookie(entries []authEntry, localNames []string) error {
	isLocal := len(d.addrs) == 0 || slices.ContainsFunc(d.addrs, netip.Addr.IsLoopback)
	for _, e := range entries {
		if e.name != authProtocol || e.number != "" && e.number != strconv.Itoa(d.number) {
			continue
		}
		addr, _ := netip.AddrFromSlice([]byte(e.address))
		matchesName := e.family == familyLocal && isLocal && slices.Contains(localNames, e.address)
		matchesAddr := (e.family == familyIPv4 || e.family == familyIPv6) && slices.Contains(d.addrs, addr)
		if matchesName || matchesAddr {
			d.cookie = []byte(e.cookie)
			return nil
		}
		if e.family == familyWild && d.cookie == nil {
			d.cookie = []byte(e.cookie)
		}
	}
	if d.cookie == nil {
		return fmt.Errorf("xauth has no %s entry for %s", authProtocol, d.name)
	}
	return nil
}

// Dial connects to the X server and sends a client's setup request with the user's cookie. setup is
// a result of ReadSetup.
func (d *Display) Dial(setup []byte) (Socket, error) {
	if len(setup) != setupPrefixBytes {
		return nil, errors.New("malformed X11 setup request")
	}
	socket, err := d.connect()
	if err != nil {
		return nil, fmt.Errorf("connect to X11 display %s: %w", d.name, err)
	}
	if _, err := socket.Write(SetupRequest(setup, d.cookie)); err != nil {
		socket.Close()
		return nil, fmt.Errorf("write to X11 display %s: %w", d.name, err)
	}
	return socket, nil
}

// connect tries the display's addresses in turn. Its error is that of the first.
func (d *Display) connect() (Socket, error) {
	if len(d.addrs) == 0 {
		return dialSocket(syscall.AF_UNIX, &syscall.SockaddrUnix{Name: d.socketPath()})
	}
	var first error
	for _, addr := range d.addrs {
		family := syscall.AF_INET6
		var to syscall.Sockaddr = &syscall.SockaddrInet6{Addr: addr.As16(), Port: BasePort + d.number}
		if addr.Is4() {
			family = syscall.AF_INET
			to = &syscall.SockaddrInet4{Addr: addr.As4(), Port: BasePort + d.number}
		}
		socket, err := dialSocket(family, to)
		if err == nil {
			return socket, nil
		}
		first = cmp.Or(first, err)
	}
	return nil, first
}

// fileSocket is a Socket that waits in the runtime's poller.
type fileSocket struct{ *os.File }

func dialSocket(family int, to syscall.Sockaddr) (Socket, error) {
	fd, err := syscall.Socket(family, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	for err = syscall.EINTR; err == syscall.EINTR; {
		err = syscall.Connect(fd, to)
	}
	if err == nil && family != syscall.AF_UNIX {
		err = syscall.SetsockoptInt(fd, syscall.IPPROTO_TCP, syscall.TCP_NODELAY, 1)
	}
	if err == nil {
		err = syscall.SetNonblock(fd, true)
	}
	if err != nil {
		syscall.Close(fd)
		return nil, err
	}
	return fileSocket{os.NewFile(uintptr(fd), "X11 display")}, nil
}

// CloseWrite implements Socket.
func (s fileSocket) CloseWrite() error {
	raw, err := s.SyscallConn()
	if err != nil {
		return err
	}
	var shutdownErr error
	err = raw.Control(func(fd uintptr) { shutdownErr = syscall.Shutdown(int(fd), syscall.SHUT_WR) })
	return cmp.Or(err, shutdownErr)
}
