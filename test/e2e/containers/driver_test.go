package containers

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"muster/test/framework/images"
)

// driverSpec describes a library whose soname is libG.so.1. Only the second GPU has a hook, which acts like NVIDIA's.
const driverSpec = `
cdiVersion: 0.6.0
kind: vendor.example/gpu
devices:
  - name: "0"
    containerEdits: {env: [HOOK=no]}
  - name: "1"
    containerEdits: {hooks: [{hookName: createContainer, path: DIR/hook}]}
containerEdits:
  mounts: [{hostPath: DIR/libG.so.1.550, containerPath: /opt/driver/lib/libG.so.1.550, options: [ro, bind]}]
`

const driverHook = `#!/bin/sh -e
root=$(sed 's/.*"path":"\([^"]*\)".*/\1/' config.json)
ln -sf libG.so.1 $root/opt/driver/lib/libG.so
echo /opt/driver/lib > $root/etc/ld.so.conf.d/00-hook.conf
ldconfig -r $root
`

// driverPrelude defines scripts for a container: LOADS succeeds if the driver is usable, and TRACES prints what is left of it.
const driverPrelude = `
LOADS='test -z "$(LD_LIBRARY_PATH=/none LD_PRELOAD=libG.so.1 cat /dev/null 2>&1)" && ldconfig -p | grep -q libG.so.1'
TRACES='grep -rls -e libG -e /opt/driver /etc /var/cache; ls -d /opt/driver /data 2>/dev/null; ls /kept'
step() { srun -Q -w n1 "$@"; }
`

func TestDriverLoadsAndIsNotKept(t *testing.T) {
	t.Parallel()
	requirePrograms(t, "mksquashfs", "/sbin/ldconfig")
	matches, _ := filepath.Glob("/usr/lib/*-linux-gnu/libm.so.6")
	library, err := os.ReadFile(append(matches, "/usr/lib64/libm.so.6")[0])
	if err != nil {
		t.Skipf("needs the GNU C library: %v", err)
	}
	s := newSite(t, "")
	writeFile(t, filepath.Join(s.dir, "libG.so.1.550"), strings.ReplaceAll(string(library), "libm.so.6\x00", "libG.so.1\x00"))
	writeFile(t, filepath.Join(s.dir, "hook"), driverHook)
	writeFile(t, filepath.Join(s.dir, "cdi", "gpu.yaml"), strings.ReplaceAll(driverSpec, "DIR", s.dir))
	ldconfig := "/sbin/ldconfig"
	if _, err := os.Stat(ldconfig + ".real"); err == nil {
		ldconfig += ".real"
	}
	files := images.Files{
		"/usr/bin/ldconfig": images.HostFiles(t, ldconfig)[ldconfig],
		"/etc/ld.so.conf":   {Data: "include /etc/ld.so.conf.d/*.conf\n"},
	}
	image := s.registry.Push(t, "loader:1", images.New(t, images.Config{}, images.Layer(t, files)))
	forEachUser(t, func(t *testing.T, uid int) {
		for name, gpus := range map[string]string{"plain": "1", "hook": "2"} {
			sh := s.newShell(t, uid)
			sh.export("IMAGE", image)
			sh.export("GPUS", "-G"+gpus)
			sh.export("NAME", name)
			sh.expect(driverPrelude+`
				step $GPUS --container-image=$IMAGE --container-readonly sh -c "$LOADS"
				step $GPUS --container-image=$IMAGE --container-name=$NAME --container-mounts=.:/data/project --container-save=saved.sqsh \
					sh -c "touch /kept && $LOADS && ldconfig && $LOADS"
				step --container-name=$NAME sh -c "$TRACES"
				step --container-image=./saved.sqsh sh -c "$TRACES"
				step $GPUS --container-name=$NAME sh -c "$LOADS"
				step $GPUS --container-image=./saved.sqsh sh -c "$LOADS"`, "/kept\n/kept")
		}
	})
}

