package containerize

import (
	"context"
	"path/filepath"
	"strconv"

	"muster/job"
	"muster/noded/container"
	"muster/noded/shepherd"
)

// transferHook has container.TransferCommand execute the command line of a hidden step.
type transferHook struct {
	parent   *attemptHook
	cacheDir string
	maxBytes int64
}

// Setup implements hook.Hook.
func (h *transferHook) Setup(context.Context) (err error) {
	a := h.parent.attempt
	if a.Settings.Access.NoContainers {
		return job.ErrContainersDisabled
	}
	h.cacheDir, h.maxBytes, err = h.parent.provider.Cache.UserDir(a.Settings.Cache, a.Launch.Uid, a.Launch.Gid)
	return err
}

// Wrap implements hook.Wrapper.
func (h *transferHook) Wrap(s *shepherd.Spec) {
	program := filepath.Join(h.parent.provider.BinDir, container.Program)
	command := []string{program, container.TransferCommand, h.cacheDir, strconv.FormatInt(h.maxBytes, 10), namePrefix(h.parent.attempt), s.Path}
	s.Args = append(command, s.Args[1:]...)
	s.Path = program
	s.SearchPath = false
	s.OptionalDir = true
}

// Teardown implements hook.Hook. The cache is swept when the attempt's containers end.
func (h *transferHook) Teardown(context.Context) error { return nil }
