package cdi

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	oci "github.com/opencontainers/runtime-spec/specs-go"
)

// ldconfigPaths are the locations of the host's ldconfig(8). On Ubuntu, ldconfig is a script for dpkg.
var ldconfigPaths = []string{"/sbin/ldconfig.real", "/sbin/ldconfig", "/usr/sbin/ldconfig", "/usr/bin/ldconfig"}

// ErrNoLdconfig is returned by Ldconfig on a host that lacks the program.
var ErrNoLdconfig = errors.New("ldconfig is not installed")

// LibraryDirs returns the directories of the container into which the edits mount shared libraries.
func (e *Edits) LibraryDirs() (dirs []string) {
	for _, mount := range e.Mounts {
		dir, name := filepath.Dir(mount.Target), filepath.Base(mount.Target)
		if strings.HasPrefix(name, "lib") && strings.Contains(name, ".so") && !slices.Contains(dirs, dir) {
			dirs = append(dirs, dir)
		}
	}
	return dirs
}

// LdconfigHook returns a hook that runs the host's ldconfig on the file system at root. The image may have no
// ldconfig of its own. ok is false if the host has none either.
func LdconfigHook(root string, args ...string) (hook oci.Hook, ok bool) {
	for _, path := range ldconfigPaths {
		if _, err := os.Stat(path); err == nil {
			return oci.Hook{Path: path, Args: append([]string{"ldconfig", "-r", root}, args...)}, true
		}
	}
	return hook, false
}

// Ldconfig runs LdconfigHook in the namespaces of the calling thread.
func Ldconfig(ctx context.Context, root string, args ...string) error {
	hook, ok := LdconfigHook(root, args...)
	if !ok {
		return ErrNoLdconfig
	}
	if err := runHook(ctx, hook, nil, "/", ""); err != nil {
		return fmt.Errorf("%s: %w", hook.Path, err)
	}
	return nil
}
