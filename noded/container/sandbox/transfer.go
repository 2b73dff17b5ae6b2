package sandbox

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"

	"muster/api"
	"muster/noded/data/cache"
)

// Transfer implements container.TransferCommand. Only the container's changes and the name of its image travel; the
// receiving node opens the image itself.
func Transfer(cacheDir string, maxBytes int64, program, name string) error {
	store, err := cache.Open(cacheDir, maxBytes)
	if err != nil {
		return err
	}
	id := containerID(name)
	if program == api.ImportContainerProgram {
		if _, err := store.Get(context.Background(), id, importContainer); err != nil {
			return err
		}
		return discardInput() // another step may have been first
	}
	entry, err := store.Lookup(id)
	if program == api.FindContainerProgram && errors.Is(err, cache.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	defer entry.Release()
	if program == api.FindContainerProgram {
		_, err := fmt.Println(os.Getenv("SLURMD_NODENAME"))
		return err
	}
	args := []string{"--create", "--sparse", originFile, upperDir}
	if _, err := os.Stat(filepath.Join(entry.Dir, transientFile)); err == nil {
		args = append(args, transientFile)
	}
	err = runTar(entry.Dir, args...)
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.ExitCode() == 1 {
		return nil // a running step has changed a file, which tar has reported
	}
	return err
}

// importContainer fills the cache entry of a container from standard input.
func importContainer(dir string) error {
	if err := runTar(dir, "--extract", "--preserve-permissions"); err != nil {
		return err
	}
	// The input ends only if the export has succeeded. Otherwise this process is killed, and leaves no entry.
	return errors.Join(discardInput(), os.Mkdir(filepath.Join(dir, monitorsDir), 0o700))
}

func discardInput() error {
	_, err := io.Copy(io.Discard, os.Stdin)
	return err
}

// runTar runs GNU tar in dir on standard input or output. Of the overlay's attributes, only the mark of a replaced
// directory is valid on another node.
func runTar(dir string, args ...string) error {
	cmd := exec.Command("tar", append([]string{"--file=-", "--numeric-owner", "--xattrs", "--xattrs-include=user.overlay.opaque"}, args...)...)
	cmd.Dir = dir
	cmd.Stdin = os.Stdin
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("copy the container with tar: %w", err)
	}
	return nil
}
