package hostcheck

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"muster/api"
	"muster/internal/nss"
)

// configDirs are the directories of systemd's configuration, by descending precedence (systemd.unit(5)).
var configDirs = []string{"etc/systemd", "run/systemd", "usr/local/lib/systemd", "usr/lib/systemd", "lib/systemd"}

// checkSite reports how the rest of a compute node's system can harm jobs.
func (p *problems) checkSite(root string) {
	if err := CheckMounts(root); err != nil {
		p.addError(CheckFstab, "Mount them, or add the option "+ignoreOption+" to those that jobs do not need.", "the node takes no jobs: %v", err)
	}
	if err := nss.CheckDaemons(root); err != nil {
		p.addError(CheckUsers, "Start the daemon, and enable it.", "the node takes no jobs: %v", err)
	}
	if HasSystemd(root) {
		p.checkBootOrder(root)
		p.checkLogins(root)
	}
	p.checkSELinux(root, selinuxLabel(filepath.Join(root, filepath.Dir(api.NodeSocket))))
}

// checkSELinux reports a policy that keeps sshd from asking the node daemon. label is that of the directory of its socket.
func (p *problems) checkSELinux(root, label string) {
	adopts := strings.Contains(withoutComments(readValue(root, "etc/pam.d/sshd")), "muster adopt")
	if adopts && readValue(root, "sys/fs/selinux/enforce") == "1" && !strings.Contains(label, ":muster_runtime_t:") {
		p.addError(CheckLogins, "Run /usr/share/muster/selinux/load-module as root. After make install, it is below /usr/local.",
			"only exempt users can log in, because SELinux is enforcing and lacks the module that lets sshd run muster adopt")
	}
}

// selinuxLabel returns the label of a file, or "" if it has none.
func selinuxLabel(path string) string {
	var label [256]byte
	size, _ := unix.Getxattr(path, "security.selinux", label[:])
	return string(label[:max(size, 0)])
}

// checkBootOrder reports units that a site has copied and changed, or kept from an installation by hand.
func (p *problems) checkBootOrder(root string) {
	for _, want := range []struct{ unit, after, harm string }{
		{"muster-noded.service", "remote-fs.target", "starts before network file systems are mounted"},
		{"muster-noded.service", "nss-user-lookup.target", "starts before the name service"},
		{"muster-jobs.service", "remote-fs.target", "lets jobs keep network file systems busy at shutdown"},
	} {
		text := readSystemdConfig(root, "system/"+want.unit)
		after := strings.Fields(strings.Join(settingValues(text, "After"), " "))
		if text != "" && !slices.Contains(after, want.after) {
			p.addWarning(CheckBoot, "Add After="+want.after+" with systemctl edit "+want.unit+".", "%s %s", want.unit, want.harm)
		}
	}
}

// checkLogins reports the features of systemd-logind with which an SSH login damages or escapes a job.
func (p *problems) checkLogins(root string) {
	if !isUsable(root, "systemd-logind.service") {
		return
	}
	values := settingValues(readSystemdConfig(root, "logind.conf"), "RemoveIPC")
	if len(values) == 0 || !slices.Contains([]string{"no", "false", "off", "0"}, strings.ToLower(values[len(values)-1])) {
		p.addWarning(CheckLogins, "Set RemoveIPC=no in a file in /etc/systemd/logind.conf.d, and restart systemd-logind.",
			"a user's logout deletes the files of that user's jobs in /dev/shm, because RemoveIPC is not off")
	}
	pam := withoutComments(readValue(root, "etc/pam.d/sshd"))
	adopts := strings.Contains(pam+withoutComments(readValue(root, "etc/ssh/sshd_config")), "muster adopt")
	if adopts && isUsable(root, "user@.service") {
		p.addWarning(CheckLogins, "Run systemctl mask user@.service.", "an SSH login can leave its job with systemd-run --user")
	}
	if at := strings.LastIndex(pam, "muster adopt"); at >= 0 {
		startsSession := func(word string) bool { return strings.Contains(pam[at:], word) }
		if slices.ContainsFunc([]string{"pam_systemd.so", "common-session", "password-auth"}, startsSession) {
			p.addWarning(CheckLogins, "Move the lines for muster adopt to the end of /etc/pam.d/sshd.", "pam_systemd moves adopted SSH logins out of their jobs")
		}
	}
}

// isUsable reports whether a unit is installed and not masked.
func isUsable(root, unit string) bool { return readFirst(root, "system/"+unit) != "" }

// readFirst returns the file of the given name that has precedence in configDirs, or "" if there is none.
func readFirst(root, name string) string {
	for _, dir := range configDirs {
		if text, err := os.ReadFile(filepath.Join(root, dir, name)); err == nil {
			return string(text)
		}
	}
	return ""
}

// readSystemdConfig returns a configuration file followed by its drop-ins, in the order in which they apply.
func readSystemdConfig(root, name string) string {
	dropIns := map[string]bool{}
	for _, dir := range configDirs {
		entries, _ := os.ReadDir(filepath.Join(root, dir, name+".d")) // most do not exist
		for _, e := range entries {
			dropIns[e.Name()] = true
		}
	}
	text := readFirst(root, name)
	for _, dropIn := range slices.Sorted(maps.Keys(dropIns)) {
		if strings.HasSuffix(dropIn, ".conf") {
			text += "\n" + readFirst(root, filepath.Join(name+".d", dropIn))
		}
	}
	return text
}

// settingValues returns the values of all assignments to key.
func settingValues(text, key string) (values []string) {
	for line := range strings.Lines(text) {
		if name, value, _ := strings.Cut(line, "="); strings.TrimSpace(name) == key {
			values = append(values, strings.TrimSpace(value))
		}
	}
	return values
}

func withoutComments(text string) string {
	var b strings.Builder
	for line := range strings.Lines(text) {
		if !strings.HasPrefix(strings.TrimSpace(line), "#") {
			b.WriteString(line)
		}
	}
	return b.String()
}

// HasSystemd reports whether systemd manages the host with the given root directory (sd_booted(3)).
func HasSystemd(root string) bool { return exists(filepath.Join(root, "run/systemd/system")) }
