//go:build full

package vm

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"muster/test/framework/hosts"
	"muster/test/install/docs"
)

// The containers of test/framework/hosts have this machine's kernel, which may lack NFS and keep its
// controllers in cgroup v1. One boot serves several scripts, because emulation is slow.
func TestPackages_CgroupV2AndNFS(t *testing.T) {
	t.Parallel()
	runScripts(t, machine{packages: []string{"nfs-kernel-server"}, scripts: []string{"nfs", "restart", "cgroups", "ssh", "snapshot"}})
}

// Like many hosts with RHEL 8, this one also lacks the cpu controller.
func TestPackages_SELinuxEnforcingAndNoCPUController(t *testing.T) {
	t.Parallel()
	runScripts(t, machine{
		packages: []string{"selinux-basics", "selinux-policy-default"},
		setup:    `unshare --mount-proc=root/proc chroot root setfiles -F -e /proc /etc/selinux/default/contexts/files/file_contexts /`,
		options:  "security=selinux enforcing=1 cgroup_disable=cpu",
		scripts:  []string{"selinux"},
	})
}

// machine describes a virtual machine with systemd and Muster's package.
type machine struct {
	packages []string
	setup    string   // a shell command that finishes the directory root
	options  string   // of the kernel
	scripts  []string // in testdata
}

func runScripts(t *testing.T, m machine) {
	hosts.SkipIfUnavailable(t)
	for _, tool := range []string{"qemu-system-x86_64", "mke2fs"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skipf("needs %s (packages qemu-system-x86, e2fsprogs)", tool)
		}
	}
	dir := t.TempDir()
	kernel := debianKernel(t, dir)
	image, err := hosts.DebianImage(append([]string{"udev", "kmod", "libpam-systemd", "dbus-user-session"}, m.packages...)...)
	if err != nil {
		t.Fatal(err)
	}
	sshSetup, err := docs.SSHSetup("../../../docs/admin/ssh.md")
	if err != nil {
		t.Fatal(err)
	}
	sh(t, ".", "cp -a "+image+" "+dir+"/root && cp testdata/*.sh "+hosts.Packages(t)+"/muster_*_amd64.deb "+dir+"/root/")
	if err := os.WriteFile(filepath.Join(dir, "root/ssh-setup.sh"), []byte(sshSetup), 0o644); err != nil {
		t.Fatal(err)
	}
	sh(t, dir, `set -e
		mv lib/modules root/usr/lib/
		chroot root depmod "$(ls root/usr/lib/modules)"
		echo vm >root/etc/hostname
		echo 127.0.0.1 localhost vm >root/etc/hosts
		chroot root sh -c 'dpkg -i /*.deb && rm /*.deb'
		echo `+strings.Join(m.scripts, " ")+` >root/scripts
		`+m.setup+`
		mke2fs -q -t ext4 -d root disk 2G`)

	ctx, cancel := context.WithTimeout(context.Background(), 15*time.Minute)
	defer cancel()
	out, err := exec.CommandContext(ctx, "qemu-system-x86_64", "-accel", "tcg", "-cpu", "max", "-m", "1500", "-nodefaults", "-no-user-config",
		"-display", "none", "-no-reboot", "-serial", "stdio", "-kernel", kernel,
		"-drive", "if=none,id=disk,format=raw,cache=unsafe,file="+filepath.Join(dir, "disk"), "-device", "nvme,serial=disk,drive=disk",
		"-append", "console=ttyS0 quiet panic=-1 root=/dev/nvme0n1 rootwait rw systemd.run=/main.sh "+m.options+" "+
			"systemd.run_success_action=poweroff-immediate systemd.run_failure_action=poweroff-force").CombinedOutput()
	t.Logf("VM console output:\n%s", out)
	if err != nil {
		t.Errorf("qemu: %v", err)
	}
	for _, script := range m.scripts {
		if !strings.Contains(string(out), "RESULT: "+script+" passed") {
			t.Errorf("testdata/%s.sh did not pass", script)
		}
	}
}
