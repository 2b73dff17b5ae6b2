package hosts

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

const (
	cacheDir = "/var/cache/muster-tests"

	// imagePackages are installed in addition to apt. The hosts cannot download packages.
	imagePackages = "systemd,systemd-sysv,dbus,iproute2,cron,sudo,procps,curl,ca-certificates,man-db,bash-completion,zsh,rpm,tzdata," +
		"openssh-server,openssh-client"

	// imageSetup runs in a new image. Without the masks, the hosts would do daily maintenance during
	// a test.
	imageSetup = "useradd --create-home --shell /bin/bash --uid 1500 " + User +
		" && echo '" + User + " ALL=(ALL) NOPASSWD: ALL' > /etc/sudoers.d/" + User +
		" && systemctl mask console-getty.service apt-daily.timer apt-daily-upgrade.timer man-db.timer" +
		" && rm -f /var/lib/man-db/auto-update /var/lib/dbus/machine-id && : > /etc/machine-id && : > /etc/resolv.conf"
)

// CheckPrerequisites returns an error that says why this machine cannot boot hosts, or nil.
func CheckPrerequisites() error {
	if os.Geteuid() != 0 {
		return errors.New("booting hosts needs root")
	}
	for _, program := range []string{"systemd-nspawn", "mmdebstrap", "apt-get", "ip", "nsenter", "unshare"} {
		if _, err := exec.LookPath(program); err != nil {
			return fmt.Errorf("booting hosts needs %s; run test/packages.sh on Debian", program)
		}
	}
	if err := run("unshare", "--mount", "--net", "--pid", "--cgroup", "--fork", "true"); err != nil {
		return fmt.Errorf("booting hosts needs permission to create namespaces: %w", err)
	}
	return nil
}

// DebianImage returns the directory of a root file system with this machine's Debian release and
// the extra Debian packages. The first call builds it. The caller must not change it.
func DebianImage(extra ...string) (string, error) {
	return Bootstrap(strings.Join(append([]string{imagePackages}, extra...), ","), imageSetup)
}

// Bootstrap is like DebianImage, but the root file system has only apt and the comma-separated packages. setup is a
// shell command without double quotes that runs in it once.
func Bootstrap(packages, setup string) (string, error) {
	release, err := exec.Command("sh", "-c", `. /etc/os-release && printf %s "$VERSION_CODENAME"`).Output()
	if err != nil {
		return "", fmt.Errorf("read /etc/os-release: %w", err)
	}
	recipe := sha256.Sum256([]byte(packages + setup))
	image := filepath.Join(cacheDir, fmt.Sprintf("%s-%x", release, recipe[:4]))
	if err := os.MkdirAll(cacheDir, 0o755); err != nil {
		return "", err
	}
	lock, err := os.Create(image + ".lock")
	if err != nil {
		return "", err
	}
	defer lock.Close()
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		return "", fmt.Errorf("lock %s: %w", image, err)
	}
	if _, err := os.Stat(image); err == nil {
		return image, nil
	}
	return image, buildImage(image, string(release), packages, setup)
}

func buildImage(image, release, packages, setup string) error {
	sources, err := aptSources(release)
	if err != nil {
		return err
	}
	partial := image + ".partial"
	if err := os.RemoveAll(partial); err != nil {
		return err
	}
	// In a mount namespace, an interrupted build cannot leave /dev or /sys mounted in the directory.
	args := []string{
		"--mount", "mmdebstrap", "--variant=apt", "--include=" + packages,
		"--aptopt=Acquire::Check-Valid-Until false", // snapshots and caching mirrors serve expired indexes
		`--customize-hook=chroot "$1" sh -c "` + setup + `"`,
		release, partial,
	}
	if err := run("unshare", append(args, sources...)...); err != nil {
		return err
	}
	return os.Rename(partial, image)
}

// aptSources returns this machine's sources for the main component of release, and Ubuntu's universe, as lines of
// sources.list(5).
func aptSources(release string) ([]string, error) {
	out, err := exec.Command("apt-get", "indextargets", "--no-release-info", "--format", "deb $(REPO_URI) $(RELEASE) $(COMPONENT)").Output()
	if err != nil {
		return nil, fmt.Errorf("list apt sources: %w", err)
	}
	var sources []string
	for line := range strings.SplitSeq(string(out), "\n") {
		isFree := strings.HasSuffix(line, " "+release+" main") || strings.HasSuffix(line, " "+release+" universe")
		if isFree && !slices.Contains(sources, line) {
			sources = append(sources, line)
		}
	}
	if len(sources) == 0 {
		return nil, fmt.Errorf("apt has no source for %s main", release)
	}
	return sources, nil
}
