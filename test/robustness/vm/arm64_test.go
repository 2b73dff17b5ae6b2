//go:build full

package vm

import (
	"os/exec"
	"path/filepath"
	"testing"

	"muster/test/framework/checkout"
)

// downloadARM64 downloads Debian's kernel into the current directory, and the guest's programs with
// their dependencies into archives. It leaves the host's APT state alone.
const downloadARM64 = `set -e
	mkdir lists
	set -- -qq -o APT::Architecture=arm64 -o APT::Architectures=arm64 -o APT::Sandbox::User="$(id -un)" -o Debug::NoLocking=true \
		-o Dir::State="$PWD" -o Dir::State::Lists="$PWD/lists" -o Dir::State::status=/dev/null -o Dir::Cache="$PWD"
	apt-get "$@" update
	apt-get "$@" download "$(apt-cache "$@" depends linux-image-arm64 | sed -n 's/.*Depends: \(linux-image-[0-9].*\)/\1/p')"
	apt-get "$@" install --download-only --no-install-recommends dash coreutils grep util-linux libc-bin kmod strace`

// The machine runs the tests of the code that depends on the architecture, and then a cluster.
func TestARM64_RunsJobsAndSteps(t *testing.T) {
	// Not parallel: the cross-compilation would starve the other machines.
	for _, tool := range []string{"qemu-system-aarch64", "cpio", "gzip"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skipf("needs %s (packages qemu-system-arm, cpio, gzip)", tool)
		}
	}
	packages, root := t.TempDir(), t.TempDir()
	download := exec.Command("sh", "-c", downloadARM64)
	download.Dir = packages
	if out, err := download.CombinedOutput(); err != nil {
		t.Skipf("needs linux-image-arm64 and other packages for arm64, which could not be downloaded: %v\n%s", err, out)
	}
	buildRootFS(t, root, "arm64", map[string]string{
		"noded/shepherd/launcher": "^Test(Spawn|MoveToNamespace)_",
		"noded":                   "^TestLaunch_Stalled",
	})
	sh(t, packages, `set -e
		for package in archives/*.deb; do
			dpkg-deb --fsys-tarfile $package | tar -x -C `+root+` --keep-directory-symlink --exclude=./usr/share
		done
		dpkg-deb --fsys-tarfile linux-image-*.deb | tar -x --wildcards --transform='s,.*/,,' './boot/vmlinuz-*' '*/fuse.ko*'
		mv vmlinuz-* vmlinuz
		mv fuse.ko* `+root)
	sh(t, checkout.Root(t), "GOARCH=arm64 make build-static BIN="+root+"/usr/bin")
	// The name makes it run last, because it forbids ptrace for good.
	sh(t, ".", "install testdata/arm64/tasks.sh "+root+"/tests/tasks.test && touch "+root+"/tests/tasks.args")
	boot(t, root, "qemu-system-aarch64", "-machine", "virt", "-cpu", "neoverse-n1",
		"-kernel", filepath.Join(packages, "vmlinuz"), "-append", "console=ttyAMA0 quiet panic=-1")
}
