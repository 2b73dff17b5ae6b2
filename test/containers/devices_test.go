package containers

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// gpuSpec describes two GPUs, for which /dev/zero stands in, and a driver library. DIR is the site's
// directory.
const gpuSpec = `
cdiVersion: 0.6.0
kind: vendor.example/gpu
devices:
  - name: "0"
    containerEdits: {deviceNodes: [{path: /dev/accel0, hostPath: /dev/zero}]}
  - name: "1"
    containerEdits: {deviceNodes: [{path: /dev/accel1, hostPath: /dev/zero}]}
containerEdits:
  env: [DRIVER=loaded]
  mounts: [{hostPath: DIR/libdriver.so, containerPath: /usr/lib/libdriver.so, options: [ro, bind]}]
`

func TestDevices(t *testing.T) {
	s := newSite(t, "")
	writeFile(t, filepath.Join(s.dir, "libdriver.so"), "driver\n")
	writeFile(t, filepath.Join(s.dir, "cdi", "gpu.yaml"), strings.ReplaceAll(gpuSpec, "DIR", s.dir))
	forEachUser(t, func(t *testing.T, uid int) {
		sh := s.newShell(t, uid)
		sh.expect(`srun -Q --gres=gpu:1 --container-image=$IMAGE sh -c 'head -c1 /dev/accel0 > /dev/null; ls /dev/accel*; cat /usr/lib/libdriver.so; echo $DRIVER $CUDA_VISIBLE_DEVICES'`,
			"/dev/accel0\ndriver\nloaded 0")
		sh.expect(`srun -Q --container-image=$IMAGE sh -c 'test ! -e /dev/accel0 && test ! -e /usr/lib/libdriver.so && echo "[$DRIVER]"'`, "[]")

		if os.Getuid() != 0 {
			return // only root can create device files and cgroups
		}
		// Mounting another job's device does not help. The fake devices have no driver, so an open that
		// the cgroup allows fails with ENXIO.
		sh.export("DEVICES", filepath.Join(s.Dir, "dev", "n1"))
		sh.expect(`srun -Q -w n1 --gres=gpu:1 --container-image=$IMAGE --container-remap-root --container-mounts=$DEVICES:/gpus sh -c 'cat /gpus/gpu0 /gpus/gpu1 2>&1; true'`,
			"cat: /gpus/gpu0: No such device or address\ncat: /gpus/gpu1: Operation not permitted")
	})
}
