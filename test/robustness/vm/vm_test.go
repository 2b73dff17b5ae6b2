//go:build full

package vm

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"muster/test/framework/checkout"
)

// guestPrograms lists the host programs that the tests need inside the VM.
const guestPrograms = "sh sleep cat grep id dd head touch uname setsid env getent"

// nodedTests lists the tests of package noded that run in the VM.
var nodedTests = []string{
	"TestScriptRunsAndReports",
	"TestDevices_UnallocatedAreDenied",
	"TestCPUs_LimitedToAllocation",
	"TestSuspend_FreezesJob",
	"TestRlimit_Propagated",
	"TestMaxPIDs_StopsForkBomb",
	"TestLaunch_GivesTheCurrentGroups",
	"TestOrphans_KilledWithJob",
	"TestRestart_KeepsExitStatus",
	"TestCancelAndTimeLimit",
	"TestShepherdDeath_IsNodeFault",
	"TestOutOfMemory",
	"TestStep_SharesEnvironmentAndArguments",
	"TestHugePages_LimitedToAllocation",
	"TestBootID_StaleAttemptsRejectedAndRemoved",
}

// suites maps each package that is tested in the VM to its -test.run pattern.
func suites() map[string]string {
	return map[string]string{
		"noded/host/cgroup": ".",
		"noded":             "^(" + strings.Join(nodedTests, "|") + ")$",
	}
}

func TestNoded_PureCgroupV2(t *testing.T) {
	t.Parallel()
	runSuites(t, "hugepages=8", suites())
}

func TestNoded_MissingControllersCostOnlyTheirLimits(t *testing.T) {
	t.Parallel()
	const unaffected = "TestScriptRunsAndReports|TestDevices_UnallocatedAreDenied|TestSuspend_FreezesJob|TestOrphans_KilledWithJob|" +
		"TestStep_SharesEnvironmentAndArguments"
	for missing, limits := range map[string]string{
		"cpu,cpuset,pids": "TestOutOfMemory",
		"memory":          "TestCPUs_LimitedToAllocation|TestMaxPIDs_StopsForkBomb|TestOutOfMemory",
	} {
		t.Run(missing, func(t *testing.T) {
			runSuites(t, "cgroup_disable="+missing, map[string]string{
				"noded/host/cgroup": "^(TestJob_RunsTasksWhicheverControllersAreMissing|TestJob_PollsMemoryWithoutItsController|TestDevices_DeniedToTask)$",
				"noded":             "^(" + unaffected + "|" + limits + ")$",
			})
		})
	}
}

// runSuites boots a machine with only cgroup v2 and the given options of the kernel, and runs tests in it.
func runSuites(t *testing.T, options string, suites map[string]string) {
	for _, tool := range []string{"qemu-system-x86_64", "cpio", "gzip"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skipf("needs %s (packages qemu-system-x86, cpio, gzip)", tool)
		}
	}
	kernel := debianKernel(t, t.TempDir())
	root := t.TempDir()
	buildRootFS(t, root, "amd64", suites)
	copyGuestPrograms(t, root)
	boot(t, root, "qemu-system-x86_64", "-cpu", "max", "-kernel", kernel, "-append", "console=ttyS0 quiet panic=-1 "+options)
}

