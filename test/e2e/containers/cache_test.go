package containers

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"muster/test/framework/images"
	"muster/test/framework/poll"
)

func TestCache(t *testing.T) {
	t.Parallel()
	s := newSite(t, `copy = ["/bin/cp", "-a"]`)

	t.Run("a warmed image is not fetched again", func(t *testing.T) {
		layer := versionLayer(t, "warm")
		sh := s.newShell(t, ordinaryUID())
		sh.export("IMAGE", s.registry.Push(t, "warm:1", images.New(t, images.Config{}, layer)))
		sh.expect(`muster cache warm --image $IMAGE | awk '/warm:1$/ { print $1 }' | uniq | xargs`, "n1 n2 n3 n4")
		sh.expect(`srun -Q -N4 --container-image=$IMAGE cat /version | uniq`, "warm")
		if got := s.registry.Downloads(t, layer); got != 4 {
			t.Errorf("4 nodes downloaded the layer %d times, want 4", got)
		}
		poll.UntilWithin(t, commandTimeout, "the image is pruned", func() bool { return sh.start("muster cache prune --node n1 $IMAGE")().Code == 0 })
		sh.expect(`muster cache list --node n1 --json $IMAGE | tr -d ' \n'`, `{"items":[]}`)
		sh.expectFailure(`muster cache warm --node n1 --image $IMAGE-missing`, "warm the cache")
	})

	t.Run("a named container is pruned only on request", func(t *testing.T) {
		sh := s.newShell(t, ordinaryUID())
		sh.run(`srun -Q -w n2 --container-image=$IMAGE --container-name=kept touch /mark`)
		poll.UntilWithin(t, commandTimeout, "the container is unused", func() bool { return strings.Contains(sh.run("muster cache list kept"), "unused") })
		sh.run(`muster cache prune; srun -Q -w n2 --container-name=kept cat /mark`)
		poll.UntilWithin(t, commandTimeout, "the container is pruned", func() bool { return sh.start("muster cache prune kept")().Code == 0 })
		sh.run(`srun -Q -w n2 --container-image=$IMAGE --container-name=kept sh -c 'test ! -e /mark'`)
	})

	t.Run("a dataset is visible in a container", func(t *testing.T) {
		sh := s.newShell(t, ordinaryUID())
		sh.expect(`mkdir data; echo sample > data/file
			sbatch -Q --wait --no-requeue -o out --stage-in-cached=data --wrap 'srun --container-image=$IMAGE cat $MUSTER_SCRATCH/data/file'
			tail -n 1 out`, "sample")
	})
}

func TestCache_OnOverlay(t *testing.T) {
	t.Parallel()
	if os.Getuid() != 0 {
		t.Skip("needs root to mount an overlay")
	}
	dir := sharedTempDir(t)
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "mode=755"); err != nil {
		t.Skipf("needs permission to mount: %v", err)
	}
	t.Cleanup(func() { syscall.Unmount(dir, syscall.MNT_DETACH) })
	for _, name := range []string{"lower", "upper", "work", "cache"} {
		if err := os.Mkdir(filepath.Join(dir, name), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	options := fmt.Sprintf("lowerdir=%[1]s/lower,upperdir=%[1]s/upper,workdir=%[1]s/work", dir)
	if err := syscall.Mount("overlay", dir+"/cache", "overlay", 0, options); err != nil {
		t.Skipf("needs overlayfs: %v", err)
	}
	s := newSite(t, fmt.Sprintf("[cache]\ndir = %q\n", dir+"/cache"))
	sh := s.newShell(t, ordinaryUID())
	sh.expect(`srun -Q --container-image=$IMAGE sh -c 'echo written > /file; cat /file'`, "written")
}
