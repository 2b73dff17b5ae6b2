package steps

import (
	"bytes"
	"fmt"

	"muster/api"
)

// handleOutput prints a task's output in whole lines, so that the lines of different tasks do not
// interleave.
func (s *stepIO) write(o *api.Output) {
	k := partKey{o.Task, o.Error}
	if o.EOF {
		s.flush(k)
		return
	}
	data := s.fresh(k, o)
	at := 0
	if o.Error {
		at = 1
	}
	if s.only[at] >= 0 && s.only[at] != int64(o.Task) {
		return
	}
	if !s.c.o.Step.Label {
		s.lines(k, data)
		return
	}
	for {
		end := bytes.IndexByte(data, '\n')
		if end < 0 {
			break
		}
		s.line(k, append(s.parts[k], data[:end+1]...))
		s.parts[k] = s.parts[k][:0]
		data = data[end+1:]
	}
	s.parts[k] = append(s.parts[k], data...)
	if len(s.parts[k]) > 1<<20 { // too long to keep buffering: print it without a newline
		s.line(k, s.parts[k])
		s.parts[k] = nil
	}
}

// maxPartialLine is the length in bytes at which an incomplete line is printed anyway, as in
// Slurm.
const mostUnended = 1024

// writeLines prints the complete lines of a stream and buffers the rest. With --unbuffered or a
// pseudo-terminal it prints everything at once.
func (s *stepIO) lines(k partKey, data []byte) {
	if kept := s.parts[k]; len(kept) > 0 {
		data = append(kept, data...)
	}
	end := bytes.LastIndexByte(data, '\n') + 1
	if len(data)-end >= mostUnended || s.c.o.Step.Unbuffered || s.start.Terminal {
		end = len(data)
	}
	s.raw(k, data[:end])
	s.parts[k] = append(s.parts[k][:0], data[end:]...)
}

// flushPartialLine prints the incomplete last line of a stream that has ended.
func (s *stepIO) flush(k partKey) {
	rest := s.parts[k]
	delete(s.parts, k)
	if len(rest) > 0 && s.c.o.Step.Label {
		s.line(k, append(rest, '\n'))
		return
	}
	s.raw(k, rest)
}

// dropDuplicate returns the part of o's data that was not received before. After noded is killed
// and restarted, it resends all unacknowledged output.
func (s *stepIO) fresh(k partKey, o *api.Output) []byte {
	if o.End == 0 {
		return o.Data
	}
	rest := min(uint64(len(o.Data)), o.End-min(o.End, s.had[k]))
	s.had[k] = max(s.had[k], o.End)
	return o.Data[uint64(len(o.Data))-rest:]
}

// writeLabeled prints a line prefixed with its task's rank.
func (s *stepIO) line(k partKey, text []byte) {
	s.raw(k, fmt.Appendf(nil, "%*d: %s", s.width, s.start.Before+k.task, text))
}

func (s *stepIO) raw(k partKey, data []byte) {
	if len(data) == 0 {
		return
	}
	w, err := s.outputOf(k)
	if err == nil {
		_, err = w.Write(data)
	}
	if err != nil && !s.ending.Load() {
		s.c.In.Errorf("write output: %v", err)
		s.code = max(s.code, 1)
		s.abort()
	}
}
