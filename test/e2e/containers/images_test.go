package containers

import (
	"crypto/rand"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"muster/test/framework/images"
	"muster/test/framework/poll"
)

// versionLayer returns a layer whose file /version holds a text.
func versionLayer(t testing.TB, text string) v1.Layer {
	return images.Layer(t, images.Files{"/version": {Data: text + "\n"}})
}

// noiseLayer returns a layer with a file /noise that cannot be compressed.
func noiseLayer(t testing.TB, size int) v1.Layer {
	data := make([]byte, size)
	rand.Read(data)
	return images.Layer(t, images.Files{"/noise": {Data: string(data)}})
}

// findInCaches returns the files with a given name in the caches of all nodes.
func (s *site) findInCaches(name string) []string {
	var found []string
	filepath.WalkDir(s.Dir, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Name() == name {
			found = append(found, path)
		}
		return nil // entries may be evicted during the walk
	})
	return found
}

func TestRegistry(t *testing.T) {
	t.Parallel()
	s := newSite(t, "")

	t.Run("each node fetches a layer once", func(t *testing.T) {
		layer := versionLayer(t, "once")
		sh := s.newShell(t, ordinaryUID())
		sh.export("IMAGE", s.registry.Push(t, "once:1", images.New(t, images.Config{}, layer)))
		// Two concurrent jobs, and then one that finds the image cached.
		sh.expect(`step() { srun -Q -N4 -n16 --container-image=$IMAGE cat /version; }
			{ step & step; wait; step; } | grep -c once`, "48")
		if got := s.registry.Downloads(t, layer); got != 4 {
			t.Errorf("4 nodes downloaded the layer %d times, want 4", got)
		}
	})

	t.Run("a tag has one digest for the whole job", func(t *testing.T) {
		sh := s.newShell(t, ordinaryUID())
		sh.export("IMAGE", s.registry.Push(t, "moving:latest", images.New(t, images.Config{}, versionLayer(t, "old"))))
		wait := sh.start(`mkfifo pushed; salloc -Q -w n1,n2 -N2 sh -ec '
			srun -Q -N1 -w n1 --container-image=$IMAGE cat /version
			touch first; cat pushed
			srun -Q -N2 --container-image=$IMAGE cat /version'`)
		sh.awaitFile("first")
		s.registry.Push(t, "moving:latest", images.New(t, images.Config{}, versionLayer(t, "new")))
		sh.run(": > pushed")
		if out := wait(); out.Stdout != "old\nold\nold\n" {
			t.Errorf("the job's steps printed %q, want old three times\n%s", out.Stdout, out.Stderr)
		}
		sh.expect(`srun -Q -w n1 --container-image=$IMAGE cat /version`, "new")
	})

	t.Run("private image", func(t *testing.T) {
		image := s.registry.Push(t, "private:1", images.New(t, images.Config{}, versionLayer(t, "secret")))
		s.registry.RequireLogin("private", "owner", "token")
		const read = `srun -Q -w n1 --container-image=$IMAGE cat /version`
		owner := s.newShell(t, os.Getuid())
		owner.export("IMAGE", image)
		owner.expect(`mkdir -p home/.config/enroot
			echo "machine ${IMAGE%%/*} login owner password token" > home/.config/enroot/.credentials
			`+read, "secret")
		// The image is now cached on n1.
		forEachUser(t, func(t *testing.T, uid int) {
			stranger := s.newShell(t, uid)
			stranger.export("IMAGE", image)
			stranger.expectFailure(read, "private:1", ".credentials")
		})
	})

	t.Run("killed pull", func(t *testing.T) {
		layer := noiseLayer(t, 4<<20)
		sh := s.newShell(t, ordinaryUID())
		sh.export("IMAGE", s.registry.Push(t, "killed:1", images.New(t, images.Config{}, layer)))
		s.registry.Stall(t, layer)
		wait := sh.start(`srun -Q -J pulling -w n1 --container-image=$IMAGE echo ran`)
		poll.UntilWithin(t, commandTimeout, "a partly unpacked layer", func() bool { return len(s.findInCaches("noise")) > 0 })
		sh.run(`scancel --signal=KILL --name=pulling`)
		if out := wait(); out.Code == 0 || out.Stdout != "" {
			t.Errorf("the killed step exited with %d and printed %q", out.Code, out.Stdout)
		}
		poll.UntilWithin(t, commandTimeout, "the removal of the partial layer", func() bool { return len(s.findInCaches("noise")) == 0 })
		sh.expect(`srun -Q -w n1 --container-image=$IMAGE cat /noise | wc -c`, fmt.Sprint(4<<20))
	})

	t.Run("noded restarts during a pull", func(t *testing.T) {
		layer := noiseLayer(t, 1<<20)
		sh := s.newShell(t, ordinaryUID())
		sh.export("IMAGE", s.registry.Push(t, "restart:1", images.New(t, images.Config{}, layer)))
		stall := s.registry.Stall(t, layer)
		wait := sh.start(`srun -Q -w n4 --container-image=$IMAGE cat /noise | wc -c`)
		<-stall.Begun
		s.Kill("noded/n4")
		s.Start("noded/n4")
		stall.Resume()
		if out := wait(); strings.TrimSpace(out.Stdout) != fmt.Sprint(1<<20) {
			t.Errorf("the step printed %q, want the size of the file\n%s", out.Stdout, out.Stderr)
		}
	})

	t.Run("a failure is printed once for each node", func(t *testing.T) {
		sh := s.newShell(t, ordinaryUID())
		sh.expect(`srun -Q -N1 -n8 --kill-on-bad-exit --container-image=${IMAGE%:*}:missing true 2>&1 | grep -c '^muster-user-helper: error'`, "1")
	})
}

