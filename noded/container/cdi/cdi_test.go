package cdi

import (
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"muster/job"
	"muster/noded/container"
)

// gpuSpec is shaped like the output of nvidia-ctk. HOST stands for the directory of the host's files.
const gpuSpec = `
cdiVersion: 0.5.0
kind: example.com/gpu
containerEdits:
  env: [DRIVER=1]
  deviceNodes:
  - {path: /dev/ctl, hostPath: HOST/ctl}
  - {path: /dev/modeset, hostPath: HOST/absent, type: c, major: 195, minor: 254}
  mounts:
  - {hostPath: HOST/lib, containerPath: /opt/driver/lib.so, options: [ro, nosuid, relatime, rbind, rprivate]}
  - {hostPath: tmpfs, type: tmpfs, containerPath: /opt/driver, options: [size=1m]}
  hooks:
  - {hookName: createContainer, path: /bin/hook, args: [hook, update-ldcache]}
devices:
- name: all
  containerEdits: {env: [ALL=1], deviceNodes: [{path: HOST/gpu0}, {path: HOST/gpu1}, {path: HOST/gpu2}]}
- name: "0"
  containerEdits: {env: [GPU0=1], deviceNodes: [{path: /dev/gpu0, hostPath: HOST/gpu0}]}
- name: "1"
  containerEdits: {env: [GPU1=1], deviceNodes: [{path: /dev/gpu1, hostPath: HOST/link1}]}
- name: GPU-b
  containerEdits: {env: [GPUB=1], deviceNodes: [{path: /dev/gpu1, hostPath: HOST/gpu1}]}
- name: "2:0"
  containerEdits: {env: [MIG0=1], deviceNodes: [{path: HOST/gpu2}, {path: HOST/cap0}]}
- name: "2:1"
  containerEdits: {env: [MIG1=1], deviceNodes: [{path: HOST/gpu2}, {path: HOST/cap1}]}
`

func writeFile(t *testing.T, path, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o755); err != nil {
		t.Fatal(err)
	}
}

// newHost returns a directory with spec, an invalid specification and the files of gpuSpec.
func newHost(t *testing.T, spec string) string {
	t.Helper()
	host := canonicalPath(t.TempDir())
	for _, name := range []string{"ctl", "lib", "gpu0", "gpu1", "gpu2", "cap0", "cap1"} {
		writeFile(t, filepath.Join(host, name), "")
	}
	if err := os.Symlink("gpu1", filepath.Join(host, "link1")); err != nil {
		t.Fatal(err)
	}
	writeFile(t, filepath.Join(host, "broken.yaml"), "{")
	writeFile(t, filepath.Join(host, "gpu.yaml"), strings.ReplaceAll(spec, "HOST", host))
	return host
}

func inDir(dir string, names ...string) []string {
	var paths []string
	for _, name := range names {
		paths = append(paths, filepath.Join(dir, name))
	}
	return paths
}

func TestResolve_SelectsDevices(t *testing.T) {
	host := newHost(t, gpuSpec)
	tests := []struct {
		name    string
		granted []container.Device
		denied  []string
		want    string
	}{
		{name: "no devices"},
		{name: "UUID before file", granted: []container.Device{{Name: "gpu", UUID: "GPU-b", Files: inDir(host, "gpu1")}}, want: "DRIVER=1 GPUB=1"},
		{name: "file before index", granted: []container.Device{{Name: "gpu", Files: inDir(host, "gpu1")}}, want: "DRIVER=1 GPU1=1"},
		{name: "index", granted: []container.Device{{Name: "gpu"}, {Name: "gpu", Index: 1}}, want: "DRIVER=1 GPU0=1 GPU1=1"},
		{name: "index of another GRES", granted: []container.Device{{Name: "nic"}}},
		{name: "MIG slice", granted: []container.Device{{Name: "gpu", Files: inDir(host, "cap1", "gpu2")}}, denied: []string{"cap0"}, want: "DRIVER=1 MIG1=1"},
		{name: "index with a denied file", granted: []container.Device{{Name: "gpu", Index: 1}}, denied: []string{"gpu1"}},
		{name: "all with a denied file", granted: []container.Device{{Name: "gpu", Index: 2, Files: inDir(host, "gpu2")}}, denied: []string{"gpu0", "cap0", "cap1"}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			edits, err := Resolve([]string{host}, container.Devices{Granted: tt.granted, Denied: inDir(host, tt.denied...)})
			if err != nil {
				t.Fatal(err)
			}
			if got := strings.Join(edits.Env, " "); got != tt.want {
				t.Errorf("variables %q, want %q", got, tt.want)
			}
		})
	}
}

