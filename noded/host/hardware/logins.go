package hardware

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"muster/health"
	"muster/internal/atomicfile"
	"muster/internal/clock"
	"muster/internal/hostlist"
	"muster/noded/host/cgroup"
)

const (
	// loginInterval is the time between two applications of gres.close_to_logins.
	loginInterval = 2 * time.Second
	// closedFile, in the data directory, lists the device files that may be closed to logins, so that a later daemon can
	// open them again.
	closedFile = "closed-to-logins"
	// hintFile is shown by pam_motd at each login.
	hintFile = "run/motd.d/muster"
	hint     = "The GPUs of this server are closed to login shells. For a shell with a GPU, run: srun --gpus=1 --pty bash\n"
)

// GuardLogins enforces gres.close_to_logins until ctx is canceled, and passes report the findings each time. The GPUs stay
// closed afterwards. It runs outside the event loop.
func (m *Machine) GuardLogins(ctx context.Context, report func([]health.Finding)) {
	for range clock.Every(ctx, loginInterval) {
		apply, failure := m.openToLogins, "cannot open the GPUs to logins again: "
		if m.saved.Load().GRES.CloseToLogins {
			apply, failure = m.closeToLogins, "cannot close the GPUs to logins: "
		}
		var findings []health.Finding
		if err := apply(); err != nil {
			findings = []health.Finding{{Check: health.CheckOpenLogins, Severity: health.SeverityInfo, Summary: failure + err.Error()}}
		}
		report(findings)
	}
}

func (m *Machine) closeToLogins() error {
	files, without := m.Inventory().WithConfig(m.saved.Load()).GPUFiles()
	if len(files)+len(without) == 0 {
		return m.openToLogins()
	}
	if err := m.denyToLogins(files); err != nil {
		return err
	}
	without = append(without, slices.DeleteFunc(files, cgroup.CanDeny)...)
	if len(without) > 0 {
		return fmt.Errorf("no device file for %s", hostlist.Compress(without))
	}
	if !hasLoginSessions(m.hostDir("etc/pam.d")) {
		return errors.New("logins are not in systemd's sessions; install pam_systemd (deb: libpam-systemd, rpm: systemd-pam)")
	}
	if _, err := os.Stat(m.hintPath()); err == nil {
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(m.hintPath()), 0o755); err != nil {
		return err
	}
	return atomicfile.Write(m.hintPath(), []byte(hint), 0o644)
}

// openToLogins does nothing unless this node has closed GPUs.
func (m *Machine) openToLogins() error {
	record := filepath.Join(m.cfg.DataDir, closedFile)
	if _, err := os.Stat(record); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err := m.denyToLogins(nil); err != nil {
		return err
	}
	if err := os.Remove(m.hintPath()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return os.Remove(record)
}

// denyToLogins makes files the device files that logins cannot open.
func (m *Machine) denyToLogins(files []string) error {
	if m.cfg.Tree == nil {
		return cgroup.ErrUnavailable
	}
	record := filepath.Join(m.cfg.DataDir, closedFile)
	text, err := os.ReadFile(record)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	recorded := strings.Fields(string(text))
	lifted := slices.DeleteFunc(slices.Clone(recorded), func(file string) bool { return slices.Contains(files, file) })
	if len(lifted) > 0 {
		if err := m.cfg.Tree.DenyToLogins(files, lifted); err != nil {
			return err
		}
	}
	if !slices.Equal(recorded, files) {
		if err := atomicfile.Write(record, []byte(strings.Join(files, "\n")), 0o600); err != nil {
			return err
		}
	}
	return m.cfg.Tree.DenyToLogins(files, nil)
}

func (m *Machine) hintPath() string { return filepath.Join(cmp.Or(m.cfg.HostRoot, "/"), hintFile) }

var sessionModule = regexp.MustCompile(`(?m)^[^#\n]*pam_systemd\.so`)

// hasLoginSessions reports whether PAM's configuration registers SSH logins with systemd-logind.
func hasLoginSessions(pam fs.FS) bool {
	return slices.ContainsFunc([]string{"sshd", "common-session", "password-auth"}, func(name string) bool {
		text, _ := fs.ReadFile(pam, name) // each distribution has only some
		return sessionModule.Match(text)
	})
}
