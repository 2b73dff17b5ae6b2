package hardware

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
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
	// loginInterval is the time between two applications of unchanged rules.
	loginInterval = 2 * time.Second
	// closedFile, in the data directory, lists the device files that may be closed to logins, so that a later daemon can
	// open them again.
	closedFile = "closed-to-logins"
	// hintFile is shown by pam_motd at each login.
	hintFile = "run/motd.d/muster"
	hint     = "The GPUs of this server are closed to login shells. For a shell with a GPU, run: srun --gpus=1 --pty bash\n"
)

// GuardLogins closes GPUs to logins until ctx is canceled: all of them with gres.close_to_logins, and otherwise those that jobs
// hold. It passes report the findings each time. The GPUs stay closed afterwards. It runs outside the event loop.
func (m *Machine) GuardLogins(ctx context.Context, report func([]health.Finding)) {
	for ctx.Err() == nil {
		tick := clock.Tick(loginInterval)
		apply, failure := m.openToLogins, "cannot open the GPUs to logins again: "
		switch allocated := *m.allocated.Load(); {
		case m.saved.Load().GRES.CloseToLogins:
			apply, failure = m.closeToLogins, "cannot close the GPUs to logins: "
		case len(allocated) > 0:
			apply, failure = func() error { return m.closeAllocated(allocated) }, "cannot close the GPUs of jobs to logins: "
		}
		var findings []health.Finding
		if err := apply(); err != nil {
			findings = []health.Finding{{Check: health.CheckOpenLogins, Severity: health.SeverityInfo, Summary: failure + err.Error()}}
		}
		report(findings)
		select {
		case <-tick:
		case <-m.reallocated:
		case <-ctx.Done():
		}
	}
}

// allocatedGPUs returns the files of the GPUs that jobs hold. A job's owner keeps access, because launchers start ranks through
// ssh and containers through the user's systemd. So does root, whose tools would otherwise number the GPUs differently.
func (m *Machine) allocatedGPUs() cgroup.ClosedFiles {
	if m.cfg.IsDeclared || m.cfg.InContainer {
		return nil
	}
	inv := m.Inventory().WithConfig(m.saved.Load())
	closed := cgroup.ClosedFiles{}
	for _, l := range m.cfg.Launches() {
		if l.Submission == nil { // before cluster version 2
			continue
		}
		for _, file := range inv.HeldGPUFiles(l.GetResources().GetDevices()) {
			closed[file] = slices.Compact(slices.Sorted(slices.Values(append(closed[file], 0, l.Uid))))
		}
	}
	return closed
}

// updateAllocated tells GuardLogins which GPUs jobs hold.
func (m *Machine) updateAllocated() {
	next := m.allocatedGPUs()
	if maps.EqualFunc(*m.allocated.Swap(&next), next, slices.Equal) {
		return
	}
	select {
	case m.reallocated <- struct{}{}:
	default:
	}
}

func (m *Machine) closeAllocated(files cgroup.ClosedFiles) error {
	var obstacle error
	switch {
	case !hasLoginSessions(m.hostDir("etc/pam.d")):
		obstacle = errNoSessions
	case m.cfg.Tree == nil || !m.cfg.Tree.CanExemptLogins():
		obstacle = errors.New("the host has no user.slice in cgroup v2, without which the jobs' owners would lose them too")
	default:
		return errors.Join(m.denyToLogins(files), m.removeHint())
	}
	// Both are usual on nodes that nobody logs in to, so they are no finding for each job.
	m.warnOfLogins.Do(func() { m.cfg.Log.Warn("the GPUs of jobs stay open to logins", "err", obstacle) })
	return m.openToLogins()
}

var errNoSessions = errors.New("logins are not in systemd's sessions; install pam_systemd (deb: libpam-systemd, rpm: systemd-pam)")

func (m *Machine) closeToLogins() error {
	files, without := m.Inventory().WithConfig(m.saved.Load()).GPUFiles()
	if len(files)+len(without) == 0 {
		return m.openToLogins()
	}
	closed := cgroup.ClosedFiles{}
	for _, file := range files {
		closed[file] = nil
	}
	if err := m.denyToLogins(closed); err != nil {
		return err
	}
	without = append(without, slices.DeleteFunc(files, cgroup.CanDeny)...)
	if len(without) > 0 {
		return fmt.Errorf("no device file for %s", hostlist.Compress(without))
	}
	if !hasLoginSessions(m.hostDir("etc/pam.d")) {
		return errNoSessions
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
	if err := errors.Join(m.denyToLogins(nil), m.removeHint()); err != nil {
		return err
	}
	return os.Remove(record)
}

func (m *Machine) removeHint() error {
	if err := os.Remove(m.hintPath()); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// denyToLogins makes closed the device files that logins cannot open.
func (m *Machine) denyToLogins(closed cgroup.ClosedFiles) error {
	if m.cfg.Tree == nil {
		return cgroup.ErrUnavailable
	}
	record := filepath.Join(m.cfg.DataDir, closedFile)
	text, err := os.ReadFile(record)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	recorded, files := strings.Fields(string(text)), closed.Names()
	lifted := slices.DeleteFunc(slices.Clone(recorded), func(file string) bool { return slices.Contains(files, file) })
	if len(lifted) > 0 {
		if err := m.cfg.Tree.DenyToLogins(closed, lifted); err != nil {
			return err
		}
	}
	if !slices.Equal(recorded, files) {
		if err := atomicfile.Write(record, []byte(strings.Join(files, "\n")), 0o600); err != nil {
			return err
		}
	}
	return m.cfg.Tree.DenyToLogins(closed, nil)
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