func TestResolve_ConvertsEditsOnce(t *testing.T) {
	host := newHost(t, gpuSpec)
	edits, err := Resolve([]string{host}, container.Devices{Granted: []container.Device{{Name: "gpu"}, {Name: "gpu", Index: 1}}})
	if err != nil {
		t.Fatal(err)
	}
	want := []job.ContainerMount{
		{Source: host + "/ctl", Target: "/dev/ctl", Flags: []string{"bind"}},
		{Source: job.MountTmpfs, Target: "/opt/driver", Flags: []string{"size=1m"}},
		{Source: host + "/gpu0", Target: "/dev/gpu0", Flags: []string{"bind"}},
		{Source: host + "/link1", Target: "/dev/gpu1", Flags: []string{"bind"}},
		{Source: host + "/lib", Target: "/opt/driver/lib.so", Flags: []string{"ro", "nosuid", "rbind", "rprivate"}},
	}
	if !reflect.DeepEqual(edits.Mounts, want) {
		t.Errorf("mounts\n%v, want\n%v", edits.Mounts, want)
	}
	if got := edits.Hooks.CreateContainer; len(got) != 1 {
		t.Errorf("hooks %v, want update-ldcache once", got)
	}
}

func TestResolve_RejectsUnusableEdits(t *testing.T) {
	tests := []struct{ name, old, new, want string }{
		{"library of an old driver", "HOST/lib", "HOST/lib.535", "lib.535: no such file"},
		{"missing device", "HOST/ctl", "HOST/uvm", "uvm: no such file"},
		{"mount option", "relatime", "idmap", `option "idmap" is not supported`},
		{"file system", "type: tmpfs", "type: nfs", `type "nfs" is not supported`},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			host := newHost(t, strings.Replace(gpuSpec, tt.old, tt.new, 1))
			_, err := Resolve([]string{host}, container.Devices{Granted: []container.Device{{Name: "gpu"}}})
			wantError(t, err, "example.com/gpu=0", tt.want, "update "+host+"/gpu.yaml")
		})
	}
}

func wantError(t *testing.T, err error, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if err == nil || !strings.Contains(err.Error(), part) {
			t.Errorf("error %v, want %q in it", err, part)
		}
	}
}

func TestResolve_NVIDIAWithoutSpecification(t *testing.T) {
	host := newHost(t, "")
	devices := container.Devices{Granted: []container.Device{{Name: "gpu", Files: []string{"/dev/nvidia0"}}}}
	edits, err := resolve([]string{host}, devices, host)
	if err != nil || len(edits.Mounts) != 0 {
		t.Fatalf("without a driver: edits %v, error %v; want neither", edits, err)
	}

	writeFile(t, host+"/sys/module/nvidia/version", "570.1\n")
	_, err = resolve([]string{host}, devices, host)
	wantError(t, err, "libcuda.so.570.1", "nvidia-ctk cdi generate", "broken.yaml")

	// The C library stands in for the driver's libraries, because it has a soname.
	matches, _ := filepath.Glob("/usr/lib/*-linux-gnu/libc.so.6")
	library, err := os.ReadFile(append(matches, "/usr/lib64/libc.so.6")[0])
	if err != nil {
		t.Skipf("needs the GNU C library: %v", err)
	}
	writeFile(t, host+"/opt/driver/libcuda.so.570.1", strings.ReplaceAll(string(library), "libc.so.6\x00", "libA.so.1\x00"))
	writeFile(t, host+"/opt/driver/libnvidia-ml.so.570.1", strings.ReplaceAll(string(library), "libc.so.6\x00", "libB.so.1\x00"))
	writeFile(t, host+"/opt/driver/libnvidia-ml.so.535.1", string(library))
	writeFile(t, host+"/opt/driver/libnvidia-nvvm70.so.4", strings.ReplaceAll(string(library), "libc.so.6\x00", "libC.so.4\x00"))
	writeFile(t, host+"/etc/ld.so.cache", "libcuda.so.1\x00/opt/driver/libcuda.so.1\x00")
	writeFile(t, host+"/usr/bin/nvidia-smi", "")
	edits, err = resolve([]string{host}, devices, host)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, mount := range edits.Mounts {
		got = append(got, filepath.Base(mount.Source)+" "+mount.Target)
	}
	want := []string{
		"nvidia-smi /usr/bin/nvidia-smi",
		"libcuda.so.570.1 /usr/local/nvidia/lib64/libA.so.1",
		"libcuda.so.570.1 /usr/local/nvidia/lib64/libcuda.so",
		"libnvidia-ml.so.570.1 /usr/local/nvidia/lib64/libB.so.1",
		"libnvidia-nvvm70.so.4 /usr/local/nvidia/lib64/libC.so.4",
	}
	if !slices.Equal(got, want) {
		t.Errorf("mounts %q, want %q", got, want)
	}
	got = edits.ApplyEnv([]string{"PATH=/bin"})
	want = []string{"PATH=/bin", "LD_LIBRARY_PATH=/usr/local/nvidia/lib64"}
	if !slices.Equal(got, want) {
		t.Errorf("environment %q, want %q", got, want)
	}
}

