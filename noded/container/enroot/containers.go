package enroot

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"muster/api"
	"muster/noded/container"
	"muster/noded/container/image"
	"muster/noded/container/sandbox"
	"muster/noded/data/cache"
)

// maxNameBytes is the longest name that enroot accepts, which is that of a directory.
const maxNameBytes = 255

func create(ctx context.Context, in *invocation) error {
	file, err := filepath.Abs(in.args[0])
	if err != nil {
		return err
	}
	name := cmp.Or(in.value("name"), strings.TrimSuffix(filepath.Base(file), ".sqsh"))
	if !strings.HasPrefix(name, container.NamePrefix) { // only NVIDIA's enroot could start it
		if err := forwardOr(in.original, nil); err != nil {
			return err
		}
	}
	if name == "" || len(name) > maxNameBytes || strings.Contains(name, "/") || strings.ContainsFunc(name, unicode.IsControl) {
		return fmt.Errorf("Invalid argument: %q is not a container name", name)
	}
	if info, err := os.Stat(file); err != nil || !info.Mode().IsRegular() {
		return fmt.Errorf("No such file or directory: %s", file)
	}
	store, _, err := openStore()
	if err != nil {
		return err
	}
	warnOfVariables()
	notify := func(line string) { fmt.Fprintln(os.Stderr, line) }
	err = sandbox.Create(ctx, name, file, image.Options{Store: store, Notify: notify}, in.isForced())
	if errors.Is(err, os.ErrExist) {
		return fmt.Errorf("File already exists: container %s; use --force to replace it", name)
	}
	return err
}

// notFoundError reports that Muster has no container of some name on this host.
type notFoundError struct{ error }

// find returns the store that has a container, or a notFoundError.
func find(name string) (*cache.Store, *api.ContainerStore, error) {
	store, location, err := openStore()
	if err == errNotNode {
		return nil, nil, notFoundError{err}
	}
	if err != nil {
		return nil, nil, err
	}
	containers, err := sandbox.List(store)
	if err == nil && !slices.ContainsFunc(containers, func(c sandbox.Container) bool { return c.Name == name }) {
		err = notFoundError{fmt.Errorf("No such file or directory: container %s; enroot list shows those on this node", name)}
	}
	return store, location, err
}

func isNotFound(err error) bool {
	_, ok := errors.AsType[notFoundError](err)
	return ok
}

func export(ctx context.Context, in *invocation) error {
	name := in.args[0]
	_, location, err := find(name)
	if isNotFound(err) {
		return forwardOr(in.original, err)
	}
	if err != nil {
		return err
	}
	output, err := outputPath(cmp.Or(in.value("output"), name+".sqsh"), in.isForced())
	if err != nil {
		return err
	}
	warnOfVariables()
	ctx, stop := untilInterrupted(ctx)
	defer stop()
	return (&sandbox.SaveRequest{Store: *location, Container: name, Output: output}).Run(ctx)
}

func remove(_ context.Context, in *invocation) error {
	for _, name := range in.args {
		if err := removeOne(in, name); err != nil {
			return err
		}
	}
	return nil
}

func removeOne(in *invocation, name string) error {
	store, _, err := find(name)
	options := in.original[:len(in.original)-len(in.args)]
	if cmd := nvidiaCommand(slices.Concat(options, []string{name})...); cmd != nil && isNotFound(err) {
		cmd.Stdin = os.Stdin
		cmd.Stderr = os.Stderr
		if err := cmd.Run(); err != nil {
			return fmt.Errorf("remove %s with %s: %w", name, cmd.Path, err)
		}
		return nil
	}
	if err != nil {
		return err
	}
	if !in.isForced() {
		fmt.Fprintf(os.Stderr, "Do you really want to delete %s? [y/N] ", name)
		answer, err := readLine()
		if err != nil {
			return fmt.Errorf("read the answer: %w; use --force", err)
		}
		if !strings.EqualFold(answer, "y") {
			return nil
		}
	}
	err = sandbox.Remove(store, name)
	if errors.Is(err, cache.ErrNotFound) { // another task of the step was faster
		return nil
	}
	return err
}

// readLine reads one line from standard input, and no more.
func readLine() (string, error) {
	var line []byte
	for {
		var b [1]byte
		if _, err := os.Stdin.Read(b[:]); err != nil {
			return "", err
		}
		if b[0] == '\n' {
			return strings.TrimSpace(string(line)), nil
		}
		line = append(line, b[0])
	}
}

func enter(_ context.Context, in *invocation) error {
	pid, err := strconv.Atoi(in.args[0])
	if err != nil {
		return fmt.Errorf("Process not found: %s; enroot list -f shows the PID of each running container", in.args[0])
	}
	var env []string
	for _, entry := range in.values["env"] {
		if strings.HasPrefix(entry, "=") {
			return fmt.Errorf("Invalid argument: %s", entry)
		}
		if !strings.Contains(entry, "=") {
			entry += "=" + os.Getenv(entry)
		}
		env = append(env, entry)
	}
	err = sandbox.EnterProcess(pid, env, in.args[1:])
	switch {
	case errors.Is(err, sandbox.ErrNoContainer):
		return forwardOr(in.original, fmt.Errorf("process %d: %w; enroot list -f shows the PID of each running container", pid, err))
	case errors.Is(err, os.ErrNotExist), errors.Is(err, os.ErrPermission):
		return fmt.Errorf("Process not found: %d: %w", pid, err)
	}
	return err
}
