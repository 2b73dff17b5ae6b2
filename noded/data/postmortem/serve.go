package postmortem

import (
	"encoding/json"
	"errors"
	"io"
	"regexp"
	"slices"
	"time"

	"muster/job"
	"muster/job/failure"
	"muster/noded/data/joboutput/fileread"
)

// Command is the muster-user-helper subcommand that runs Serve.
const Command = "examine"

// MaxTailBytes is how much of a stream is examined at most. It holds the tracebacks of a node's ranks.
const MaxTailBytes = 256 << 10

type request struct {
	Signatures []failure.SiteSignature
	Processes  []Process
}

// Serve reads one request in JSON, and writes a job.Finding for each of its processes.
func Serve(in io.Reader, out io.Writer) error {
	var r request
	if err := json.NewDecoder(in).Decode(&r); err != nil {
		return err
	}
	analyzer, err := failure.NewAnalyzer(r.Signatures)
	if err != nil {
		return err
	}
	findings := make([]job.Finding, len(r.Processes))
	for i := range r.Processes {
		p := &r.Processes[i]
		hasFailed := false
		for _, f := range p.Files {
			stream, err := readFile(&f, p.EndedAt)
			switch {
			case err != nil:
				hasFailed = true
			case len(stream.Tail) == 0:
			case f.IsStderr:
				p.Streams = slices.Insert(p.Streams, 0, stream)
			default:
				p.Streams = append(p.Streams, stream)
			}
		}
		findings[i] = analyzer.Analyze(&p.Process)
		findings[i].IsUnread = hasFailed && len(findings[i].Excerpt) == 0
		findings[i].IsRedirected = len(p.Script) > 0 && redirectsErrors(p.Script)
	}
	return json.NewEncoder(out).Encode(findings)
}

// redirectsErrors reports whether a command of a shell script writes its standard error to a file. That only qualifies
// the answer, so a script that cannot be read counts as one that does not.
func redirectsErrors(path []byte) bool {
	script, err := readFile(&File{Path: path, MaxBytes: MaxTailBytes}, time.Time{})
	const file = `\s*([^\s&>(/]|/[^d]|/d[^e])` // not a descriptor, a process or a device
	return err == nil && regexp.MustCompile(`(?m)^[^#\n]*((\s2|&)>>?`+file+`|>&\s*[^\s\d-]|>`+file+`.*\s2>&1)`).Match(script.Tail)
}

func readFile(file *File, endedAt time.Time) (failure.Stream, error) {
	f, info, err := fileread.Open(string(file.Path))
	if errors.Is(err, fileread.ErrNotRegular) {
		return failure.Stream{}, nil
	}
	if err != nil {
		return failure.Stream{}, err
	}
	defer f.Close()
	from := file.From
	if from > info.Size() { // it has been truncated
		from = 0
	}
	return ReadTail(f, from, info.Size(), file.MaxBytes, endedAt.Sub(info.ModTime()))
}

// ReadTail returns at most the last maxBytes of a stream that lies between the offsets from and to.
func ReadTail(r io.ReaderAt, from, to, maxBytes int64, idle time.Duration) (failure.Stream, error) {
	start := max(from, to-maxBytes)
	tail := make([]byte, to-start)
	n, err := r.ReadAt(tail, start)
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return failure.Stream{Tail: tail[:n], IsPartial: start > from, Idle: idle}, err
}
