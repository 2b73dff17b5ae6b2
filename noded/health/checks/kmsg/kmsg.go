// Package kmsg follows the kernel's log in the format of /dev/kmsg, which
// Documentation/ABI/testing/dev-kmsg in the Linux source describes.
package kmsg

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// Record is a message that the kernel itself has logged.
type Record struct {
	Seq       uint64        // counts the records of one boot
	SinceBoot time.Duration // when it was logged
	// Text is the message. Control characters in it, such as line breaks, stay escaped as \xNN.
	Text string
}

// Handler receives the content of the log. Its functions are called one at a time.
type Handler struct {
	Record   func(Record)
	CaughtUp func() // called once, after the records that already existed
	Overrun  func() // called when the kernel has overwritten records before they were read
}

const (
	// maxRecordBytes is the size of the kernel's own buffer for formatting a record.
	maxRecordBytes = 8192
	// pollInterval is the time between reads of a regular file if inotify is unavailable.
	pollInterval = 200 * time.Millisecond
)

// Follow passes all records of the log at path to h, from the oldest, until ctx is canceled. It
// returns an error if the log cannot be read. path is the kernel's device, or a regular file to
// which records are appended.
func Follow(ctx context.Context, path string, h Handler) error {
	f, err := os.OpenFile(path, os.O_RDONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	defer context.AfterFunc(ctx, func() { f.Close() })()
	info, err := f.Stat()
	switch {
	case err != nil:
	case info.Mode().IsRegular():
		err = followFile(ctx, f, h)
	default:
		err = followDevice(ctx, f, h)
	}
	if ctx.Err() != nil {
		return nil
	}
	return fmt.Errorf("follow %s: %w", path, err)
}

// followDevice reads a device that returns one record per read.
func followDevice(ctx context.Context, f *os.File, h Handler) error {
	conn, err := f.SyscallConn()
	if err != nil {
		return err
	}
	buf := make([]byte, maxRecordBytes)
	caughtUp := false
	var readErr error
	err = conn.Read(func(fd uintptr) (done bool) {
		for ctx.Err() == nil && readErr == nil {
			n, err := unix.Read(int(fd), buf)
			switch {
			case err == unix.EAGAIN:
				if !caughtUp {
					caughtUp = true
					h.CaughtUp()
				}
				return false
			case err == unix.EINTR:
			case err == unix.EPIPE:
				h.Overrun()
			case err != nil:
				readErr = err
			case n == 0: // a container's stand-in, such as /dev/null
				readErr = io.ErrUnexpectedEOF
			default:
				handleLine(string(buf[:n]), h)
			}
		}
		return true
	})
	return errors.Join(err, readErr)
}

// followFile reads a regular file as it grows.
func followFile(ctx context.Context, f *os.File, h Handler) error {
	wait := func() { time.Sleep(pollInterval) }
	if changes, err := watch(f.Name()); err == nil {
		defer changes.Close()
		defer context.AfterFunc(ctx, func() { changes.Close() })()
		events := make([]byte, 1024)
		wait = func() { changes.Read(events) } // fails only once ctx is canceled
	}
	reader := bufio.NewReader(f)
	caughtUp := false
	line := ""
	for ctx.Err() == nil {
		part, err := reader.ReadString('\n')
		line += part
		switch {
		case err == nil:
			handleLine(line, h)
			line = ""
		case err != io.EOF:
			return err
		case caughtUp:
			wait()
		default:
			caughtUp = true
			h.CaughtUp()
		}
	}
	return ctx.Err()
}

// watch returns an inotify descriptor that becomes readable when the file at path is written to.
func watch(path string) (*os.File, error) {
	fd, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	if err != nil {
		return nil, err
	}
	if _, err := unix.InotifyAddWatch(fd, path, unix.IN_MODIFY); err != nil {
		unix.Close(fd)
		return nil, err
	}
	return os.NewFile(uintptr(fd), "inotify"), nil
}

func handleLine(line string, h Handler) {
	if record, ok := parse(line); ok {
		h.Record(record)
	}
}

// parse decodes "PRIORITY,SEQ,MICROSECONDS,FLAGS;TEXT", which lines of properties may follow. It
// accepts only the kernel's facility, 0, which the kernel never gives to text that a process writes
// to the log.
func parse(line string) (record Record, ok bool) {
	line, _, _ = strings.Cut(line, "\n")
	header, text, found := strings.Cut(line, ";")
	fields := strings.Split(header, ",")
	if !found || len(fields) < 4 {
		return Record{}, false
	}
	priority, priorityErr := strconv.ParseUint(fields[0], 10, 32)
	seq, seqErr := strconv.ParseUint(fields[1], 10, 64)
	microseconds, timeErr := strconv.ParseInt(fields[2], 10, 64)
	if errors.Join(priorityErr, seqErr, timeErr) != nil {
		return Record{}, false
	}
	facility := priority >> 3
	isFragment := fields[3] == "+" // the rest of a message, so it may begin with a user's text
	if facility != 0 || isFragment {
		return Record{}, false
	}
	return Record{Seq: seq, SinceBoot: time.Duration(microseconds) * time.Microsecond, Text: text}, true
}
