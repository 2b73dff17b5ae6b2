//go:build full

package packaging

import (
	"debug/buildinfo"
	"debug/elf"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"muster/internal/version"
	"muster/test/framework/checkout"
	"muster/test/framework/cluster"
	"muster/test/framework/hosts"
	"muster/test/framework/images"
	"muster/test/framework/ociimage"
)

// architectures has the names of each architecture of a release, by Go's name.
var architectures = map[string]struct {
	rpm     string
	machine elf.Machine
}{"amd64": {"x86_64", elf.EM_X86_64}, "arm64": {"aarch64", elf.EM_AARCH64}}

// runInstalled starts a development cluster with the programs in $1, and runs a job on it.
const runInstalled = `export PATH=$1:$PATH
trap 'muster dev down --dir "$PWD/dev" >&2' EXIT
muster dev up --dir "$PWD/dev" >&2
eval "$(muster dev env --dir "$PWD/dev")"
srun --quiet --nodes=2 echo ran`

// installArchive has the commands of docs/admin/packages.md.
const installArchive = "cd " + hosts.PackageDir + ` && sha256sum --check --ignore-missing SHA256SUMS &&
tar -xf muster-*-linux-` + runtime.GOARCH + `.tar.gz -C /usr/local --strip-components=1 --no-overwrite-dir &&
/usr/local/share/muster/apparmor/load-profile && /usr/local/share/muster/selinux/load-module && systemctl daemon-reload && systemd-sysusers`

// shell runs a script in dir and returns its output. It fails the test if the script fails.
func shell(t *testing.T, dir, script string, args ...string) string {
	t.Helper()
	var stderr strings.Builder
	cmd := exec.Command("sh", append([]string{"-ec", script, "sh"}, args...)...)
	cmd.Dir = dir
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s %q: %v\n%s%s", script, args, err, out, &stderr)
	}
	return string(out)
}

// release builds a release whose image is repository, and returns its directory.
func release(t *testing.T, repository string) string {
	t.Helper()
	for _, tool := range []string{"aarch64-linux-gnu-gcc", "x86_64-linux-gnu-gcc", "micromamba", "rpm", "jq"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skip("needs " + tool)
		}
	}
	dir := t.TempDir()
	shell(t, checkout.Root(t), `make release BIN="$1/bin" DIST="$1" REPOSITORY="$2"`, dir, repository)
	return filepath.Join(dir, version.Number)
}

func TestRelease(t *testing.T) {
	repository := images.NewRegistry(t).Host + "/example/muster"
	dir := release(t, repository)
	checksummed := shell(t, dir, `sha256sum --check --quiet SHA256SUMS; awk '{print $2}' SHA256SUMS | sort`)
	if diff := cmp.Diff(shell(t, dir, "ls | grep -vx SHA256SUMS | sort"), checksummed); diff != "" {
		t.Errorf("files in SHA256SUMS (-want +got):\n%s", diff)
	}
	t.Run("install and upgrade from the archive", func(t *testing.T) {
		g := hosts.StartConfig(t, hosts.Config{Names: []string{"c1"}, Mounts: map[string]string{hosts.PackageDir: dir}})
		h := g.Host("c1")
		h.MustRun(t, "root", installArchive+" && id muster && muster init --node")
		finishJob := startJob(t, h, g.Hosts())
		h.MustRun(t, "root", installArchive+" && systemctl restart muster-ctld muster-noded")
		h.Await(t, "root", "scontrol ping")
		finishJob()
	})
	t.Run("programs for laptops", func(t *testing.T) {
		const script = `ls muster-laptop_* | wc -l; tar -tf muster-laptop_*_windows_amd64.tar.gz
			tar -xf muster-laptop_*_linux_$1.tar.gz -C "$2"; "$2/muster" --version`
		want := "6\nmuster.exe\nLICENSE\nTHIRD_PARTY_LICENSES\nmuster version " + version.Number + " (for a laptop)\n"
		if got := shell(t, dir, script, runtime.GOARCH, t.TempDir()); got != want {
			t.Errorf("got:\n%s\nwant:\n%s", got, want)
		}
	})
	t.Run("publish", func(t *testing.T) { publish(t, dir, repository) })
	for arch, names := range architectures {
		t.Run("bill of materials "+arch, func(t *testing.T) {
			listed := strings.Fields(shell(t, dir, `jq -r '.packages[].name' "muster-$1-linux-$2.spdx.json"`, version.Number, arch))
			for _, name := range []string{"stdlib", "github.com/hashicorp/raft", "github.com/NVIDIA/go-nvml", "preact"} {
				if !slices.Contains(listed, name) {
					t.Errorf("%s is missing", name)
				}
			}
		})
		t.Run("deb "+arch, func(t *testing.T) {
			root := t.TempDir()
			shell(t, dir, `dpkg-deb --extract muster_*_$1.deb "$2"`, arch, root)
			checkPrograms(t, arch, root+"/usr/lib/muster/bin", root+"/usr/share/doc/muster")
		})
		t.Run("rpm "+arch, func(t *testing.T) {
			root := t.TempDir()
			shell(t, root, `cat "$1"/muster-[0-9]*.$2.rpm | rpm2archive - | tar -xz`, dir, names.rpm)
			checkPrograms(t, arch, root+"/usr/lib/muster/bin", root+"/usr/share/licenses/muster")
		})
		t.Run("archive "+arch, func(t *testing.T) {
			root := cluster.SharedDir(t)
			shell(t, dir, `tar -xf "muster-$1-linux-$2.tar.gz" -C "$3" --strip-components=1 --no-overwrite-dir`, version.Number, arch, root)
			checkPrograms(t, arch, root+"/bin", root+"/share/doc/muster")
			shell(t, root, "ls lib/systemd/system/muster-noded.service share/man/man1/sbatch.1 share/doc/muster/LICENSE")
			if arch != runtime.GOARCH {
				return
			}
			if got := shell(t, root, runInstalled, root+"/bin"); got != "ran\nran\n" {
				t.Errorf("the job printed %q", got)
			}
		})
	}
}

