package cli

import (
	"errors"
	"fmt"

	"muster/api"
	"muster/internal/wire"
)

// ReportRPCError prints a failed RPC the way Slurm's commands do and returns the exit code.
// operation is the Slurm API function that the message names, such as "slurm_load_jobs".
func (in *Invocation) ReportRPCError(operation string, err error) int {
	var refused *api.Error
	var noAgent *api.NoAgentError
	switch {
	case errors.As(err, &noAgent):
		fmt.Fprintf(in.Stderr, "%s error: Unable to contact slurm controller (connect failure)\n%s: %v\n", operation, in.Name, noAgent)
	case errors.As(err, &refused):
		fmt.Fprintf(in.Stderr, "%s error: %s\n", operation, refused.Text)
		if refused.Hint != "" {
			fmt.Fprintf(in.Stderr, "%s: %s\n", in.Name, refused.Hint)
		}
	default:
		fmt.Fprintf(in.Stderr, "%s error: Unable to contact slurm controller (connect failure)\n%s: %v\n", operation, in.Name, err)
	}
	return 1
}

// ErrorText returns the text of an *api.Error without its hint, or err.Error() for any other
// error.
func ErrorText(err error) string {
	var e *api.Error
	if errors.As(err, &e) {
		return e.Text
	}
	return err.Error()
}

// FetchOrReport calls Fetch and reports a failure with ReportRPCError. It returns the exit code, 0
// on success.
func FetchOrReport[Request, Reply wire.Message](in *Invocation, operation string, m api.Method[Request, Reply], request Request, reply Reply) int {
	if err := Fetch(in, m, request, reply); err != nil {
		return in.ReportRPCError(operation, err)
	}
	return 0
}

// Fetch connects to the cluster, sends one read RPC and decodes the response into reply.
func Fetch[Request, Reply wire.Message](in *Invocation, m api.Method[Request, Reply], request Request, reply Reply) error {
	c, err := in.Connect()
	if err != nil {
		return err
	}
	defer c.Close()
	return m.Invoke(c, request, reply)
}
