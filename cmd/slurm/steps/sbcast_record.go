package steps

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"muster/api"
	"muster/job"
)

// describe returns the record of sending source to dest.
func (b *sbcastCommand) describe(source, dest string) *job.Broadcast {
	absolute := func(path string) string {
		if filepath.IsAbs(path) {
			return path
		}
		if strings.HasSuffix(path, "/") { // which names a directory
			return filepath.Join(b.cmd.In.Dir, path) + "/"
		}
		return filepath.Join(b.cmd.In.Dir, path)
	}
	sent := &job.Broadcast{Source: absolute(source), Dest: absolute(dest), Preserve: b.preserve, SendLibs: b.sendLibs, Exclude: b.exclude}
	if info, err := os.Stat(source); err == nil { // send reports the error
		sent.Size = info.Size()
		sent.ModTime = info.ModTime().UnixNano()
	}
	return sent
}

// repeatsEarlierAttempt reports whether the script wrote the same destination before a restart in place. The nodes that
// have stayed still have that file, which must not fail the script.
func (b *sbcastCommand) repeatsEarlierAttempt(sent *job.Broadcast) bool {
	return b.record != nil && slices.ContainsFunc(b.record.Alloc.Broadcasts, func(earlier job.Broadcast) bool {
		return earlier.Dest == sent.Dest && earlier.Attempt < b.record.Attempt
	})
}

// recordSent records a broadcast in the job. Any job that is not heterogeneous may come to replace nodes, through
// srun --auto-resume.
func (b *sbcastCommand) recordSent(sent *job.Broadcast) error {
	if b.record == nil || b.record.Het.Leader != 0 {
		return nil
	}
	defer b.cmd.Client.Close()
	request := &api.RecordBroadcastRequest{Job: b.record.ID, Sent: sent}
	return api.MethodRecordBroadcast.Invoke(b.cmd.Client, request, &api.Empty{})
}

// isLikelyToSucceed reports whether a broadcast has a source and, judging by this host, no file in its way. The record
// of a refused broadcast would let a restarted script overwrite that file.
func isLikelyToSucceed(b *job.Broadcast, force bool) bool {
	if info, err := os.Stat(b.Source); err != nil || !info.Mode().IsRegular() {
		return false
	}
	_, err := os.Lstat(localDest(b))
	return force || os.IsNotExist(err)
}

// localDest returns the file that a broadcast writes on this host.
func localDest(b *job.Broadcast) string {
	if info, err := os.Stat(b.Dest); err == nil && info.IsDir() {
		return filepath.Join(b.Dest, filepath.Base(b.Source))
	}
	return b.Dest
}
