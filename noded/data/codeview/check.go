package codeview

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"

	"muster/internal/capture"
	"muster/internal/wire"
	"muster/noded/shepherd"
)

// CheckCommand is the subcommand of shepherd.View.Server that calls ServeCheck.
const CheckCommand = "check-view"

// maxReasonBytes bounds the output of CheckCommand.
const maxReasonBytes = 1000

// Check returns why the server of a view would not start for a user, or nil. It runs CheckCommand with that identity. Like the
// server, it waits for a slow file system, but it returns when ctx is done even if the helper is stuck.
func Check(ctx context.Context, spec *shepherd.View, uid, gid uint32, groups []uint32) error {
	args := shepherd.HelperArgs(spec.Server, CheckCommand, uid, gid, groups)
	output := capture.Tail{Max: maxReasonBytes}
	diagnostics := capture.Tail{Max: maxReasonBytes}
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Dir = "/"
	cmd.Env = []string{"GOMAXPROCS=1"}
	cmd.Stdin = bytes.NewReader(wire.Encode(nil, spec))
	cmd.Stdout = &output
	cmd.Stderr = &diagnostics
	done := make(chan error, 1)
	go func() { done <- cmd.Run() }() // ends with the helper, which is killed when ctx is done
	select {
	case <-ctx.Done():
		return ctx.Err()
	case err := <-done:
		switch {
		case err != nil:
			return fmt.Errorf("the process that checked the snapshot has failed (%w): %q", err, diagnostics.Bytes)
		case len(output.Bytes) > 0:
			return errors.New(string(output.Bytes))
		}
		return nil
	}
}

// ServeCheck implements CheckCommand. It reads a shepherd.View, and writes why its project cannot be opened, or nothing.
func ServeCheck(in io.Reader, out io.Writer) error {
	input, err := io.ReadAll(in)
	if err != nil {
		return err
	}
	var spec shepherd.View
	if err := wire.DecodeStrict(input, &spec); err != nil {
		return err
	}
	if _, reason := openProject(&spec, new(notices), func(error) {}); reason != nil {
		_, err = io.WriteString(out, reason.Error())
	}
	return err
}