func TestLocalImages(t *testing.T) {
	t.Parallel()
	s := newSite(t, "")
	root := filepath.Join(s.dir, "root")
	images.WriteRoot(t, root, images.Files{"/etc/environment": {Data: "FROM_IMAGE=directory\n"}, "/opt/app/file": {Data: "x"}})
	layout := filepath.Join(s.dir, "layout")
	images.WriteLayout(t, layout, "1", images.New(t, images.Config{Env: []string{"FROM_IMAGE=layout"}}))
	forEachUser(t, func(t *testing.T, uid int) {
		t.Run("directory", func(t *testing.T) {
			sh := s.newShell(t, uid)
			sh.expect(`srun -Q --container-image=`+root+` --container-mounts=.:/opt/app/project sh -c 'touch /new /opt/app/project/made; echo $FROM_IMAGE'; ls made`, "directory\nmade")
			if _, err := os.Stat(filepath.Join(root, "new")); err == nil {
				t.Error("the container changed its image")
			}
		})
		t.Run("OCI layout", func(t *testing.T) {
			s.newShell(t, uid).expect(`srun -Q --container-image=`+layout+` sh -c 'echo $FROM_IMAGE'`, "layout")
		})
		// Verifies: srun option container-save
		t.Run("save and run squashfs", func(t *testing.T) {
			requirePrograms(t, "mksquashfs", "unsquashfs")
			sh := s.newShell(t, uid)
			sh.expect(`srun -Q -N2 --container-image=$IMAGE --container-save=saved.sqsh sh -c 'echo first > /file'
				srun -Q --container-image=./saved.sqsh --container-save=saved.sqsh sh -c 'echo second >> /file'
				srun -Q --container-image=./saved.sqsh --container-entrypoint sh -c 'cat /file; echo $FROM_IMAGE $FROM_ENTRYPOINT'
				sbatch -Q --wait --container-image=./saved.sqsh --container-save=batch.sqsh --wrap 'echo third > /file' > /dev/null
				srun -Q --container-image=./batch.sqsh --container-name=unpacked sh -c 'cat /file; pwd'`,
				"first\nsecond\nimage set-\nthird\n/workspace")
			sh.expectFailure(`srun -Q --container-image=$IMAGE --container-save=/no/such/dir/x.sqsh echo ran`, "/no/such/dir")
			sh.expectFailure(`mkdir out; srun -Q --container-image=$IMAGE --container-mounts=.:/project --container-save=out/x.sqsh bash -c 'echo > /project/ready; until [ ! -d /project/out ]; do sleep 0.05; done' &
				until [ -e ready ]; do sleep 0.05; done; rmdir out; wait $!`, "--container-save")
		})
	})
}

func TestSharedCache(t *testing.T) {
	t.Parallel()
	shared := sharedTempDir(t)
	if err := os.Chmod(shared, 0o777|fs.ModeSticky); err != nil {
		t.Fatal(err)
	}
	s := newSite(t, fmt.Sprintf("[cache]\nsize = \"100M\"\nshared_dir = %q\n", shared))
	sh := s.newShell(t, ordinaryUID())
	layer := versionLayer(t, "shared")
	sh.export("IMAGE", s.registry.Push(t, "shared:1", images.New(t, images.Config{}, layer)))
	sh.expect(`srun -Q -N4 -n16 --container-image=$IMAGE cat /version | grep -c shared`, "16")
	if got := s.registry.Downloads(t, layer); got != 1 {
		t.Errorf("the cluster downloaded the layer %d times, want 1", got)
	}

	t.Run("image larger than the cache", func(t *testing.T) {
		sh := s.newShell(t, ordinaryUID())
		bomb := images.Layer(t, images.Files{"/zeros": {Data: strings.Repeat("\x00", 101<<20)}})
		sh.export("BOMB", s.registry.Push(t, "bomb:1", images.New(t, images.Config{}, bomb)))
		sh.expectFailure(`srun -Q -w n1 --container-image=$BOMB echo ran`, "bomb:1", "cache")
		poll.UntilWithin(t, commandTimeout, "the removal of the partial layer", func() bool { return len(s.findInCaches("zeros")) == 0 })
		sh.expect(`srun -Q -w n1 --container-image=$IMAGE only-in-image`, "found")
	})
}
