package images

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"
)

// Marker is a file that exists in the Base layer and not on the host.
const Marker = "/etc/test-image"

const basePrograms = "sh bash env cat ls id grep touch mkdir rm sleep true false echo pwd readlink hostname tty " +
	"chown head stat dd"

var baseFiles = sync.OnceValues(func() (Files, error) {
	files, err := hostFiles(strings.Fields(basePrograms))
	if err != nil {
		return nil, err
	}
	files["/bin"] = File{Link: "usr/bin"}
	files["/tmp"] = File{Mode: fs.ModeDir | 0o777}
	files["/root"] = File{Mode: fs.ModeDir | 0o700}
	files["/etc/passwd"] = File{Data: "root:x:0:0:root:/root:/bin/sh\n"}
	files["/etc/group"] = File{Data: "root:x:0:\n"}
	files[Marker] = File{Data: "test image\n"}
	return files, nil
})

var baseLayer = sync.OnceValues(func() (v1.Layer, error) {
	files, err := baseFiles()
	if err != nil {
		return nil, err
	}
	return buildLayer(files)
})

// Base returns a layer with two shells, a few core utilities, their libraries and Marker. The programs
// are in /usr/bin, to which /bin is a symbolic link.
func Base(t testing.TB) v1.Layer {
	t.Helper()
	layer, err := baseLayer()
	check(t, err)
	return layer
}

// HostFiles returns copies of host files and of the shared libraries that they need. A name without a
// slash is a program in PATH and is placed in /usr/bin; an absolute path is kept.
func HostFiles(t testing.TB, names ...string) Files {
	t.Helper()
	files, err := hostFiles(names)
	check(t, err)
	return files
}

// libraryPattern matches a library's path in the output of ldd.
var libraryPattern = regexp.MustCompile(`(/\S+) \(0x`)

func hostFiles(names []string) (Files, error) {
	sources := make(map[string]string) // by path in the image
	var paths []string
	for _, name := range names {
		source := name
		if !filepath.IsAbs(name) {
			var err error
			source, err = exec.LookPath(name)
			if err != nil {
				return nil, err
			}
		}
		if !filepath.IsAbs(name) || filepath.Dir(name) == "/bin" {
			name = "/usr/bin/" + filepath.Base(name)
		}
		sources[name] = source
		paths = append(paths, source)
	}
	// ldd fails for static programs and data files, but still lists the libraries of the other files.
	out, err := exec.Command("ldd", paths...).Output()
	if _, exited := errors.AsType[*exec.ExitError](err); err != nil && !exited {
		return nil, fmt.Errorf("list shared libraries: %w", err)
	}
	for _, match := range libraryPattern.FindAllStringSubmatch(string(out), -1) {
		sources[match[1]] = match[1]
	}
	files := make(Files)
	for name, source := range sources {
		info, err := os.Stat(source)
		if err != nil {
			return nil, err
		}
		data, err := os.ReadFile(source)
		if err != nil {
			return nil, err
		}
		files[name] = File{Data: string(data), Mode: info.Mode().Perm()}
	}
	return files, nil
}
