package nss

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

// daemon is a program that an NSS module depends on.
type daemon struct {
	source, name string // source is the module's name in nsswitch.conf(5)
	// config is the file that enables the daemon. Some distributions list a source that nobody has set up.
	config string
	// trace is a file that the daemon leaves behind. It stands in for config if this user cannot see that.
	trace   string
	sockets []string // one of them accepts connections while the daemon runs
}

var daemons = []daemon{
	{source: "sss", name: "SSSD", config: "etc/sssd/sssd.conf", trace: "var/lib/sss/mc/passwd", sockets: []string{"var/lib/sss/pipes/nss"}},
	{source: "ldap", name: "nslcd", config: "etc/nslcd.conf", sockets: []string{"var/run/nslcd/socket"}},
	{source: "winbind", name: "winbindd", config: "etc/samba/smb.conf", sockets: []string{"var/run/samba/winbindd/pipe", "var/run/winbindd/pipe"}},
}

// CheckDaemons returns an error that wraps ErrUnavailable if nsswitch.conf takes users or groups from a daemon
// that is not running. It does not block. root is the directory that contains etc and var.
func CheckDaemons(root string) error {
	text, err := os.ReadFile(filepath.Join(root, "etc/nsswitch.conf"))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	sources := parseSources(string(text))
	for _, d := range daemons {
		if slices.Contains(sources, d.source) && d.isConfigured(root) && !d.isRunning(root) {
			return fmt.Errorf("%w: %s is not running; start it, or remove %s from /etc/nsswitch.conf", ErrUnavailable, d.name, d.source)
		}
	}
	return nil
}

// parseSources returns the sources of users and groups in the text of nsswitch.conf.
func parseSources(text string) (sources []string) {
	for line := range strings.Lines(text) {
		line, _, _ = strings.Cut(line, "#")
		database, list, _ := strings.Cut(line, ":")
		if slices.Contains([]string{passwdDB, groupDB, initgroupsDB}, strings.TrimSpace(database)) {
			sources = append(sources, strings.Fields(list)...)
		}
	}
	return sources
}

func (d *daemon) isConfigured(root string) bool {
	_, err := os.Stat(filepath.Join(root, d.config))
	if errors.Is(err, fs.ErrPermission) && d.trace != "" {
		_, err = os.Stat(filepath.Join(root, d.trace))
	}
	return err == nil
}

func (d *daemon) isRunning(root string) bool {
	return slices.ContainsFunc(d.sockets, func(socket string) bool {
		fd, err := syscall.Socket(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_NONBLOCK|syscall.SOCK_CLOEXEC, 0)
		if err != nil {
			return false
		}
		defer syscall.Close(fd)
		err = syscall.Connect(fd, &syscall.SockaddrUnix{Name: filepath.Join(root, socket)})
		return err == nil || err == syscall.EAGAIN // it is busy
	})
}
