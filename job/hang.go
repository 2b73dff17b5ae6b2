package job

import (
	"errors"
	"fmt"
	"strings"
)

// ProgressSign is the evidence by which a job shows that it is not hung (--progress).
type ProgressSign uint8

// Signs of progress. The values are persisted; never reorder them.
const (
	ProgressOutput ProgressSign = iota // the script or a task writes output
	ProgressFile                       // RecoveryOptions.ProgressFile changes
	ProgressNotify                     // a process sends a message to $NOTIFY_SOCKET
)

const (
	// MaxHangTimeout is the largest --hang-timeout and --startup-timeout, in seconds.
	MaxHangTimeout = 365 * 24 * 3600
	// The default of --startup-timeout is startupFactor times --hang-timeout, but at least
	// minStartupSeconds.
	startupFactor     = 5
	minStartupSeconds = 60
	// maxProgressFileBytes is Linux's PATH_MAX.
	maxProgressFileBytes = 4096
)

// StartupSeconds returns how long the job may take to show its first progress, after its start and
// after each recovery. An explicit timeout also holds after that progress.
func (o *RecoveryOptions) StartupSeconds() uint32 {
	if o.StartupTimeout != 0 {
		return o.StartupTimeout
	}
	return max(startupFactor*o.HangTimeout, minStartupSeconds)
}

// ProgressString returns the job's sign of progress in the syntax of --progress.
func (o *RecoveryOptions) ProgressString() string {
	switch o.Progress {
	case ProgressFile:
		return "file:" + o.ProgressFile
	case ProgressNotify:
		return "notify"
	}
	return "output"
}

// HasNotifySocket reports whether the job's processes get $NOTIFY_SOCKET.
func (o *RecoveryOptions) HasNotifySocket() bool {
	return o.Progress == ProgressNotify || o.OnStraggler == StragglerReport
}

// ValidateHangDetection returns an error if the options of hang detection cannot work together.
func (q *Request) ValidateHangDetection() error {
	o := &q.Recovery
	discardsOutput := q.Batch.Stdout == nullDevice && (q.Batch.Stderr == "" || q.Batch.Stderr == nullDevice)
	hasValidFile := o.ProgressFile != "" && len(o.ProgressFile) < maxProgressFileBytes && !strings.ContainsAny(o.ProgressFile, "\x00\n")
	switch {
	case o.Progress > ProgressNotify, o.Progress != ProgressFile && o.ProgressFile != "", o.Progress == ProgressFile && !hasValidFile:
		return errors.New("invalid --progress: use output, file:PATH or notify")
	case o.HangTimeout == 0 && o.Progress != ProgressOutput:
		return errors.New("--progress requires --hang-timeout")
	case o.HangTimeout == 0 && o.StartupTimeout != 0:
		return errors.New("--startup-timeout requires --hang-timeout")
	case o.HangTimeout == 0:
		return nil
	case max(o.HangTimeout, o.StartupTimeout) > MaxHangTimeout:
		return fmt.Errorf("--hang-timeout and --startup-timeout must be at most %d days", MaxHangTimeout/(24*3600))
	case o.StartupTimeout != 0 && o.StartupTimeout < o.HangTimeout:
		return errors.New("--startup-timeout must not be shorter than --hang-timeout")
	case q.Timing.Limit != 0 && uint64(o.HangTimeout) >= 60*uint64(q.Timing.Limit):
		return errors.New("--hang-timeout must be shorter than --time; a number without a unit means minutes")
	case q.Interactive:
		return errors.New("--hang-timeout requires a batch script: submit the job with sbatch")
	case o.Progress == ProgressOutput && discardsOutput:
		return errors.New("--hang-timeout cannot watch output that goes to /dev/null: use --progress=file:PATH or --progress=notify")
	}
	return nil
}

const nullDevice = "/dev/null"

// ExpectsProgress reports whether the job is watched for hangs and is in a state in which it must make
// progress.
func (j *Job) ExpectsProgress() bool {
	return j.IsUndisturbed() && j.Request.Recovery.HangTimeout != 0 && !j.Alloc.IsStagingIn()
}
