package hostcheck

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"muster/api"
	"muster/api/identity"
)

// wantProblem checks that found is empty if want is, and otherwise holds a single problem with that
// text and a fix.
func wantProblem(t *testing.T, found problems, want string) {
	t.Helper()
	if want == "" && len(found) == 0 {
		return
	}
	if want == "" || len(found) != 1 || !strings.Contains(found[0].Text, want) || found[0].Fix == "" {
		t.Errorf("got %+v, want %q", found, want)
	}
}

func TestCertificates(t *testing.T) {
	issued := time.Now()
	dir := t.TempDir()
	authority, err := identity.NewAuthority("lab", issued)
	if err != nil {
		t.Fatal(err)
	}
	if err := authority.Issue(dir, identity.Compute, "n1", issued); err != nil {
		t.Fatal(err)
	}
	for want, now := range map[string]time.Time{
		"":                 issued,
		"not valid before": issued.AddDate(0, 0, -1),
		"expires on":       issued.AddDate(10, 0, -30),
		"expired on":       issued.AddDate(11, 0, 0),
	} {
		var found problems
		found.checkCertificates(dir, now)
		wantProblem(t, found, want)
	}
}

func TestDisk(t *testing.T) {
	for want, stat := range map[string]unix.Statfs_t{
		"":                 {Bavail: 2 << 30},
		"less than 5 GB":   {Bavail: 4 << 30, Blocks: 100 << 30},
		"less than 1 GB":   {Bavail: 500 << 20},
		"refuses new jobs": {Bavail: 500 << 20, Blocks: 100 << 30},
		"less than 100 MB": {Bavail: 1 << 20},
		"no free inodes":   {Bavail: 2 << 30, Files: 10},
		"read-only":        {Bavail: 2 << 30, Flags: unix.ST_RDONLY},
		"NFS":              {Bavail: 2 << 30, Type: unix.NFS_SUPER_MAGIC},
	} {
		stat.Bsize = 1
		var found problems
		found.judgeDisk("/data", &stat, true)
		wantProblem(t, found, want)
	}
}

func TestPrograms(t *testing.T) {
	for path, want := range map[string]string{"/bin/sh": "", "/missing/*": "no such program", "/etc/passwd": "not executable"} {
		var found problems
		found.checkProgram(api.SiteProgram{Key: "programs.prolog", Path: path})
		wantProblem(t, found, want)
	}
}

func TestPrograms_MissingOptionalOneIsWarning(t *testing.T) {
	var found problems
	found.checkProgram(api.SiteProgram{Key: "policy.mail_prog", Path: "/missing/mail", Loss: "no mail is sent"})
	if len(found) != 1 || found[0].IsError || found[0].Text != "no mail is sent, because /missing/mail is missing" {
		t.Errorf("got %+v, want one warning that names the loss", found)
	}
}

func TestKernel(t *testing.T) {
	const device = "sys/bus/pci/devices/0000:17:00.0/"
	nvidia := []string{device + "vendor=0x10de", device + "class=0x030200"}
	tests := []struct {
		files []string // PATH=CONTENT
		want  string
	}{
		{nil, ""},
		{nvidia, "driver is not loaded"},
		{append(nvidia, "proc/driver/nvidia/version=1"), "device files"},
		{append(nvidia, "proc/driver/nvidia/version=1", "dev/nvidiactl="), "muster-nvml is missing"},
		{append(nvidia, "proc/driver/nvidia/version=1", "dev/nvidiactl=", "muster-nvml="), "nvidia-uvm is missing"},
		{append(nvidia, "proc/driver/nvidia/version=1", "dev/nvidiactl=", "muster-nvml=", "dev/nvidia-uvm="), ""},
		{[]string{device + "vendor=0x1002", device + "class=0x120000"}, "/dev/kfd"},
		{[]string{device + "vendor=0x1002", device + "class=0x030000"}, ""},
		{[]string{"sys/module/nvidia_drm/parameters/modeset=N"}, ""},
		{[]string{"sys/module/nvidia_drm/parameters/modeset=Y"}, "must unload it"},
		{[]string{"sys/module/nvidia_drm/parameters/modeset=Y", "sys/bus/pci/drivers/nvidia/0000:17:00.0/drm/card0/card0-DP-1/enabled=enabled"}, "drives a screen"},
		{[]string{"proc/sys/user/max_user_namespaces=0"}, "user.max_user_namespaces is 0"},
		{[]string{"proc/sys/kernel/apparmor_restrict_unprivileged_userns=1"}, "profile muster-user-helper"},
		{[]string{"proc/sys/kernel/apparmor_restrict_unprivileged_userns=1", "etc/apparmor.d/muster-user-helper="}, ""},
		{[]string{"proc/sys/kernel/apparmor_restrict_unprivileged_userns=1", "sys/kernel/security/apparmor/profiles=muster-user-helper (unconfined)"}, ""},
		{[]string{"proc/sys/kernel/apparmor_restrict_unprivileged_userns=1", "etc/apparmor.d/muster-user-helper=", "sys/kernel/security/apparmor/profiles=man (enforce)"}, "not loaded"},
	}
	for _, test := range tests {
		root := t.TempDir()
		for _, file := range test.files {
			name, content, _ := strings.Cut(file, "=")
			path := filepath.Join(root, name)
			if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(content+"\n"), 0o644)); err != nil {
				t.Fatal(err)
			}
		}
		var found problems
		found.checkGPUs(root, filepath.Join(root, "muster-nvml"))
		found.checkResets(root)
		found.checkUserNamespaces(root)
		wantProblem(t, found, test.want)
	}
}

// Network delay and the duration of the check never count as skew.
func TestSkew(t *testing.T) {
	sent := time.UnixMilli(100_000)
	received := time.UnixMilli(104_000)
	for _, test := range []struct {
		start, end int64
		want       time.Duration
	}{
		{101_000, 103_000, 0},
		{111_000, 114_000, 10 * time.Second},
		{90_000, 93_000, -10 * time.Second},
	} {
		if got := Skew(&api.HostReport{StartMS: test.start, EndMS: test.end}, sent, received); got != test.want {
			t.Errorf("check from %d to %d: got skew %s, want %s", test.start, test.end, got, test.want)
		}
	}
}

func TestCheckDataPath(t *testing.T) {
	parent := t.TempDir()
	dir := filepath.Join(parent, "data")
	if err := os.Mkdir(dir, 0o711); err != nil {
		t.Fatal(err)
	}
	for mode, isError := range map[os.FileMode]bool{0o777: true, 0o777 | os.ModeSticky: false} {
		if err := os.Chmod(parent, mode); err != nil {
			t.Fatal(err)
		}
		var found problems
		found.checkDataPath(dir, false)
		if len(found) != 1 || found[0].IsError != isError || !strings.Contains(found[0].Text, parent+" ") && !strings.Contains(found[0].Text, parent+",") {
			t.Errorf("below a directory with mode %v: got %+v, want one problem that names it, with IsError %t", mode, found, isError)
		}
	}
	var found problems
	found.checkDataPath("/usr/bin", true)
	if len(found) > 0 {
		t.Errorf("got %+v for a directory of root", found)
	}
}
