package hostcheck

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// newRoot returns a directory with the given files. A text that begins with "->" makes a symbolic link.
func newRoot(t *testing.T, files ...map[string]string) string {
	root := t.TempDir()
	for _, layer := range files {
		for name, text := range layer {
			path := filepath.Join(root, name)
			err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.RemoveAll(path))
			if target, isLink := strings.CutPrefix(text, "->"); isLink {
				err = errors.Join(err, os.Symlink(target, path))
			} else {
				err = errors.Join(err, os.WriteFile(path, []byte(text), 0o644))
			}
			if err != nil {
				t.Fatal(err)
			}
		}
	}
	return root
}

func TestCheckMounts_WaitsForWhatJobsNeed(t *testing.T) {
	host := map[string]string{
		"proc/self/mountinfo": `1 0 8:1 / / rw - ext4 /dev/sda1 rw
2 1 0:40 / /home rw - nfs4 s:/home rw
3 1 0:41 / /auto rw - autofs systemd-1 rw
4 1 0:42 / /apps ro - nfs4 s:/apps ro
5 1 0:43 / /mnt/real rw - nfs4 s:/real rw
6 1 0:44 / /my\040data rw - nfs4 s:/data rw
`,
		"mnt/real/file": "",
		"link":          "->mnt/real",
	}
	for entry, missing := range map[string]string{
		"s:/home /home/ nfs defaults 0 0":         "",
		"s:/auto /auto nfs x-systemd.automount":   "",
		"s:/apps /apps nfs ro":                    "",
		"s:/real /link nfs defaults":              "",
		`s:/data /my\040data nfs defaults`:        "",
		"# s:/x /x nfs defaults":                  "",
		"s:/x /x nfs noauto":                      "",
		"s:/x /x nfs rw,x-muster.ignore":          "",
		"/dev/sdb /x ext4 nofail":                 "",
		"/dev/sdb none swap sw":                   "",
		"/dev/sdb /x ext4 defaults":               "/x",
		"s:/x /x nfs nofail":                      "/x",
		"s:/x /x special _netdev,nofail":          "/x",
		"s:/apps /apps nfs defaults":              "/apps (read-only)",
		"s:/x /x lustre\ns:/y /home/y nfs rw 0 0": "/x, /home/y",
	} {
		err := CheckMounts(newRoot(t, host, map[string]string{"etc/fstab": entry + "\n"}))
		if (err == nil) != (missing == "") || err != nil && !strings.HasSuffix(err.Error(), ": "+missing) {
			t.Errorf("%q: got %v, want %q to be missing", entry, err, missing)
		}
	}
}

func TestCheckSite_FindsTraps(t *testing.T) {
	shipped := func(name string) string {
		text, err := os.ReadFile("../../packaging/systemd/" + name)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	const adopt = "session required pam_exec.so quiet stdout /usr/bin/muster adopt\n"
	asDocumented := map[string]string{
		"run/systemd/system/marker":                    "",
		"lib/systemd/system/muster-noded.service":      shipped("muster-noded.service"),
		"lib/systemd/system/muster-jobs.service":       shipped("muster-jobs.service"),
		"usr/lib/systemd/logind.conf.d/50-muster.conf": shipped("logind.conf"),
		"lib/systemd/system/systemd-logind.service":    "[Unit]",
		"lib/systemd/system/user@.service":             "[Unit]",
		"etc/systemd/system/user@.service":             "->/dev/null",
		"etc/systemd/logind.conf":                      "RemoveIPC=yes",
		"etc/pam.d/sshd":                               "@include common-session\n" + adopt + "# pam_systemd.so",
	}
	for want, change := range map[string]map[string]string{
		"":                     {},
		"RemoveIPC":            {"etc/systemd/logind.conf.d/90-site.conf": "RemoveIPC = yes"},
		"systemd-run":          {"etc/systemd/system/user@.service": "[Unit]"},
		"pam_systemd moves":    {"etc/pam.d/sshd": adopt + "@include common-session"},
		"before network file":  {"etc/systemd/system/muster-noded.service": "After=nss-user-lookup.target"},
		"before the name":      {"etc/systemd/system/muster-noded.service": "After=a remote-fs.target"},
		"busy at shutdown":     {"etc/systemd/system/muster-jobs.service": "[Unit]"},
		"/etc/fstab: /home":    {"etc/fstab": "s:/home /home nfs rw", "proc/self/mountinfo": ""},
		"SELinux is enforcing": {"sys/fs/selinux/enforce": "1"},
		"SSSD is not running":  {"etc/nsswitch.conf": "passwd: sss", "etc/sssd/sssd.conf": ""},
	} {
		var found problems
		found.checkSite(newRoot(t, asDocumented, change))
		if want == "" && len(found) != 0 || want != "" && (len(found) != 1 || !strings.Contains(found[0].Text, want)) {
			t.Errorf("want a problem with %q, got %+v", want, found)
		}
	}
}

func TestCheckSystemCalls_NamesTheLoss(t *testing.T) {
	var found problems
	found.checkSystemCalls(func(number uintptr) bool { return number != unix.SYS_MOUNT_SETATTR })
	if len(found) != 1 || !strings.Contains(found[0].Text, "container jobs") {
		t.Errorf("got %+v", found)
	}
	if hasSystemCall(9999) {
		t.Error("system call 9999 seems to exist")
	}
}
