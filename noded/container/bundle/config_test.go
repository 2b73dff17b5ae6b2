package bundle

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	oci "github.com/opencontainers/runtime-spec/specs-go"
)

// writeBundle returns a bundle with an empty root directory and, unless config is "", a configuration.
func writeBundle(t *testing.T, config string) string {
	t.Helper()
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "root"), 0o755); err != nil {
		t.Fatal(err)
	}
	if config == "" {
		return dir
	}
	if err := os.WriteFile(filepath.Join(dir, configFile), []byte(config), 0o644); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestReadConfig_NamesRemedy(t *testing.T) {
	tests := []struct{ name, bundle, want string }{
		{"no bundle", filepath.Join(t.TempDir(), "absent"), "on every node"},
		{"file", filepath.Join(writeBundle(t, "{}"), configFile), "--container-image"},
		{"no configuration", writeBundle(t, ""), "runc spec --rootless"},
		{"invalid JSON", writeBundle(t, "{"), "parse "},
		{"no root.path", writeBundle(t, "{}"), "does not set root.path"},
		{"no root directory", writeBundle(t, `{"root": {"path": "rootfs"}}`), "unpack the root file system"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			if _, err := readConfig(tt.bundle); err == nil || !strings.Contains(err.Error(), tt.want) {
				t.Errorf("error %v, want %q in it", err, tt.want)
			}
		})
	}
}

func TestAdaptConfig(t *testing.T) {
	dir := writeBundle(t, `{
		"root": {"path": "root"},
		"process": {"user": {"uid": 1000}, "terminal": true, "rlimits": [{"type": "RLIMIT_NOFILE"}]},
		"mounts": [
			{"destination": "/proc", "type": "proc", "source": "proc"},
			{"destination": "/dev/pts", "type": "devpts", "source": "devpts", "options": ["gid=5", "nosuid"]},
			{"destination": "/dev/mqueue", "type": "mqueue", "source": "mqueue"},
			{"destination": "/sys", "type": "sysfs", "source": "sysfs"},
			{"destination": "/sys/fs/cgroup", "type": "cgroup", "source": "cgroup"},
			{"destination": "/data", "source": "data", "options": ["bind"]}
		],
		"linux": {
			"cgroupsPath": "/elsewhere",
			"resources": {"memory": {"limit": -1}},
			"namespaces": [{"type": "network"}, {"type": "mount"}, {"type": "user"}]
		}
	}`)
	config, err := readConfig(dir)
	if err != nil {
		t.Fatal(err)
	}
	adaptConfig(config, true)

	var mounts []string
	for _, mount := range config.Mounts {
		mounts = append(mounts, mount.Source+" "+strings.Join(mount.Options, ","))
	}
	want := []string{"/proc rbind", "devpts nosuid", "/sys rbind,nosuid,nodev,noexec,ro", dir + "/data bind"}
	if !slices.Equal(mounts, want) {
		t.Errorf("mounts %q, want %q", mounts, want)
	}
	linux := config.Linux
	if linux.CgroupsPath != "" || linux.Resources != nil || !slices.Equal(linux.Namespaces, []oci.LinuxNamespace{{Type: oci.MountNamespace}}) {
		t.Errorf("Linux settings %+v, want only a mount namespace", linux)
	}
	if p := config.Process; p.User.UID != 0 || p.Terminal || p.Rlimits != nil || p.Cwd != "/" {
		t.Errorf("process %+v, want root in / without a terminal or limits", p)
	}
}

func TestMergeEnv(t *testing.T) {
	got := mergeEnv([]string{"A=bundle", "B=bundle", "PATH=/opt/bin:/bin"}, []string{"A=job=1", "PATH=/bin:/home/bin"})
	want := []string{"A=job=1", "B=bundle", "PATH=/bin:/home/bin:/opt/bin:/.muster/bin"}
	if !slices.Equal(got, want) {
		t.Errorf("environment %q, want %q", got, want)
	}
}
