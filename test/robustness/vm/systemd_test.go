//go:build full

package vm

import (
	"context"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"muster/test/framework/hosts"
)

// On cgroup v2, systemd cannot start a service whose cgroup has children with controllers. The
// containers of test/framework/hosts cannot show that on a machine whose controllers are in cgroup v1.
func TestNodedService_RestartsUnderJob(t *testing.T) {
	hosts.SkipIfUnavailable(t)
	for _, tool := range []string{"qemu-system-x86_64", "mke2fs"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skipf("needs %s (packages qemu-system-x86, e2fsprogs)", tool)
		}
	}
	kernel := kernelImage(t)
	image, err := hosts.DebianImage()
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	sh(t, ".", "cp -a "+image+" "+dir+"/root && cp testdata/restart.sh "+hosts.Packages(t)+"/*_amd64.deb "+dir+"/root/")
	sh(t, dir, `set -e
		echo vm >root/etc/hostname
		echo 127.0.0.1 localhost vm >root/etc/hosts
		chroot root sh -c 'dpkg -i /*.deb && rm /*.deb'
		mke2fs -q -t ext4 -d root disk 2G`)

	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
	defer cancel()
	out, err := exec.CommandContext(ctx, "qemu-system-x86_64", "-accel", "tcg", "-cpu", "max", "-m", "1500", "-nodefaults", "-no-user-config",
		"-display", "none", "-no-reboot", "-serial", "stdio", "-kernel", kernel,
		"-drive", "if=none,id=disk,format=raw,cache=unsafe,file="+filepath.Join(dir, "disk"), "-device", "nvme,serial=disk,drive=disk",
		"-append", "console=ttyS0 quiet panic=-1 root=/dev/nvme0n1 rootwait rw systemd.run=/restart.sh "+
			"systemd.run_success_action=poweroff-immediate systemd.run_failure_action=poweroff-force").CombinedOutput()
	if err != nil || !strings.Contains(string(out), "RESULT: passed") {
		t.Fatalf("the script failed (qemu: %v):\n%s", err, out)
	}
}
