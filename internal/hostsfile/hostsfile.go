// Package hostsfile finds and corrects the lines of hosts(5) that resolve a host's own name to a loopback address.
//
// The installers of Debian and Ubuntu write such a line. Gloo, Ray and others listen on the address of the host's name,
// and tell it to their peers, which then connect to themselves.
package hostsfile

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"muster/internal/process"
)

// Path is the system's hosts file.
const Path = "/etc/hosts"

// entry is a line of a hosts file.
type entry struct {
	address     netip.Addr
	own, others []string // its names
}

// parse splits the names of a line. A name is the host's own if it has the first label of one of ownNames.
func parse(line string, ownNames []string) entry {
	line, _, _ = strings.Cut(line, "#")
	fields := strings.Fields(line)
	if len(fields) == 0 {
		return entry{}
	}
	address, err := netip.ParseAddr(fields[0])
	if err != nil { // the C library ignores the line too
		return entry{}
	}
	e := entry{address: address}
	for _, name := range fields[1:] {
		label := firstLabel(name)
		if label != "localhost" && slices.ContainsFunc(ownNames, func(own string) bool { return firstLabel(own) == label }) {
			e.own = append(e.own, name)
		} else {
			e.others = append(e.others, name)
		}
	}
	return e
}

func firstLabel(name string) string {
	label, _, _ := strings.Cut(strings.ToLower(name), ".")
	return label
}

// LoopbackLine returns the first line of text that gives one of the names a loopback address, or "".
func LoopbackLine(text string, names ...string) string {
	for line := range strings.Lines(text) {
		if e := parse(line, names); len(e.own) > 0 && e.address.IsLoopback() {
			return strings.Join(strings.Fields(line), " ")
		}
	}
	return ""
}

// Correct returns text with all forms of the names at address, or at the one that another line already gives them.
// The reverse lookup of that address yields the first name, which must be the one by which other hosts know this one.
func Correct(text string, address netip.Addr, names ...string) string {
	var rest strings.Builder
	own := slices.Clone(names)
	var listed []netip.Addr
	for line := range strings.Lines(text) {
		e := parse(line, names)
		switch {
		case len(e.own) == 0:
			rest.WriteString(line)
		case !e.address.IsLoopback():
			listed = append(listed, e.address)
			rest.WriteString(line)
		case len(e.others) > 0:
			fmt.Fprintln(&rest, e.address, strings.Join(e.others, " "))
		}
		own = append(own, e.own...)
	}
	address = append(listed, address)[0]
	// Python's getfqdn prefers any alias with a domain, which other hosts may not know, so those get lines of their own.
	first, qualified := fmt.Sprint(address, " ", names[0]), ""
	for i, name := range own {
		switch {
		case i == 0 || slices.Index(own, name) < i || firstLabel(name) == "localhost":
		case strings.Contains(name, "."):
			qualified += fmt.Sprintln(address, name)
		default:
			first += " " + name
		}
	}
	return first + "\n" + qualified + rest.String()
}

var (
	cachesHosts    = regexp.MustCompile(`(?m)^\s*enable-cache\s+hosts\s+yes`)
	prefersResolve = regexp.MustCompile(`(?m)^hosts:.*\bresolve\b`)
	prefersFiles   = regexp.MustCompile(`(?m)^hosts:.*\bfiles\b.*\bresolve\b`)
)

// CheckReplaceable returns why this process cannot give other processes a hosts file of their own, or nil.
func CheckReplaceable() error {
	// A host may lack any of these files.
	nscd, _ := os.ReadFile("/etc/nscd.conf")
	_, nscdErr := os.Stat("/var/run/nscd/socket")
	sources, _ := os.ReadFile("/etc/nsswitch.conf")
	switch {
	case os.Geteuid() != 0:
		return errors.New("the node daemon does not run as root")
	case !process.HasCapability(unix.CAP_SYS_ADMIN):
		return errors.New("the node daemon lacks the capability SYS_ADMIN")
	case !RootIsShared():
		return errors.New("/ is not a shared mount")
	case nscdErr == nil && cachesHosts.Match(nscd):
		return errors.New("nscd answers in place of the file")
	case prefersResolve.Match(sources) && !prefersFiles.Match(sources):
		return errors.New("systemd-resolved answers in place of the file")
	}
	return nil
}

// RootIsShared reports whether / has shared propagation, so that later mounts appear in namespaces
// created from this thread's (mount_namespaces(7)). This is the case under systemd.
func RootIsShared() bool {
	roots, err := mountinfo.GetMounts(func(m *mountinfo.Info) (skip, stop bool) { return m.Mountpoint != "/", false })
	// The last mount hides earlier ones.
	return err == nil && len(roots) > 0 && strings.HasPrefix(roots[len(roots)-1].Optional, "shared:")
}
