//go:build full

package training

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"muster/test/framework/cluster"
	"muster/test/framework/images"
)

// pyTorchTrainer returns the trainer whose torchrun command is the given script.
func pyTorchTrainer(torchrun string) trainer {
	return trainer{
		install:     func(path string) error { return os.WriteFile(path, []byte(torchrun), 0o755) },
		lease:       "10s",
		hangTimeout: "30s",
	}
}

// observedTorchrun returns a torchrun command that runs train.py under testdata/observe.py, and the path of
// that file. All nodes have the same address, so the command says which torchrun serves the rendezvous. Otherwise it
// could be that of a node that is later cut off, and whose frozen processes keep the port.
func observedTorchrun(t *testing.T) (script, observer string) {
	observer, err := filepath.Abs("testdata/observe.py")
	if err != nil {
		t.Fatal(err)
	}
	const wrapper = `#!/bin/sh
for word; do
	shift
	[ "$word" = train.py ] && set -- "$@" '%s'
	set -- "$@" "$word"
done
OMP_NUM_THREADS=1 exec '%s' --rdzv-conf=is_host=$((SLURM_NODEID == 0)) "$@"
`
	return fmt.Sprintf(wrapper, observer, filepath.Join(filepath.Dir(cluster.FindPyTorch(t)), "torchrun")), observer
}

// runPyTorchScenarios runs the scenarios one at a time, because the jobs of all clusters use the same
// rendezvous port.
func runPyTorchScenarios(t *testing.T, tr trainer) {
	weights := runUndisturbed(t, tr)
	t.Logf("weights of the undisturbed run: %s", weights)
	for _, s := range faultScenarios(tr) {
		t.Run(s.name, func(t *testing.T) { runScenario(t, tr, s, weights) })
	}
}

func TestPyTorch_SurvivesFaults(t *testing.T) {
	torchrun, _ := observedTorchrun(t)
	runPyTorchScenarios(t, pyTorchTrainer(torchrun))
}

// pyTorchLibraries returns the parts of the host's C library that PyTorch needs beyond those of a shell.
func pyTorchLibraries() []string {
	var glibc []string
	for _, name := range []string{"libdl.so.2", "libm.so.6", "libmvec.so.1", "libpthread.so.0", "libresolv.so.2", "librt.so.1", "libutil.so.1"} {
		paths, _ := filepath.Glob("/usr/lib/*-linux-gnu/" + name) // the pattern is valid
		glibc = append(glibc, paths...)
	}
	return glibc
}

// The batch script and its steps run in containers. PyTorch is mounted rather than copied into the image,
// and only the image has a working torchrun command.
func TestPyTorch_SurvivesFaultsInContainer(t *testing.T) {
	torchrun, observer := observedTorchrun(t)
	environment := filepath.Dir(filepath.Dir(cluster.FindPyTorch(t)))
	// Without getent, the script prints an error. That counts as progress, and ends the startup timeout before PyTorch has loaded.
	files := images.HostFiles(t, append(pyTorchLibraries(), "getent")...)
	files["/usr/bin/torchrun"] = images.File{Data: torchrun}
	image := images.NewRegistry(t).Push(t, "pytorch:1", images.New(t, images.Config{}, images.Layer(t, files)))

	tr := pyTorchTrainer("#!/bin/sh\necho 'torchrun ran on the host' >&2\nexit 1\n")
	tr.containerOptions = func(dir string) []string {
		return []string{
			"--container-image=" + image,
			fmt.Sprintf("--container-mounts=%[1]s,%[2]s:%[2]s:ro,%[3]s", dir, environment, observer),
			"--container-workdir=" + dir,
			"--no-container-mount-home",
		}
	}
	runPyTorchScenarios(t, tr)
}