func TestResolve_StaleSpecificationFallsBackToLoadedDriver(t *testing.T) {
	const spec = `{"cdiVersion": "0.6.0", "kind": "nvidia.com/gpu", "devices": [{"name": "0", "containerEdits":
		{"mounts": [{"hostPath": "HOST/old/libcuda.so.535.1", "containerPath": "/usr/lib/libcuda.so.535.1"}]}}]}`
	devices := container.Devices{Granted: []container.Device{{Name: "gpu", Files: []string{"/dev/nvidia0"}}}}
	program, err := os.ReadFile("/proc/self/exe") // any 64-bit ELF file
	if err != nil {
		t.Fatal(err)
	}
	host := newHost(t, spec)
	writeFile(t, filepath.Join(host, "sys/module/nvidia/version"), "550.1\n")
	_, err = resolve([]string{host}, devices, host)
	wantError(t, err, "libcuda.so.535.1", "update "+host+"/gpu.yaml")

	loaded := filepath.Join(host, "usr/lib64/libcuda.so.550.1")
	writeFile(t, loaded, string(program))
	for _, want := range []string{"no such file", "names driver 535.1, but 550.1 is loaded"} {
		edits, err := resolve([]string{host}, devices, host)
		if err != nil || !strings.Contains(edits.Stale, want) || edits.Mounts[0].Source != loaded {
			t.Errorf("got %+v and error %v, want the loaded driver and %q", edits, err, want)
		}
		writeFile(t, filepath.Join(host, "old/libcuda.so.535.1"), "")
	}
	writeFile(t, filepath.Join(host, "sys/module/nvidia/version"), "535.1\n")
	if edits, err := resolve([]string{host}, devices, host); err != nil || edits.Stale != "" {
		t.Errorf("with the right driver: got %+v and error %v", edits, err)
	}
}

func TestResolve_OtherVendorsWithoutSpecification(t *testing.T) {
	root := t.TempDir()
	for _, path := range []string{"usr/local/Ascend/driver/version.info", "opt/hyhal/env.sh", "usr/bin/cnmon"} {
		writeFile(t, filepath.Join(root, path), "")
	}
	for file, want := range map[string]string{
		"/dev/davinci3": "/usr/local/Ascend/driver", "/dev/dri/renderD128": "/opt/hyhal", "/dev/cambricon_dev0": "/usr/bin/cnmon",
	} {
		edits, err := resolve([]string{t.TempDir()}, container.Devices{Granted: []container.Device{{Files: []string{file}}}}, root)
		if err != nil || len(edits.Mounts) != 1 || edits.Mounts[0].Target != want {
			t.Errorf("%s: got %+v, %v; want a mount of %s", file, edits, err, want)
		}
	}
}
