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

// pyTorchTrainer returns the trainer whose python3 command is the given script.
func pyTorchTrainer(python3 string) trainer {
	return trainer{
		install:     func(path string) error { return os.WriteFile(path, []byte(python3), 0o755) },
		lease:       "10s",
		hangTimeout: "30s",
	}
}

// observedPython returns a python3 command that runs a script under testdata/observe.py, and the path of
// that file.
func observedPython(t *testing.T) (script, observer string) {
	observer, err := filepath.Abs("testdata/observe.py")
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("#!/bin/sh\nOMP_NUM_THREADS=1 exec '%s' '%s' \"$@\"\n", cluster.FindPyTorch(t), observer), observer
}

// runPyTorchScenarios runs the scenarios one at a time, because the jobs of all clusters use the same
// MASTER_PORT.
func runPyTorchScenarios(t *testing.T, tr trainer) {
	weights := runUndisturbed(t, tr)
	t.Logf("weights of the undisturbed run: %s", weights)
	for _, s := range faultScenarios(tr) {
		t.Run(s.name, func(t *testing.T) { runScenario(t, tr, s, weights) })
	}
}

func TestPyTorch_SurvivesFaults(t *testing.T) {
	python3, _ := observedPython(t)
	runPyTorchScenarios(t, pyTorchTrainer(python3))
}

// The batch script and its steps run in containers. PyTorch is mounted rather than copied into the image,
// and only the image has a working python3 command.
func TestPyTorch_SurvivesFaultsInContainer(t *testing.T) {
	python3, observer := observedPython(t)
	environment := filepath.Dir(filepath.Dir(cluster.FindPyTorch(t)))
	var glibc []string
	for _, name := range []string{"libdl.so.2", "libm.so.6", "libmvec.so.1", "libpthread.so.0", "libresolv.so.2", "librt.so.1", "libutil.so.1"} {
		paths, _ := filepath.Glob("/usr/lib/*-linux-gnu/" + name) // the pattern is valid
		glibc = append(glibc, paths...)
	}
	files := images.HostFiles(t, glibc...)
	files["/usr/bin/python3"] = images.File{Data: python3}
	image := images.NewRegistry(t).Push(t, "pytorch:1", images.New(t, images.Config{}, images.Layer(t, files)))

	tr := pyTorchTrainer("#!/bin/sh\necho 'python3 ran on the host' >&2\nexit 1\n")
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
