// Package postmortem examines the output of a job's failed processes. That happens in a helper process with the rights
// of the job's user, so that root neither opens nor parses it, and a stalled file server blocks only the helper.
package postmortem

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"muster/internal/capture"
	"muster/internal/siteprogram"
	"muster/job"
	"muster/job/failure"
	"muster/noded/shepherd"
)

const (
	// timeout is how long the end of a failed step or job may be delayed. stoppedTimeout applies if all tasks were
	// stopped, because a recovery or a preemptor may be waiting. A stopped script is examined only after its time limit.
	timeout        = 5 * time.Second
	stoppedTimeout = time.Second
	// maxHelpersPerUser counts the helpers that have not exited, which a stalled file server can delay forever.
	maxHelpersPerUser = 4
	// maxFindingBytes exceeds the JSON of a job.Finding.
	maxFindingBytes = 32 << 10
)

// User is the identity with which output is read.
type User struct {
	UID, GID uint32
	Groups   []uint32
}

// Process is a process that has ended, with its output.
type Process struct {
	failure.Process // its Streams are those that noded has relayed
	Files           []File
	Script          []byte // the path of the batch script, if this is one
	// EndedAt is when it exited or, if it was stopped, when that began.
	EndedAt time.Time
}

// File is an output file.
type File struct {
	Path     []byte // not a string, which JSON would force into UTF-8
	From     int64  // where the process began to write
	MaxBytes int64
	IsStderr bool
}

// AddFile adds an output file, unless its path is "" or that of the null device.
func (p *Process) AddFile(path string, from, maxBytes int64, isStderr bool) {
	isListed := slices.ContainsFunc(p.Files, func(f File) bool { return string(f.Path) == path })
	if path != "" && path != os.DevNull && !isListed {
		p.Files = append(p.Files, File{Path: []byte(path), From: from, MaxBytes: maxBytes, IsStderr: isStderr})
	}
}

func (p *Process) hasOutput() bool { return len(p.Streams)+len(p.Files) > 0 }

// Examiner runs the helpers. It is safe for concurrent use.
type Examiner struct {
	Program string // path of muster-user-helper
	Log     *slog.Logger

	signatures atomic.Pointer[[]failure.SiteSignature]
	turns      sync.Map // UID to a channel with an element for each of the user's helpers
}

// Configure sets the site's signatures.
func (e *Examiner) Configure(signatures []failure.SiteSignature) { e.signatures.Store(&signatures) }

// Examine returns a finding for each process within a few seconds. If the helper fails, they are marked as unread.
func (e *Examiner) Examine(ctx context.Context, id job.ID, user User, processes []Process) []job.Finding {
	findings := make([]job.Finding, len(processes))
	if !slices.ContainsFunc(processes, func(p Process) bool { return p.hasOutput() }) {
		return findings
	}
	limit := stoppedTimeout
	if slices.ContainsFunc(processes, func(p Process) bool { return !p.IsStopped || p.IsScript }) {
		limit = timeout
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	found, err := e.awaitHelper(ctx, user, processes)
	if err == nil {
		return found
	}
	e.Log.Warn("failed to examine the output of a failed job", "job", id, "err", err)
	for i := range findings {
		findings[i].IsUnread = processes[i].hasOutput()
	}
	return findings
}

// awaitHelper returns when ctx is done, even if the helper is stuck.
func (e *Examiner) awaitHelper(ctx context.Context, user User, processes []Process) ([]job.Finding, error) {
	entry, _ := e.turns.LoadOrStore(user.UID, make(chan struct{}, maxHelpersPerUser))
	turns := entry.(chan struct{})
	select {
	case turns <- struct{}{}:
	case <-ctx.Done():
		return nil, fmt.Errorf("wait for the user's other helpers: %w", ctx.Err())
	}
	var findings []job.Finding
	done := make(chan error, 1)
	go func() { // ends with the helper, which is killed when ctx is done
		var err error
		findings, err = e.runHelper(ctx, user, processes)
		<-turns
		done <- err
	}()
	select {
	case err := <-done:
		return findings, err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (e *Examiner) runHelper(ctx context.Context, user User, processes []Process) ([]job.Finding, error) {
	r := request{Processes: processes}
	if signatures := e.signatures.Load(); signatures != nil {
		r.Signatures = *signatures
	}
	input, err := json.Marshal(&r)
	if err != nil {
		return nil, err
	}
	output := capture.Tail{Max: len(processes) * maxFindingBytes}
	err = siteprogram.Run(ctx, timeout, shepherd.HelperArgs(e.Program, Command, user.UID, user.GID, user.Groups), func(cmd *exec.Cmd) {
		cmd.Dir = "/"
		cmd.Env = []string{"GOMAXPROCS=1"}
		cmd.Stdin = bytes.NewReader(input)
		cmd.Stdout = &output
	})
	if err != nil {
		return nil, fmt.Errorf("%s %s: %w: %.200s", e.Program, Command, err, output.Bytes)
	}
	var findings []job.Finding
	if err := json.Unmarshal(output.Bytes, &findings); err != nil {
		return nil, fmt.Errorf("decode the findings: %w", err)
	}
	if len(findings) != len(processes) {
		return nil, errors.New("the helper returned the wrong number of findings")
	}
	return findings, nil
}

// WithWrapperError returns the finding for a process whose wrapper may have failed to start it; see shepherd.Exit. The
// output that was examined, such as that of a prolog, then only adds context.
func WithWrapperError(examined job.Finding, wrapperError string) job.Finding {
	if wrapperError == "" {
		return examined
	}
	return job.Finding{Signature: failure.LaunchFailed, Line: wrapperError, Excerpt: examined.Excerpt, Context: examined.Context}.Bounded()
}
