package steps

import (
	"bytes"
	"fmt"

	"muster/api"
)

// handleOutput prints a task's output in whole lines, so that the lines of different tasks do not
// interleave.
func (s *stepRunner) handleOutput(o *api.Output) {
	k := streamKey{o.Task, o.Stderr}
	if o.EOF {
		s.flushPartialLine(k)
		return
	}
	data := s.dropDuplicate(k, o)
	stream := 0
	if o.Stderr {
		stream = 1
	}
	if s.taskFilter[stream] >= 0 && s.taskFilter[stream] != int64(o.Task) {
		return
	}
	if s.cmd.opts.Step.Label {
		s.writeLabeledLines(k, data)
	} else {
		s.writeLines(k, data)
	}
}

// isUnbuffered reports whether incomplete lines are printed at once.
func (s *stepRunner) isUnbuffered() bool { return s.cmd.opts.Step.Unbuffered || s.start.Terminal }

// maxPartialLine is the length in bytes at which an incomplete line is printed anyway, as in
// Slurm.
const maxPartialLine = 1024

// writeLines prints the complete lines of a stream and buffers the rest. With --unbuffered or a
// pseudo-terminal it prints everything at once.
func (s *stepRunner) writeLines(k streamKey, data []byte) {
	if buffered := s.partial[k]; len(buffered) > 0 {
		data = append(buffered, data...)
	}
	end := completeLength(data)
	if len(data)-end >= maxPartialLine || s.isUnbuffered() {
		end = len(data)
	}
	s.writeRaw(k, data[:end])
	s.partial[k] = append(s.partial[k][:0], data[end:]...)
}

// maxPartialLabeledLine is like maxPartialLine with --label, where the rest of the line gets another label.
const maxPartialLabeledLine = 1 << 20

// writeLabeledLines is like writeLines with --label.
func (s *stepRunner) writeLabeledLines(k streamKey, data []byte) {
	if end := completeLength(data); end > 0 {
		s.writeLabeled(k, append(s.partial[k], data[:end]...))
		s.partial[k] = s.partial[k][:0]
		data = data[end:]
	}
	s.partial[k] = append(s.partial[k], data...)
	if s.isUnbuffered() { // as in Slurm, each piece becomes a line with its own label
		s.flushPartialLine(k)
	}
	if len(s.partial[k]) > maxPartialLabeledLine {
		s.writeLabeled(k, s.partial[k])
		s.partial[k] = nil
	}
}

// flushPartialLine prints the incomplete last line of a stream that has ended.
func (s *stepRunner) flushPartialLine(k streamKey) {
	rest := s.partial[k]
	delete(s.partial, k)
	if len(rest) > 0 && s.cmd.opts.Step.Label {
		s.writeLabeled(k, append(rest, '\n'))
		return
	}
	s.writeRaw(k, rest)
}

// dropDuplicate returns the part of o's data that was not received before. After noded is killed
// and restarted, it resends all unacknowledged output.
func (s *stepRunner) dropDuplicate(k streamKey, o *api.Output) []byte {
	if o.End == 0 {
		return o.Data
	}
	if seen := s.received[k]; s.grant.Attach && seen > 0 && o.End > seen+uint64(len(o.Data)) { // nodes keep little for viewers
		s.cmd.infof("warning: missed %d bytes of task %d while disconnected", o.End-seen-uint64(len(o.Data)), o.Task)
	}
	rest := min(uint64(len(o.Data)), o.End-min(o.End, s.received[k]))
	s.received[k] = max(s.received[k], o.End)
	return o.Data[uint64(len(o.Data))-rest:]
}

// completeLength returns the length of the complete lines at the start of data.
func completeLength(data []byte) int {
	if bytes.IndexByte(data, '\n') < 0 { // vectorized, unlike LastIndexByte
		return 0
	}
	return bytes.LastIndexByte(data, '\n') + 1
}

// maxAtomicWrite is PIPE_BUF: the output of other processes cannot split a write of up to this many bytes. See pipe(7).
const maxAtomicWrite = 4096

// writeLabeled prints each line of text prefixed with its task's rank. Lines share a write as long as it stays atomic,
// because several commands may print to one pipe.
func (s *stepRunner) writeLabeled(k streamKey, text []byte) {
	label := fmt.Sprintf("%*d: ", s.labelWidth, s.start.TaskOffset+k.task)
	batch := make([]byte, 0, maxAtomicWrite)
	for line := range bytes.Lines(text) {
		if len(batch)+len(label)+len(line) > maxAtomicWrite {
			s.writeRaw(k, batch)
			batch = batch[:0]
		}
		batch = append(batch, label...)
		batch = append(batch, line...)
	}
	s.writeRaw(k, batch)
}

func (s *stepRunner) writeRaw(k streamKey, data []byte) {
	if len(data) == 0 {
		return
	}
	w, err := s.writerFor(k)
	if err == nil {
		_, err = w.Write(data)
	}
	if err != nil && !s.terminating.Load() {
		s.cmd.In.Errorf("write output: %v", err)
		s.exitCode = max(s.exitCode, 1)
		s.abort()
	}
}
