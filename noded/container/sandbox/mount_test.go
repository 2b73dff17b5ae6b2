package sandbox

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/moby/sys/mountinfo"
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
		err := mounter{root: root}.createMountPoint(root+tt.path, tt.isDir)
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
	must(t, errors.Join(os.MkdirAll(image+"/usr/lib", 0o755), os.Mkdir(image+"/etc", 0o755), os.MkdirAll(image+host, 0o755)))
	must(t, os.Symlink("usr/lib", image+"/lib"))
	must(t, os.Symlink(host, image+"/home"))
	for _, tt := range []struct{ lower, path, want string }{
		{image, "/lib/driver/libcuda.so", "/usr/lib"},
		{image + "/", "/etc/passwd", "/etc"},
		{image, "/home/alice/file", host},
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

func TestCgroupMounts(t *testing.T) {
	for _, tt := range []struct{ name, cgroups, mountInfo, want string }{
		{"v2", "0::/muster/job_1/step_0\n", "35 24 0:30 / /sys/fs/cgroup rw shared:9 - cgroup2 cgroup2 rw,nsdelegate\n",
			"/sys/fs/cgroup/muster/job_1/step_0 /sys/fs/cgroup"},
		{"v2 below the root of a host that is a container", "0::/host/job_1\n", "35 24 0:30 /host /sys/fs/cgroup rw - cgroup2 none rw\n",
			"/sys/fs/cgroup/job_1 /sys/fs/cgroup"},
		{"v1", "3:cpu,cpuacct:/a\n2:memory:/b\n1:name=systemd:/\n0::/c\n", `30 24 0:27 / /sys/fs/cgroup ro - tmpfs tmpfs ro
31 30 0:28 / /sys/fs/cgroup/cpu,cpuacct rw - cgroup cgroup rw,cpu,cpuacct
32 30 0:29 / /sys/fs/cgroup/memory rw - cgroup cgroup rw,memory
33 30 0:30 / /sys/fs/cgroup/systemd rw - cgroup cgroup rw,name=systemd
`, "/sys/fs/cgroup/cpu,cpuacct/a /sys/fs/cgroup/cpu,cpuacct /sys/fs/cgroup/memory/b /sys/fs/cgroup/memory"},
		{"outside the mount", "0::/other\n", "35 24 0:30 /host /sys/fs/cgroup rw - cgroup2 none rw\n", ""},
	} {
		var got []string
		hostMounts, err := mountinfo.GetMountsFromReader(strings.NewReader(tt.mountInfo), nil)
		must(t, err)
		for _, mount := range cgroupMounts(tt.cgroups, hostMounts) {
			got = append(got, mount.Source, mount.Target)
		}
		if got := strings.Join(got, " "); got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}

func TestCopyTimeZone(t *testing.T) {
	host, m := t.TempDir(), mounter{root: t.TempDir()}
	must(t, errors.Join(os.Mkdir(host+"/etc", 0o755), os.Mkdir(host+"/zones", 0o755), os.Mkdir(m.root+"/etc", 0o755)))
	must(t, errors.Join(os.WriteFile(host+"/zones/Tokyo", []byte("JST"), 0o644), os.Symlink("../zones/Tokyo", host+localTime)))
	must(t, os.WriteFile(m.root+localTime, []byte("UTC"), 0o644))
	m.copyTimeZone(host)
	link, _ := os.Readlink(m.root + localTime)
	if zone, err := os.ReadFile(m.root + link); link != "/zones/Tokyo" || string(zone) != "JST" {
		t.Errorf("%s links to %q with %q (error: %v), want the host's zone", localTime, link, zone, err)
	}
}

func TestRemoveTransient_KeepsWhatTheUserFilled(t *testing.T) {
	root := &rootFS{path: t.TempDir(), changesDir: t.TempDir()}
	m := mounter{root: root.path, onCreate: func(path string) error { return root.markTransient(transientMountPoint, path) }}
	must(t, os.Mkdir(root.path+"/of-image", 0o755))
	for path, isDir := range map[string]bool{"/of-image": true, "/a/b/file": false, "/a/dir": true, "/used/dir": true, "/used/file": false, "/written": false} {
		must(t, m.createMountPoint(root.path+path, isDir))
	}
	must(t, errors.Join(os.WriteFile(root.path+"/used/dir/result", nil, 0o644), os.WriteFile(root.path+"/written", []byte("x"), 0o644)))
	must(t, root.removeTransient(t.Context()))
	var left []string
	must(t, fs.WalkDir(os.DirFS(root.path), ".", func(path string, _ fs.DirEntry, err error) error {
		left = append(left, path)
		return err
	}))
	if want := []string{".", "of-image", "used", "used/dir", "used/dir/result", "written"}; !slices.Equal(left, want) {
		t.Errorf("got %q, want %q", left, want)
	}
}