// boot runs a machine with root as its initramfs, and checks that all programs in /tests pass.
func boot(t *testing.T, root, qemu string, args ...string) {
	t.Helper()
	initrd := filepath.Join(t.TempDir(), "initrd.gz")
	sh(t, root, "find . | cpio --quiet -o -H newc -R 0:0 | gzip -1 >"+initrd)
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
	defer cancel()
	args = append(args, "-accel", "tcg", "-smp", "2", "-m", "1500", "-nodefaults", "-no-user-config",
		"-display", "none", "-no-reboot", "-serial", "stdio", "-initrd", initrd)
	out, err := exec.CommandContext(ctx, qemu, args...).CombinedOutput()
	text := strings.ReplaceAll(string(out), "\r", "")
	t.Logf("VM console output:\n%s", text)
	if err != nil {
		t.Fatalf("qemu: %v", err)
	}
	programs, err := filepath.Glob(filepath.Join(root, "tests/*.test"))
	if err != nil || len(programs) == 0 {
		t.Fatalf("the VM has no tests: %v", err)
	}
	for _, program := range programs {
		if name := filepath.Base(program); !strings.Contains(text, "init: "+name+" ended: <nil>\n") {
			t.Errorf("%s did not pass in the VM", name)
		}
	}
	if skipped := regexp.MustCompile(`(?m)^\s*--- SKIP.*$`).FindAllString(text, -1); len(skipped) > 0 {
		t.Errorf("tests were skipped in the VM: %q", skipped)
	}
}

// debianKernel unpacks Debian's cloud kernel, which boots without an initrd, into dir. It returns the
// path of the image; the modules are in lib/modules.
func debianKernel(t *testing.T, dir string) string {
	t.Helper()
	out, err := exec.Command("sh", "-c", "cd "+dir+` &&
		apt-get download "$(apt-cache depends linux-image-cloud-amd64 | sed -n 's/.*Depends: \(linux-image-[0-9].*\)/\1/p')" &&
		dpkg-deb -x linux-image-*.deb .`).CombinedOutput()
	images, _ := filepath.Glob(filepath.Join(dir, "boot", "vmlinuz-*"))
	if err != nil || len(images) != 1 {
		t.Skipf("needs the package linux-image-cloud-amd64, which could not be downloaded: %v\n%s", err, out)
	}
	return images[0]
}

// buildRootFS populates root with init and the test binaries of suites, for the architecture arch.
func buildRootFS(t *testing.T, root, arch string, suites map[string]string) {
	t.Helper()
	for _, dir := range []string{"tests", "etc", "dev", "proc", "sys", "run", "tmp", "usr/bin", "usr/sbin", "usr/lib", "usr/lib64"} {
		if err := os.MkdirAll(filepath.Join(root, dir), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	for name, text := range map[string]string{
		"etc/passwd":        "root:x:0:0:root:/:/bin/sh\nnobody:x:65534:65534:nobody:/:/bin/sh\n",
		"etc/group":         "root:x:0:\nnogroup:x:65534:\n",
		"etc/nsswitch.conf": "passwd: files\ngroup: files\n",
	} {
		if err := os.WriteFile(filepath.Join(root, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	repoRoot := checkout.Root(t)
	sh(t, repoRoot, "CGO_ENABLED=0 GOARCH="+arch+" go build -o "+filepath.Join(root, "init")+" ./test/robustness/vm/init")
	for pkg, run := range suites {
		file := filepath.Join(root, "tests", filepath.Base(pkg))
		sh(t, repoRoot, "CGO_ENABLED=0 GOARCH="+arch+" go test -c -o "+file+".test ./"+pkg)
		// The machine has no cgroup v1 for the subtests of that name.
		if err := os.WriteFile(file+".args", []byte("-test.v\n-test.timeout=5m\n-test.skip\n/^v1$\n-test.run\n"+run+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	sh(t, root, "ln -s usr/bin usr/sbin usr/lib usr/lib64 .")
}

// copyGuestPrograms copies guestPrograms into root, and each of their libraries to the path that the dynamic linker reports.
func copyGuestPrograms(t *testing.T, root string) {
	t.Helper()
	sh(t, "/", `
		set -e
		PATH=/usr/bin:/bin
		for p in `+guestPrograms+`; do
			file=$(command -v $p)
			for f in $file $(ldd $file | grep -o '/[^ ]*'); do
				mkdir -p "`+root+`$(dirname $f)"
				cp -L -n $f "`+root+`$f"
			done
		done`)
}

// sh runs a shell command line in dir and fails the test if it fails.
func sh(t *testing.T, dir, line string) {
	t.Helper()
	cmd := exec.Command("sh", "-c", line)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", line, err, out)
	}
}
