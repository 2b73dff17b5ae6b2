package image

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"muster/internal/atomicfile"
)

// CheckSave reports whether Save can be expected to write path, so that a step fails before its tasks
// run instead of losing their work.
func CheckSave(path string) error {
	if _, err := findMksquashfs(); err != nil {
		return saveError(path, err)
	}
	file, err := createBeside(path)
	if err != nil {
		return saveError(path, err)
	}
	file.Close()
	return os.Remove(file.Name())
}

// Save atomically writes the directory root, with config, to a squashfs file that Open and enroot can
// run. It does not modify root, and containers that use an earlier file at path are not affected.
func Save(ctx context.Context, root string, config Config, path string) error {
	file, err := createBeside(path)
	if err != nil {
		return saveError(path, err)
	}
	defer file.Close()
	err = writeSquashfs(ctx, root, config, file)
	if err == nil {
		err = file.Sync()
	}
	if err == nil {
		err = os.Rename(file.Name(), path)
	}
	if err != nil {
		os.Remove(file.Name())
		return saveError(path, err)
	}
	return atomicfile.SyncDir(filepath.Dir(path))
}

func saveError(path string, err error) error {
	return fmt.Errorf("save the container to %s: %w", path, err)
}

func findMksquashfs() (string, error) {
	path, err := findTool("mksquashfs")
	if err != nil {
		return "", fmt.Errorf("%w; ask the administrator to install the package squashfs-tools", err)
	}
	return path, nil
}

// createBeside creates a temporary file that can be renamed to path.
func createBeside(path string) (*os.File, error) {
	mode := fs.FileMode(0o644)
	if info, err := os.Stat(path); err == nil {
		if !info.Mode().IsRegular() {
			return nil, errors.New("it is not a regular file; name the squashfs file to write")
		}
		mode = info.Mode().Perm() | 0o600 // a private image stays private
	}
	dir := filepath.Dir(path)
	file, err := os.OpenFile(filepath.Join(dir, ".muster-save-"+rand.Text()), os.O_RDWR|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return nil, fmt.Errorf("cannot write to %s: %w; choose an existing directory that you can write to", dir, errors.Unwrap(err))
	}
	return file, nil
}

func writeSquashfs(ctx context.Context, root string, config Config, output *os.File) error {
	mksquashfs, err := findMksquashfs()
	if err != nil {
		return err
	}
	environment, rc, err := readEnrootFiles(root)
	if err != nil {
		return err
	}
	newEnvironment, err := memoryFile(formatEnvironment(config.Env, environment))
	if err != nil {
		return err
	}
	defer newEnvironment.Close()
	newRC, err := memoryFile(formatRC(config, rc))
	if err != nil {
		return err
	}
	defer newRC.Close()

	// Without -exit-on-error, an unreadable file would be saved as an empty file.
	args := []string{"-noappend", "-all-root", "-no-xattrs", "-no-progress", "-exit-on-error", "-mem", "128M", "-processors", toolThreads()}
	info, err := os.Lstat(filepath.Join(root, "etc"))
	switch {
	case err != nil:
		args = append(args, "-p", "etc d 755 0 0")
	case !info.IsDir():
		return errors.New("/etc in the container is not a directory")
	}
	// Pseudo files replace the excluded files. -e must be the last option.
	args = append(args,
		"-p", environmentFile+" f 644 0 0 cat /proc/self/fd/3",
		"-p", rcFile+" f 644 0 0 cat /proc/self/fd/4",
		"-wildcards", "-e", environmentFile, rcFile)

	run := func(compression ...string) (messages string, err error) {
		var stderr strings.Builder
		cmd := toolCommand(ctx, mksquashfs, slices.Concat([]string{root, output.Name()}, compression, args), newEnvironment, newRC)
		cmd.Stderr = &stderr
		err = runTool(cmd)
		return stderr.String(), err
	}
	messages, err := run("-comp", "zstd", "-Xcompression-level", "1")
	if err != nil && strings.Contains(messages, "is not supported") {
		messages, err = run("-comp", "gzip", "-Xcompression-level", "1")
	}
	if err != nil {
		return fmt.Errorf("mksquashfs failed (%w): %.300s; check the free space and your quota", err,
			strings.Join(strings.Fields(messages), " "))
	}
	return nil
}

// memoryFile returns an anonymous file with the given contents.
func memoryFile(contents string) (*os.File, error) {
	fd, err := unix.MemfdCreate("config", unix.MFD_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("create a file in memory: %w", err)
	}
	file := os.NewFile(uintptr(fd), "config")
	if _, err := file.WriteString(contents); err != nil {
		file.Close()
		return nil, err
	}
	return file, nil
}