// profileSpec has hooks that write under names which Muster cannot know.
const profileSpec = `
cdiVersion: 0.6.0
kind: vendor.example/gpu
devices:
  - name: "0"
    containerEdits: {env: [GPU=gpu0], hooks: [{hookName: createContainer, path: DIR/hook, args: [hook, gpu0]}]}
  - name: "1"
    containerEdits: {env: [GPU=gpu1], hooks: [{hookName: createContainer, path: DIR/hook, args: [hook, gpu1]}]}
containerEdits:
  hooks: [{hookName: startContainer, path: /bin/sh, args: [sh, -c, "cat /etc/vendor/rc.d/mask > /started"]}]
`

// profileHook writes the step's GPU, as update-application-profile of nvidia-cdi-hook does. It also replaces a file
// of the image, and uses the step's mounts.
const profileHook = `#!/bin/sh -e
cd $(sed 's/.*"path":"\([^"]*\)".*/\1/' config.json)
test -c dev/null
mkdir -p etc/vendor/rc.d
echo $1 > etc/vendor/rc.d/mask.new
mv etc/vendor/rc.d/mask.new etc/vendor/rc.d/mask
ln -s $1 etc/vendor/link
echo $1 > etc/vendor/old.new
mv etc/vendor/old.new etc/vendor/old
echo $1 > run/params
`

const profilePrelude = `
SHOW='echo $GPU $(cat /etc/vendor/rc.d/mask /started /etc/vendor/old /run/params 2>/dev/null)'
step() { (srun -Q -w n1 "$@" || echo failed) | sed -E 's/^(gpu.)( \1){4}$/its GPU/'; }
`

func TestFilesOfHooksBelongToTheStep(t *testing.T) {
	t.Parallel()
	requirePrograms(t, "mksquashfs")
	s := newSite(t, "")
	writeFile(t, filepath.Join(s.dir, "hook"), profileHook)
	writeFile(t, filepath.Join(s.dir, "cdi", "gpu.yaml"), strings.ReplaceAll(profileSpec, "DIR", s.dir))
	files := images.Files{"/etc/vendor/old": {Data: "image\n"}}
	image := s.registry.Push(t, "profile:1", images.New(t, images.Config{}, images.Layer(t, files)))
	directory := filepath.Join(sharedTempDir(t), "root") // of another owner, if the test runs as root
	images.WriteRoot(t, directory, files)
	if err := os.Chmod(directory+"/root", 0o755); err != nil { // saving reads everything
		t.Fatal(err)
	}
	sources := map[string]string{"layers": image, "directory": directory}
	if os.Getuid() == 0 { // the kernel stacks no third overlay
		dir := sharedTempDir(t)
		err := errors.Join(os.Mkdir(dir+"/empty", 0o755), os.Mkdir(dir+"/root", 0o755))
		if err := errors.Join(err, syscall.Mount("overlay", dir+"/root", "overlay", 0, "lowerdir="+directory+":"+dir+"/empty")); err == nil {
			t.Cleanup(func() { syscall.Unmount(dir+"/root", syscall.MNT_DETACH) })
			sources["overlay"] = dir + "/root"
		} else {
			t.Logf("not testing an image on an overlay: %v", err)
		}
	}
	forEachUser(t, func(t *testing.T, uid int) {
		for name, image := range sources {
			sh := s.newShell(t, uid)
			sh.export("IMAGE", image)
			sh.export("NAME", name)
			sh.expect(profilePrelude+`
				mkfifo ready go
				step -G1 --container-image=$IMAGE --container-name=$NAME --container-mounts=.:/here --container-save=saved.sqsh \
					sh -c "echo mine > /etc/vendor/rc.d/own; echo > /here/ready; read x < /here/go; $SHOW" &
				read x < ready
				step -G1 --container-name=$NAME sh -c "$SHOW"
				step --container-name=$NAME sh -c "$SHOW; test ! -e /started"
				echo > go; wait $!
				step --container-name=$NAME sh -c "$SHOW; ls /etc/vendor /etc/vendor/rc.d | grep -v :"
				step --container-image=./saved.sqsh sh -c "$SHOW; ls /etc/vendor /etc/vendor/rc.d | grep -v :"
				step -G1 --container-image=$IMAGE --container-readonly sh -c "$SHOW; test -L /etc/vendor/link && ! touch /started 2>/dev/null"`,
				"its GPU\nimage\nits GPU\n"+strings.Repeat("image\nold\nrc.d\n\nown\n", 2)+"its GPU")
		}
	})
}
