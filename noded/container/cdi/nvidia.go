package cdi

import (
	"debug/elf"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"muster/job"
	"muster/noded/container"
)

// Directories at which the host's driver appears in a container.
const (
	driverLibDir = "/usr/local/nvidia/lib64"
	driverBinDir = "/usr/bin"
)

// The other parts of the driver that nvidia-container-cli gives a container for computing.
var (
	driverPrograms = []string{"nvidia-smi", "nvidia-debugdump", "nvidia-persistenced", "nvidia-cuda-mps-control", "nvidia-cuda-mps-server"}
	driverSockets  = []string{"/var/run/nvidia-persistenced/socket", "/var/run/nvidia-fabricmanager/socket"}
)

func isNVIDIA(device container.Device) bool {
	return slices.ContainsFunc(device.Files, func(file string) bool { return strings.HasPrefix(file, "/dev/nvidia") })
}

func missingSpecError(specDirs []string, cause error) error {
	return fmt.Errorf("no CDI specification in %s describes the job's NVIDIA GPUs, and %w; ask an administrator to run `nvidia-ctk cdi generate --output=%s`",
		strings.Join(specDirs, " or "), cause, filepath.Join(specDirs[0], "nvidia.yaml"))
}

// addNVIDIADriver mounts the user-space part of the loaded NVIDIA driver, for nodes without a CDI
// specification. It does nothing if no driver is loaded, as with the simulated GPUs of a test cluster.
func (e *Edits) addNVIDIADriver(hostRoot string) error {
	text, err := os.ReadFile(filepath.Join(hostRoot, "sys/module/nvidia/version"))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("the driver's version is unknown: %w", err)
	}
	version := strings.TrimSpace(string(text))
	libraries := findDriverLibraries(hostRoot, version)
	if libraries == nil {
		return fmt.Errorf("the node has no libcuda.so.%s", version)
	}
	flags := []string{"bind", "ro", "nosuid", "nodev"}
	for _, library := range libraries {
		soname, ok := readSoname(library)
		if !ok {
			continue
		}
		e.addMount(job.ContainerMount{Source: library, Target: filepath.Join(driverLibDir, soname), Flags: flags})
		if filepath.Base(library) == "libcuda.so."+version { // compilers such as Triton link with -lcuda at run time
			e.addMount(job.ContainerMount{Source: library, Target: filepath.Join(driverLibDir, "libcuda.so"), Flags: flags})
		}
	}
	e.LibraryPath = driverLibDir
	for _, name := range driverPrograms {
		for _, dir := range filepath.SplitList(container.DefaultPath + ":/usr/local/nvidia/bin") {
			program := filepath.Join(hostRoot, dir, name)
			if _, err := os.Stat(program); err == nil {
				e.addMount(job.ContainerMount{Source: program, Target: filepath.Join(driverBinDir, name), Flags: flags})
				break
			}
		}
	}
	for _, path := range driverSockets {
		if _, err := os.Stat(filepath.Join(hostRoot, path)); err == nil {
			e.addMount(job.ContainerMount{Source: filepath.Join(hostRoot, path), Target: path, Flags: []string{"bind", "nosuid", "nodev"}})
		}
	}
	return nil
}

// findDriverLibraries returns the libraries of a driver version from the directory of its 64-bit
// libcuda, or nil if there is no such directory.
func findDriverLibraries(hostRoot, version string) []string {
	for _, dir := range libraryDirs(hostRoot) {
		if _, ok := readSoname(filepath.Join(dir, "libcuda.so."+version)); ok {
			libraries, _ := filepath.Glob(filepath.Join(dir, "lib*.so."+version))
			legacy, _ := filepath.Glob(filepath.Join(dir, "libnvidia-nvvm70.so.*")) // its name lacks the driver's version
			return append(libraries, legacy...)
		}
	}
	return nil
}

// libraryDirs returns the directories that may hold libcuda: first from the loader's cache, then the
// standard directories.
func libraryDirs(hostRoot string) []string {
	var dirs []string
	// Every format of the cache stores its paths as NUL-terminated strings.
	cache, _ := os.ReadFile(filepath.Join(hostRoot, "etc/ld.so.cache"))
	for path := range strings.SplitSeq(string(cache), "\x00") {
		if strings.HasSuffix(path, "/libcuda.so.1") {
			dirs = append(dirs, filepath.Dir(canonicalPath(filepath.Join(hostRoot, path))))
		}
	}
	for _, pattern := range []string{"usr/lib64", "usr/lib/*-linux-gnu", "usr/lib/*-linux-gnu/nvidia/current", "usr/lib", driverLibDir} {
		matches, _ := filepath.Glob(filepath.Join(hostRoot, pattern))
		dirs = append(dirs, matches...)
	}
	return dirs
}

// readSoname returns the name by which programs load a library. ok is false unless the file is a
// 64-bit ELF object.
func readSoname(path string) (soname string, ok bool) {
	file, err := elf.Open(path)
	if err != nil {
		return "", false
	}
	defer file.Close()
	if file.Class != elf.ELFCLASS64 {
		return "", false
	}
	names, err := file.DynString(elf.DT_SONAME)
	if err != nil || len(names) == 0 {
		return filepath.Base(path), true
	}
	return names[0], true
}
