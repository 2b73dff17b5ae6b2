// Package trace parses workloads for the simulator. It reads the Standard Workload Format, sacct
// output, openb pod lists and hand-written scenarios into a common Workload. Load reads and
// decompresses a file, and DetectFormat identifies its format.
package trace

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"os"
	"slices"
	"unicode/utf8"

	"github.com/klauspost/compress/zstd"

	"muster/internal/taskset"
	"muster/internal/textfile"
	"muster/job"
)

// Workload is the content of a trace.
type Workload struct {
	Procs int   // processor count of the traced machine; 0 if unknown
	Jobs  []Job // in trace order
}

// Job is one job of a workload. Times are in seconds.
type Job struct {
	ID     int64 // ID in the trace
	Submit int64 // relative to the trace's own origin
	Run    int64 // actual run time; -1 if unknown
	Limit  int64 // requested time limit; -1 if none
	Procs  int   // processors requested, falling back to Held
	Held   int   // processors allocated, falling back to Procs
	User   string
	// Request is the full resource request, or nil if the job requests only processors.
	Request *job.Request
	Account string
	QOS     string
	Array   *Array // nil if not an array
	// Deps are dependencies on earlier jobs in the trace, by ID. If AnyDep is set, satisfying one
	// is enough.
	Deps   []job.Dependency
	AnyDep bool
}

// Array describes the tasks of a job array.
type Array struct {
	Tasks  *taskset.Set
	Limit  uint32 // maximum concurrent tasks; 0 means no throttle
	Bounds job.ArrayBounds
	Runs   map[uint32]int64 // run times in seconds by index; nil means Job.Run for all
}

// Estimate returns the job's expected run time in seconds: its time limit, or its actual run time
// if it has no limit.
func (j *Job) Estimate() int64 {
	if j.Limit > 0 {
		return j.Limit
	}
	return j.Run
}

// maxSize is the maximum decompressed size of a trace, in bytes.
const maxSize = 4 << 30

// Load returns the text of a file as textfile.Text does, decompressing it if it starts with a gzip or zstd magic number.
func Load(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("open trace: %w", err)
	}
	defer f.Close()
	if info, err := f.Stat(); err == nil && info.Size() > maxSize {
		return nil, fmt.Errorf("read trace %s: %w", path, &textfile.TooLargeError{Limit: maxSize})
	}
	data, err := decompress(f)
	if err == nil {
		data, err = textfile.Text(data)
	}
	if err != nil {
		return nil, fmt.Errorf("read trace %s: %w", path, err)
	}
	return data, nil
}

// decompress reads all of r, decompressing gzip or zstd data.
func decompress(r io.Reader) ([]byte, error) {
	head := make([]byte, 4)
	n, err := io.ReadFull(r, head)
	if err != nil && err != io.EOF && err != io.ErrUnexpectedEOF {
		return nil, err
	}
	head = head[:n]
	r = io.MultiReader(bytes.NewReader(head), r)
	switch {
	case bytes.HasPrefix(head, []byte{0x1f, 0x8b}):
		z, err := gzip.NewReader(r)
		if err != nil {
			return nil, err
		}
		r = z
	case bytes.Equal(head, []byte{0x28, 0xb5, 0x2f, 0xfd}):
		return decompressZstd(r)
	}
	buffered := bufio.NewReader(r)
	start, err := buffered.Peek(buffered.Size())
	if err != nil && err != io.EOF {
		return nil, err
	}
	if _, err := textfile.Text(start); err != nil { // before a checkpoint that was named by mistake fills the memory
		return nil, err
	}
	return textfile.ReadBytes(buffered, maxSize)
}

// decompressZstd decodes in one call, which uses a third of the memory of streaming if the frame
// records its size.
func decompressZstd(r io.Reader) ([]byte, error) {
	compressed, err := textfile.ReadBytes(r, maxSize)
	if err != nil {
		return nil, err
	}
	z, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(maxSize))
	if err != nil {
		return nil, err
	}
	defer z.Close()
	return z.DecodeAll(compressed, nil)
}

// eachLine calls f with each line and its 1-based number, stopping at the first error. It strips
// trailing carriage returns.
func eachLine(data []byte, f func(n int, line []byte) error) error {
	for n := 1; len(data) > 0; n++ {
		line, rest, _ := bytes.Cut(data, []byte{'\n'})
		data = rest
		if err := f(n, bytes.TrimSuffix(line, []byte{'\r'})); err != nil {
			return err
		}
	}
	return nil
}

// plainLine applies textfile.Plain to the rare line that needs it.
func plainLine(line []byte) []byte {
	if slices.ContainsFunc(line, func(c byte) bool { return c >= utf8.RuneSelf }) {
		return []byte(textfile.Plain(string(line)))
	}
	return line
}
