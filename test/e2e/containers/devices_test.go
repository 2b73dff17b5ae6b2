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
	t.Parallel()
	s := newSite(t, "")
	writeFile(t, filepath.Join(s.dir, "libdriver.so"), "driver\n")
	writeFile(t, filepath.Join(s.dir, "cdi", "gpu.yaml"), strings.ReplaceAll(gpuSpec, "DIR", s.dir))
	forEachUser(t, func(t *testing.T, uid int) {
		sh := s.newShell(t, uid)
		sh.expect(`srun -Q --gres=gpu:1 --container-image=$IMAGE sh -ec '
			test "$(ls /dev/accel*)" = /dev/accel$SLURM_STEP_GPUS
			head -c1 /dev/accel$SLURM_STEP_GPUS > /dev/null
			cat /usr/lib/libdriver.so; echo $DRIVER'`, "driver\nloaded")
		sh.expect(`srun -Q --container-image=$IMAGE sh -c 'test ! -e /dev/accel0 && test ! -e /usr/lib/libdriver.so && echo "[$DRIVER]"'`, "[]")
		sh.expect(`salloc -Q -N1 --exclusive sh -c 'srun --container-image=$IMAGE sh -c "echo \$SLURM_STEP_GPUS"
			srun --gres=none sh -c "echo [\$SLURM_STEP_GPUS]"'`, "0,1\n[]")

		if os.Getuid() != 0 {
			return // only root can create device files and cgroups
		}
		sh.export("LIMIT", "cat /sys/fs/cgroup/memory.max /sys/fs/cgroup/memory/memory.limit_in_bytes 2>/dev/null || true")
		sh.expect(`srun -Q --mem=300M --container-image=$IMAGE sh -c "$LIMIT"
			salloc -Q --mem=300M srun --mem=200M --container-image=$IMAGE sh -c "$LIMIT"
			sbatch -Q --wait -o out --mem=100M --container-image=$IMAGE --wrap "$LIMIT" >/dev/null; grep -x '[0-9]*' out`, "314572800\n209715200\n104857600")

		// Mounting another job's device does not help. The fake devices have no driver, so an open that
		// the cgroup allows fails with ENXIO.
		sh.export("DEVICES", filepath.Join(s.Dir, "dev", "n1"))
		sh.expect(`srun -Q -w n1 --gres=gpu:1 --container-image=$IMAGE --container-remap-root --container-mounts=$DEVICES:/gpus sh -c '
			cat /gpus/gpu$SLURM_STEP_GPUS /gpus/gpu$((1 - SLURM_STEP_GPUS)) 2>&1' | cut -d: -f3-`,
			"No such device or address\n Operation not permitted")
	})
}

// A node whose driver is loaded late gives a container its job's IMEX channel, and no other.
func TestIMEXChannel(t *testing.T) {
	t.Parallel()
	if os.Getuid() != 0 {
		t.Skip("needs root: cgroups and device files")
	}
	s := newSite(t, "")
	host := filepath.Join(s.Dir, "noded", "n1", "host")
	writeFile(t, filepath.Join(host, "proc", "devices"), "Character devices:\n4001 nvidia-caps-imex-channels\n")
	forEachUser(t, func(t *testing.T, uid int) {
		sh := s.newShell(t, uid)
		sh.export("CHANNELS", filepath.Join(host, "dev", "nvidia-caps-imex-channels"))
		sh.run(`timeout 60 sh -c 'until scontrol show config | grep -q switch/nvidia_imex; do sleep 0.1; done'`)
		sh.expect(`srun -Q -w n1 --gres=gpu:1 --mem=100 --container-image=$IMAGE sh -c 'cat $MUSTER_IMEX_CHANNEL 2>&1' | cut -d: -f3-`, "No such device or address")
		sh.expect(`srun -Q -w n1 --gres=gpu:1 --mem=100 sh -c 'echo $MUSTER_IMEX_CHANNEL > new; mv new other; until [ -e done ]; do sleep 0.05; done' &
			until [ -e other ]; do sleep 0.05; done
			srun -Q -w n1 --gres=gpu:1 --mem=100 --container-image=$IMAGE --container-remap-root --container-mounts=$CHANNELS:$CHANNELS \
				sh -c 'cat $MUSTER_IMEX_CHANNEL $0 2>&1' $(cat other) | cut -d: -f3-
			touch done; wait`, "No such device or address\n Operation not permitted")
	})
}
