package sandbox

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"muster/job"
	"muster/noded/container"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// As in mount(8), the last of two conflicting flags wins.
func TestParseMountFlags(t *testing.T) {
	for flags, want := range map[string]mountOptions{
		"ro,nosuid,nodev,noexec":   {attributes: unix.MOUNT_ATTR_RDONLY | unix.MOUNT_ATTR_NOSUID | unix.MOUNT_ATTR_NODEV | unix.MOUNT_ATTR_NOEXEC},
		"ro,nodev,rw":              {attributes: unix.MOUNT_ATTR_NODEV},
		"rw,ro":                    {attributes: unix.MOUNT_ATTR_RDONLY},
		"noatime,relatime":         {},
		"shared,rslave":            {propagation: unix.MS_SLAVE | unix.MS_REC},
		"rbind,nofail,x-detach":    {optional: true, detach: true},
		"size=1G,x-create=dir,a=b": {data: []string{"size=1G", "a=b"}},
	} {
		got, err := parseMountFlags(strings.Split(flags, ","))
		if diff := cmp.Diff(want, got, cmp.AllowUnexported(mountOptions{})); diff != "" || err != nil {
			t.Errorf("%s: error %v, options (-want +got):\n%s", flags, err, diff)
		}
	}
	if _, err := parseMountFlags([]string{"readonly"}); err == nil {
		t.Error("an unknown flag was ignored")
	}
}

// The sources do not exist, so nothing is mounted even if a check fails.
func TestMount_TargetsInHostileImage(t *testing.T) {
	m := mounter{root: t.TempDir()}
	for link, target := range map[string]string{"absolute": "/etc", "relative": "../../../etc", "top": "/", "loop": "loop"} {
		must(t, os.Symlink(target, filepath.Join(m.root, link)))
	}
	for _, target := range []string{"/absolute/x", "/relative/x", "/../etc/x", "/top/top/etc/x"} {
		if got, err := m.resolve(target); got != m.root+"/etc/x" {
			t.Errorf("%s resolves to %q (error: %v), want the container's /etc/x", target, got, err)
		}
	}
	for target, want := range map[string]string{"/top": "root directory", "/absolute/..": "root directory", "/loop": "symbolic links"} {
		if err := m.bind(m.root+"/missing", target); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got error %v, want %q", target, err, want)
		}
		if err := m.bind(m.root+"/missing", target, "nofail"); err != nil {
			t.Errorf("%s with nofail: %v", target, err)
		}
	}
}

func TestCreateMountPoint(t *testing.T) {
	root := t.TempDir()
	must(t, os.WriteFile(root+"/file", []byte("data"), 0o644))
	for _, tt := range []struct {
		path      string
		isDir, ok bool
	}{{"/a/b/dir", true, true}, {"/c/d/file", false, true}, {"/file", false, true}, {"/file", true, false}, {"/a", false, false}, {"/file/x", true, false}} {
		err := createMountPoint(root+tt.path, tt.isDir)
		if info, statErr := os.Stat(root + tt.path); (err == nil) != tt.ok || tt.ok && (statErr != nil || info.IsDir() != tt.isDir) {
			t.Errorf("%+v: got errors %v and %v", tt, err, statErr)
		}
		if err != nil && strings.Contains(err.Error(), root) {
			t.Errorf("%+v: error %q has a path that means nothing to the user", tt, err)
		}
	}
	if data, _ := os.ReadFile(root + "/file"); string(data) != "data" {
		t.Errorf("an existing file now holds %q", data)
	}
}

func TestShadowDirs_FollowsLinksOfImage(t *testing.T) {
	image, host := t.TempDir(), t.TempDir()
	must(t, os.Symlink("usr/lib", image+"/lib"))
	must(t, os.Symlink(host, image+"/home"))
	for _, tt := range []struct{ lower, path, want string }{
		{image, "/lib/driver/libcuda.so", "/usr/lib/driver"},
		{image + "/", "/etc/passwd", "/etc"},
		{image, "/home/alice/file", host + "/alice"},
		{"/", "/etc/passwd", "/etc"},
	} {
		upper := t.TempDir()
		shadowDirs(upper, tt.lower, []string{tt.path})
		if _, err := os.Stat(upper + tt.want); err != nil {
			t.Errorf("%s in %s: %v", tt.path, tt.lower, err)
		}
	}
	if entries, _ := os.ReadDir(host); len(entries) > 0 {
		t.Errorf("created %v on the host", entries)
	}
}

func TestContainerEnv_Home(t *testing.T) {
	for _, tt := range []struct {
		name, home, image string
		settings          settings
		want              string
	}{
		{"exported", "/data/alice", "", settings{}, "/data/alice"},
		{"relative", "alice", "", settings{}, "/home/alice"},
		{"inherited from a remapped container", "/root", "", settings{}, "/home/alice"},
		{"remapped", "/data/alice", "", settings{RemapRoot: true, MountHome: true}, "/root"},
		{"the image's", "/data/alice", "HOME=/app", settings{}, "/app"},
		{"mounted", "/data/alice", "HOME=/app", settings{MountHome: true}, "/data/alice"},
	} {
		t.Setenv("HOME", tt.home)
		spec := &container.Spec{User: container.User{UID: 1000, Home: "/home/alice"}}
		got := slices.Sorted(slices.Values(containerEnv(spec, &tt.settings, []string{tt.image, "malformed"})))
		if want := []string{"HOME=" + tt.want, "PATH=" + container.DefaultPath}; !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", tt.name, got, want)
		}
	}
}

func TestMountHome_MissingDirectoryFailsOnlyOnRequest(t *testing.T) {
	t.Setenv("HOME", t.TempDir()+"/missing")
	for option, fails := range map[job.TriState]bool{job.Default: false, job.Yes: true} {
		spec := &container.Spec{Options: job.Container{MountHome: option}}
		if err := (mounter{root: t.TempDir()}).mountHome(spec, &settings{MountHome: true}); (err != nil) != fails {
			t.Errorf("option %v: got error %v", option, err)
		}
	}
}
