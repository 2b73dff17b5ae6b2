// Package ociimage builds Muster's container image for tests, with podman and without a registry.
package ociimage

import (
	"crypto/rand"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"muster/test/framework/checkout"
	"muster/test/framework/cluster"
	"muster/test/framework/hosts"
)

const (
	// basePackages are those that the Dockerfile would download, and the tools with which tests inspect a container.
	basePackages = "curl,ca-certificates,openssh-server,tzdata,procps,iproute2"
	baseSetup    = "rm -f /etc/ssh/ssh_host_*"
)

// Build runs make image with the programs under test, and returns the name of the image in podman's storage, such as
// localhost/muster-test:abc. The image is removed when the test ends, so subtests should share it. Build skips the
// test if this machine cannot build images.
func Build(t testing.TB) string {
	t.Helper()
	base, programs := Base(t), cluster.BinDir(t)
	name := "localhost/muster-test:" + strings.ToLower(rand.Text()[:8])
	run(t, "make", "-C", checkout.Root(t), "--assume-old=programs", "image", "BIN="+programs, "PROGRAMS="+programs,
		"DIST="+t.TempDir(), "CONTAINER_ENGINE=podman", "IMAGE="+name, "BASE="+base,
		"IMAGE_FLAGS=--pull=never --network=none --layers=false")
	t.Cleanup(func() { run(t, "podman", "rmi", "--no-prune", name) })
	return name
}

// Base returns the name of a Debian image in podman's storage. The first call on a machine builds it with mmdebstrap.
func Base(t testing.TB) string {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("building the image needs root")
	}
	for _, program := range []string{"podman", "mmdebstrap"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skipf("building the image needs %s; run test/packages.sh on Debian", program)
		}
	}
	root, err := hosts.Bootstrap(basePackages, baseSetup)
	if err != nil {
		t.Fatal(err)
	}
	name := "localhost/muster-test-base:" + filepath.Base(root)
	run(t, "flock", root+".lock", "bash", "-o", "pipefail", "-c",
		`podman image exists "$1" || tar -C "$2" -c . | podman import --change "ENV PATH=$3" - "$1"`,
		"bash", name, root, "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin")
	return name
}

// Save writes an image to a temporary file, which ctr images import accepts, and returns its path.
func Save(t testing.TB, image string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "image.tar")
	run(t, "podman", "save", "--quiet", "--output", path, image)
	return path
}

func run(t testing.TB, program string, args ...string) {
	t.Helper()
	if out, err := exec.Command(program, args...).CombinedOutput(); err != nil {
		t.Fatalf("%s %s: %v\n%s", program, strings.Join(args, " "), err, out)
	}
}
