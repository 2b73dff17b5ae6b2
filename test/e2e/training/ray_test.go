//go:build full

package training

import (
	"cmp"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"muster/test/framework/cluster"
)

// rayProgram needs all nodes, because each actor holds a node's only CPU.
const rayProgram = `
import os, ray

@ray.remote(num_cpus=1)
class Actor:
    def node(self):
        return os.environ["SLURMD_NODENAME"]

ray.init()
actors = [Actor.remote() for _ in range(int(os.environ["SLURM_JOB_NUM_NODES"]))]
print("actors on", *sorted(ray.get([a.node.remote() for a in actors])))
`

// rayWrapper takes the directory of Ray's programs. The nodes share one host, where workers that start
// together would choose the same socket.
const rayWrapper = `#!/bin/sh
while [ "$SLURMD_NODENAME" = n3 ] && [ ! -e "$RAY_TMPDIR/ray/session_latest/sockets/raylet.1" ]; do sleep 0.1; done
exec '%s/ray' "$@"
`

func TestRay_RunsWithAStepForEachNode(t *testing.T) {
	cache, _ := os.UserCacheDir() // without one, Ray is not found
	bin := filepath.Join(cmp.Or(os.Getenv("MUSTER_RAY"), filepath.Join(cache, "muster", "ray")), "bin")
	if !exists(filepath.Join(bin, "ray")) {
		t.Skipf("requires Ray in %s; install micromamba and run test/packages.sh", bin)
	}
	sockets, err := os.MkdirTemp("", "ray") // t.TempDir is too long for them
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(sockets) })
	t.Setenv("PATH", bin+":"+os.Getenv("PATH"))
	free, err := net.Listen("tcp", ":0") // Ray claims the range of ports.Reserve for its workers
	if err != nil {
		t.Fatal(err)
	}
	free.Close()

	j := &trainingJob{t: t, dir: t.TempDir()}
	script := guideBlock(t, "../../../docs/user/multi-node-training.md", "Launch Ray", "bash")
	j.write("train.sh", regexp.MustCompile(`(?m)^port=.*`).ReplaceAllString(script, fmt.Sprint("port=", free.Addr().(*net.TCPAddr).Port)))
	j.write("hostname", "#!/bin/sh\necho 127.0.0.1\n") // the names of development nodes may not resolve
	j.write("ray", fmt.Sprintf(rayWrapper, bin))
	j.write("program.py", rayProgram)
	j.write("cluster.toml", "[[node]]\nnames = 'n[1-3]'\ncpus = 1\nmemory = 3000\n")
	j.Cluster = cluster.Up(t, "--controllers", "1", "--conf", j.path("cluster.toml")).WithEnv("RAY_TMPDIR="+sockets, "RAY_USAGE_STATS_ENABLED=0")
	t.Cleanup(func() { t.Logf("output of the job:\n%s", j.read(outputFile)) })
	j.submit("--mem=0", "--output="+outputFile)
	j.awaitEnd()
	j.checkEqual("nodes of the actors", j.outputValues("actors on"), []string{"n1 n2 n3"})
	j.checkEqual("attempts", j.attempts(), []string{"COMPLETED"})
}
