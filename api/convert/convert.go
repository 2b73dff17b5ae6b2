// Package convert builds the documents of package api/v1 from the controller's records. A command and a REST path that
// describe the same subject call the same function.
package convert

import (
	"fmt"
	"math"
	"time"

	v1 "muster/api/v1"
	"muster/job"
)

// Time converts a state time. 0 becomes the unset time.
func Time(t job.Time) v1.Time { return v1.Time{Time: t.Std().UTC()} }

// StateTime is the inverse of Time. A time up to the Unix epoch becomes the earliest state time that is set.
func StateTime(t v1.Time) job.Time {
	if t.IsZero() {
		return 0
	}
	return max(job.NewTime(t.Time), 1)
}

type integer interface {
	~int | ~int64 | ~uint32 | ~uint64
}

// Milliseconds converts a duration in milliseconds.
func Milliseconds[T integer](ms T) v1.Seconds { return v1.Seconds(ms) / 1000 }

// Duration converts d, to the millisecond.
func Duration(d time.Duration) v1.Seconds { return Milliseconds(d.Milliseconds()) }

// MiB converts a size in Slurm's megabytes, which must not be negative. It saturates instead of overflowing.
func MiB[T integer](size T) v1.Bytes { return v1.Bytes(min(uint64(size), math.MaxInt64>>20)) * v1.MiB }

// optionalMiB is like MiB for a size that may be nil.
func optionalMiB[T integer](size *T) *v1.Bytes {
	if size == nil {
		return nil
	}
	return new(MiB(*size))
}

// jobIDs converts IDs. The result is never nil.
func jobIDs(ids []job.ID) []uint32 {
	out := make([]uint32, len(ids))
	for i, id := range ids {
		out[i] = uint32(id)
	}
	return out
}

// jobName returns a job's ID as squeue prints it. array is 0 outside an array.
func jobName(id, array job.ID, task uint32) string {
	if array == 0 {
		return id.String()
	}
	return fmt.Sprintf("%d_%d", array, task)
}
