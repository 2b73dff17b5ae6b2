package containers

import (
	"os"
	"path/filepath"
	"strings"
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