// publish runs make publish for the native architecture, which needs no emulator, and uses what it has pushed.
func publish(t *testing.T, dir, repository string) {
	dist := t.TempDir()
	host, _, _ := strings.Cut(repository, "/")
	conf := filepath.Join(dist, "registries.conf")
	if err := os.WriteFile(conf, fmt.Appendf(nil, "[[registry]]\nlocation = %q\ninsecure = true\n", host), 0o644); err != nil {
		t.Fatal(err)
	}
	t.Setenv("CONTAINERS_REGISTRIES_CONF", conf)
	shell(t, dir, `mkdir "$1" && cp SHA256SUMS muster-*.tgz muster-*-linux-$2.tar.gz "$1"`, filepath.Join(dist, version.Number), runtime.GOARCH)
	shell(t, checkout.Root(t), `make publish DIST="$1" REPOSITORY="$2" BASE="$3" HELM_FLAGS=--plain-http IMAGE_FLAGS='--pull=never --network=none --layers=false'`,
		dist, repository, ociimage.Base(t))

	digest := func(name string) string {
		return strings.TrimSpace(shell(t, dist, `sed -n "s/^$2=//p" "$1.digests"`, version.Number, name))
	}
	const runImage = `trap 'podman rmi "$1" >&2' EXIT
podman run --rm --quiet --network=none --health-interval=disable --ulimit nofile=4096 --ulimit nproc=4096 "$1" srun --quiet --nodes=2 echo ran`
	if got := shell(t, dist, runImage, repository+"@"+digest("image")); got != "ran\nran\n" {
		t.Errorf("the job in the image printed %q", got)
	}
	const showChart = `curl -fsS "$1/blobs/$(curl -fsS "$1/manifests/$2" | jq -r '.layers[0].digest')" | tar -xzO muster/values.yaml`
	values := shell(t, dist, showChart, "http://"+host+"/v2/example/muster/charts/muster", digest("chart"))
	if !strings.Contains(values, "\n  repository: "+repository+"\n") {
		t.Errorf("the chart does not name the image:\n%s", values)
	}
}

// checkPrograms checks that bin has every program, built for arch, and that docs has the licenses of their modules.
func checkPrograms(t *testing.T, arch, bin, docs string) {
	t.Helper()
	licenses, err := os.ReadFile(filepath.Join(docs, "THIRD_PARTY_LICENSES"))
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"muster", "musterd", "muster-cmds", "muster-user-helper", "muster-shepherd", "muster-nvml", "muster-pmix"} {
		program, err := elf.Open(filepath.Join(bin, name))
		if err != nil {
			t.Fatal(err)
		}
		defer program.Close()
		if program.Machine != architectures[arch].machine {
			t.Errorf("%s is for %s", name, program.Machine)
		}
		paths, err := program.DynString(elf.DT_RUNPATH)
		if err != nil || slices.ContainsFunc(paths, func(path string) bool { return !strings.HasPrefix(path, "/usr/lib/") }) {
			t.Errorf("%s loads libraries from %q (error: %v)", name, paths, err)
		}
		info, err := buildinfo.ReadFile(filepath.Join(bin, name))
		if err != nil {
			t.Fatal(err)
		}
		for _, module := range info.Deps {
			if !strings.Contains(string(licenses), "\n== "+module.Path+"@"+module.Version+" ") {
				t.Errorf("%s links %s, whose license is missing", name, module.Path)
			}
		}
	}
}
