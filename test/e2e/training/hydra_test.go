//go:build full

package training

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"muster/noded/shepherd"
	"muster/test/framework/cluster"
)

// hydraProject turns the guide's trainer into an installed package whose model and learning rate come from other files.
const hydraProject = `mkdir -p src/lab/conf
	printf '.venv\n*.out\n*.egg-info\n' >.gitignore
	printf '[project]\nname = "lab"\nversion = "1"\n' >pyproject.toml
	echo 'lr: 0.01' >src/lab/conf/config.yaml
	echo 'from torch.nn import Tanh as Activation' >src/lab/layers.py
	touch src/lab/__init__.py
	{
		printf 'import hydra\nfrom lab.layers import Activation\n@hydra.main("conf", "config", None)\ndef main(config):\n'
		sed 's/nn.Tanh()/Activation()/; s/lr=0.01/lr=config.lr/; s/^CHECKPOINT = .*/CHECKPOINT = os.environ["SLURM_JOB_ID"] + ".pt"/; s/^/    /' train.py
		printf '\nmain()\n'
	} >src/lab/train.py
	rm train.py
	sed -i 's/^    train.py/    -m lab.train/; s/bad-exit torchrun/bad-exit python -m torch.distributed.run/' train.sh
	git init -q; git add -A; git -c user.name=a -c user.email=a@localhost commit -qm first`

func TestHydra_EndsWithTheSameWeightsAfterAnEditAndAGPUFault(t *testing.T) {
	python := cluster.FindPyTorch(t)
	if os.Geteuid() != 0 || shepherd.CheckFUSE() != nil {
		t.Skip("needs root and /dev/fuse")
	}
	j := &trainingJob{t: t, dir: t.TempDir()}
	shell := func(script string) error {
		cmd := exec.Command("sh", "-ec", script)
		cmd.Dir = j.dir
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("%w\n%s", err, out)
		}
		return nil
	}
	j.write("train.sh", guideBlock(t, guidePath, "torchrun", "bash"))
	j.write("train.py", guideBlock(t, guidePath, "torchrun", "python"))
	if err := shell(python + " -m venv --system-site-packages --without-pip .venv; .venv/bin/python -m pip install -q hydra-core"); err != nil {
		t.Skipf("needs hydra-core, which could not be installed: %v", err)
	}
	if err := shell(hydraProject + "\n.venv/bin/python -m pip install -q --no-build-isolation -e ."); err != nil {
		t.Fatal(err)
	}
	j.Cluster = cluster.Up(t, "--controllers", "1", "--nodes", "3", "--gres", "gpu:1", "--cpus", "2", "--mem", "3000").
		WithEnv("HOME="+t.TempDir(), "OMP_NUM_THREADS=1", "PAUSE=0.05")
	submit := func(options ...string) {
		path := strings.Join([]string{j.path(".venv/bin"), j.Bin, os.Getenv("PATH")}, ":")
		j.id = strings.TrimSpace(j.WithEnv("PATH="+path).MustRun(j.dir, "sbatch", append(options, "--parsable", "-N2", "train.sh")...))
	}

	submit("--no-snapshot")
	j.awaitEnd()
	want := j.outputValues("weights ")
	if len(want) != 1 {
		t.Fatalf("the undisturbed run has printed:\n%s", j.read(outputFile))
	}
	j.remove(outputFile)

	submit("--snapshot")
	j.await("step 20", func() bool { return strings.Contains(j.read(outputFile), "step 20:") })
	if err := shell("sed -i s/0.01/0.05/ src/lab/conf/config.yaml; sed -i s/Tanh/ReLU/ src/lab/layers.py; sed -i 's/sin()/cos()/' src/lab/train.py"); err != nil {
		t.Fatal(err)
	}
	j.Fault("n2", "xid", "--code", "79")
	j.awaitEnd()
	j.checkEqual("weights", j.outputValues("weights "), want)
	j.checkEqual("incidents", j.incidents(), []string{"health_check n2"})
	if starts := j.outputValues("starting after step "); len(starts) != 2 || starts[1] == "0" || !exists(j.path(j.id+".pt")) {
		t.Errorf("the job has started after the steps %q, want 0 and a checkpoint in the real folder", starts)
	}
	if t.Failed() {
		t.Log(j.read(outputFile))
	}
}
