package machines

import (
	"bytes"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"golang.org/x/sys/unix"

	"muster/test/framework/executable"
)

//go:embed testdata/nvidia.c
var nvidiaSource []byte

// Install creates or replaces the files of m below the directory root.
func (m *Machine) Install(root string) error {
	var errs []error
	for name, text := range m.Files {
		errs = append(errs, makeWay(root+name), executable.Write(root+name, []byte(text)))
		if filepath.Base(name) == "processes" { // see UseGPU
			errs = append(errs, os.Chmod(root+name, 0o666))
		}
	}
	for name, target := range m.Links {
		errs = append(errs, makeWay(root+name), os.Symlink(target, root+name))
	}
	for name, d := range m.Devices {
		path := root + name
		errs = append(errs, makeWay(path), unix.Mknod(path, unix.S_IFCHR, int(unix.Mkdev(d.Major, d.Minor))), os.Chmod(path, 0o666))
	}
	return errors.Join(errs...)
}

// makeWay prepares for a new file at path.
func makeWay(path string) error {
	return errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.RemoveAll(path))
}

// BuildLibraries compiles the stand-ins for NVIDIA's libraries into an existing directory.
func BuildLibraries(dir string) error {
	cmd := exec.Command("sh", "-ec", `cc -c -fPIC -o "$0/nvidia.o" -x c -
		for lib in libnvidia-ml.so.1 libcuda.so.1; do cc -shared -Wl,-Bsymbolic,-soname,$lib -o "$0/$lib" "$0/nvidia.o"; done
		rm "$0/nvidia.o"`, dir)
	cmd.Stdin = bytes.NewReader(nvidiaSource)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("compile the stand-in libraries: %w\n%s", err, out)
	}
	return nil
}
