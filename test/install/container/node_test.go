//go:build full

package container

import (
	"strings"
	"testing"

	"muster/test/framework/ociimage"
)

// dockerSeccomp forbids the calls of the daemons that Docker's default profile forbids, and podman's allows.
const dockerSeccomp = `{"defaultAction": "SCMP_ACT_ALLOW", "syscalls": [
	{"names": ["unshare", "setns", "mount", "keyctl", "pidfd_getfd", "set_mempolicy"], "action": "SCMP_ACT_ERRNO", "errnoRet": 1},
	{"names": ["clone3"], "action": "SCMP_ACT_ERRNO", "errnoRet": 38}]}`

// startNode runs a controller and a real node in one container. It returns the prefix of an ordinary user's commands there.
func startNode(t *testing.T, image, options string) (e *engine, asUser string) {
	e = newEngine(t, image)
	e.writeFile("seccomp.json", dockerSeccomp)
	e.run(`docker run -d --name $NAME --hostname n1 --no-healthcheck --entrypoint muster ` + options + ` $IMAGE init --node --foreground
		until docker logs $NAME 2>&1 | grep "The daemons run"; do docker exec $NAME sleep 0.2 || { docker logs $NAME; exit 1; }; done
		docker exec $NAME useradd -m ada`)
	return e, "docker exec -u ada -w /home/ada $NAME "
}

func (e *engine) expectParts(script string, parts ...string) {
	e.t.Helper()
	got := e.run(script)
	for _, part := range parts {
		if !strings.Contains(got, part) {
			e.t.Errorf("%s printed no %q:\n%s", script, part, got)
		}
	}
}

func TestNode(t *testing.T) {
	image := ociimage.Build(t)
	t.Run("without privileges", func(t *testing.T) {
		e, asUser := startNode(t, image, "--security-opt seccomp=seccomp.json --cpus 1 --memory 1g")
		e.expect(asUser+`sinfo -h -o '%c %m %T'`, "1 1024 idle")
		e.expect(asUser+`srun pwd`, "/home/ada")
		e.run(asUser + `sbatch --wait --wrap 'srun true && (env -i setsid sleep 777 &)'`)
		e.expect(`docker exec $NAME sh -c 'for i in $(seq 100); do ps -eo stat,args | grep -q "^Z\|[s]leep 777" || exit 0; sleep 0.1; done; echo left'`, "")
		e.expectParts(`docker exec $NAME muster doctor || true`, "jobs can use more than they were allocated", "cannot create namespaces", "forbids unshare", "kernel's log")
		e.run(`docker stop $NAME`)
		e.expect(`docker inspect -f '{{.State.ExitCode}}' $NAME`, "0")
	})
	t.Run("with SYS_ADMIN", func(t *testing.T) {
		e, asUser := startNode(t, image, "--cap-add SYS_ADMIN --cpuset-cpus $(($(nproc) - 1)) --memory 2g")
		e.expect(asUser+`srun awk '/Cpus_allowed_list/ {print $2}' /proc/self/status`, e.run(`echo $(($(nproc) - 1))`))
		e.expectParts(asUser+`srun cat /proc/self/cgroup`, "/job_")
		e.expectParts(asUser+`srun --mem=20 sh -c 'head -c 200M /dev/zero | tail' 2>&1 || true`, "oom_kill")
		if out := e.run(`docker exec $NAME muster doctor || true`); strings.Contains(out, "SYS_ADMIN") {
			t.Errorf("muster doctor asks for the capability:\n%s", out)
		}
	})
}
