package hosts

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
)

// launchScript runs in a new mount namespace, so that the root file system is unmounted whenever the
// container ends. Its arguments are the lower layers, the disk's directory and systemd-nspawn's options.
// It first waits for the end of its input, so that the caller can move it to other cgroups.
const launchScript = `read -r _
mount -t overlay overlay -o "lowerdir=$1,upperdir=$2/upper,workdir=$2/work" "$2/root" || exit
mount --mkdir -t tmpfs tmpfs /run/systemd/nspawn || exit # it would leave directories behind there
root=$2/root
shift 2
exec systemd-nspawn --directory="$root" "$@"`

// disk is a root file system: a writable layer over read-only ones.
type disk struct {
	dir    string
	lower  string   // the read-only layers, as in the lowerdir option of overlayfs
	mounts []string // options of systemd-nspawn
}

func (d disk) upper() string { return filepath.Join(d.dir, "upper") }

// create replaces the writable layer by one with only the given files, whose paths are relative.
func (d disk) create(files map[string]string) error {
	if err := os.RemoveAll(d.dir); err != nil {
		return err
	}
	for _, dir := range []string{"upper", "work", "root"} {
		if err := os.MkdirAll(filepath.Join(d.dir, dir), 0o755); err != nil {
			return err
		}
	}
	for name, text := range files {
		path := filepath.Join(d.upper(), name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			return err
		}
	}
	return nil
}

// nspawn returns a command that runs systemd-nspawn on the disk. id must be unique on this machine.
func (d disk) nspawn(id string, args ...string) *exec.Cmd {
	common := []string{
		"--mount", "sh", "-c", launchScript, "sh", d.lower, d.dir,
		"--machine=" + id, "--register=no", "--keep-unit", "--resolv-conf=off", "--timezone=off", "--link-journal=no",
	}
	return exec.Command("unshare", slices.Concat(common, d.mounts, args)...)
}

// run runs a bash script as root on the disk, without systemd or a network. The script ends at the
// first command that fails.
func (d disk) run(id, script string) error {
	var out bytes.Buffer
	cmd := d.nspawn(id, "--quiet", "--console=pipe", "--private-network", "bash", "-e", "-c", script)
	cmd.Stdout = &out
	cmd.Stderr = &out
	if err := startInCgroups(cmd, id); err != nil {
		return err
	}
	if err := errors.Join(cmd.Wait(), RemoveCgroups(id)); err != nil {
		return fmt.Errorf("set up %s: %w\n%s", id, err, &out)
	}
	return nil
}

// startInCgroups starts a command from nspawn in new cgroups called name. The caller must remove them
// after it has ended.
func startInCgroups(cmd *exec.Cmd, name string) error {
	proceed, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	defer proceed.Close()
	if err := cmd.Start(); err != nil {
		return err
	}
	if err := CreateCgroups(name, cmd.Process.Pid); err != nil {
		cmd.Process.Kill()
		cmd.Wait()
		return errors.Join(err, RemoveCgroups(name))
	}
	return nil
}
