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

// ReadChunks sends a read RPC and returns all chunks of the response, still encoded. The read is
// linearizable: users expect to see at once what a colleague or an administrator has just changed,
// and a follower may not have applied that yet.
func ReadChunks(c *api.Client, method string, query wire.Message) ([][]byte, error) {
	return readChunksAt(c, api.DefaultReadLevel(method), method, query)
}

func readChunksAt(c *api.Client, level api.ReadLevel, method string, query wire.Message) ([][]byte, error) {
	chunks, _, err := c.ReadAll(&api.Call{Method: method, Body: wire.Encode(nil, query), Read: level})
	return chunks, err
}

// Read is like ReadChunks but decodes all chunks into reply.
func Read(c *api.Client, method string, query, reply wire.Message) error {
	return ReadAt(c, api.DefaultReadLevel(method), method, query, reply)
}

// ReadAt is like Read with an explicit level. A command that prints no live data passes
// api.ReadLinearizable, so that any controller can serve it.
func ReadAt(c *api.Client, level api.ReadLevel, method string, query, reply wire.Message) error {
	chunks, err := readChunksAt(c, level, method, query)
	if err != nil {
		return err
	}
	if list, ok := reply.(*api.JobList); ok {
		switch q := query.(type) {
		case *api.JobQuery:
			list.Grow(len(chunks), q.Fields)
		case *api.AcctQuery:
			list.Grow(len(chunks), q.Filter.Fields)
		}
	}
	for _, b := range chunks {
		if err := wire.Decode(b, reply); err != nil {
			return fmt.Errorf("decode response to %s: %w", method, err)
		}
	}
	return nil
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
func (in *Invocation) FetchOrReport(operation, method string, query, reply wire.Message) int {
	if err := in.Fetch(method, query, reply); err != nil {
		return in.ReportRPCError(operation, err)
	}
	return 0
}

// Fetch connects to the cluster, sends one read RPC and decodes the response into reply.
func (in *Invocation) Fetch(method string, query, reply wire.Message) error {
	c, err := in.Connect()
	if err != nil {
		return err
	}
	defer c.Close()
	return Read(c, method, query, reply)
}
