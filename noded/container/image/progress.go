package image

import (
	"fmt"
	"io"
	"sync"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"muster/internal/progress"
)

// Display describes where the progress messages of Options.Notify appear.
type Display struct {
	// Terminal selects a progress bar. Its messages contain control sequences, with which each replaces the last.
	// They are printed like all others: with any prefix, and followed by a newline.
	Terminal bool
	// Nodes is the number of nodes that print to the same place, which take turns. Index is the position of this
	// node among them, and Node its name. All three may be omitted if there is only one.
	Nodes int
	Index int
	Node  string
}

const (
	frameInterval = 200 * time.Millisecond
	// maxLoggingNodes bounds the nodes that print the same line of a log.
	maxLoggingNodes = 4
)

// Control sequences of ECMA-48 and the VT100.
const (
	eraseLine = "\r\x1b[K"
	eraseRest = "\x1b[K"
	wrapOff   = "\x1b[?7l"
	wrapOn    = "\x1b[?7h"
	// lineUp cancels the newline that follows a message. srun needs that newline to pass the message on.
	lineUp = "\x1bM"
)

// logs reports whether this node prints the line with the given number, which counts from 0.
func (d Display) logs(line int) bool {
	stride := max((d.Nodes+maxLoggingNodes-1)/maxLoggingNodes, 1)
	return (d.Index+line)%stride == 0
}

// draws reports whether this node has the bar at now. Each has it for a second.
func (d Display) draws(now time.Time) bool {
	return d.Nodes <= 1 || now.Unix()%int64(d.Nodes) == int64(d.Index)
}

// activity holds the verbs for something that a meter reports.
type activity struct{ ongoing, done string }

var (
	pulling   = activity{"pulling", "pulled"}
	unpacking = activity{"unpacking", "unpacked"}
	saving    = activity{"saving", "saved"}
)

// meter reports the progress of one image. It prints nothing for a quick transfer that is not announced. Only announce
// is safe for concurrent use.
type meter struct {
	activity activity
	subject  string
	display  Display
	notify   func(string)

	total   int64
	started time.Time
	stopped chan struct{} // nil until start
	ticking sync.WaitGroup

	mu          sync.Mutex // guards the rest, and the order of the messages
	isAnnounced bool
	hasBar      bool
	log         progress.Log
	lines       int // that were due in the log
}

func newMeter(a activity, image string, opts Options) *meter {
	m := &meter{activity: a, subject: "image " + image, display: opts.Display, notify: opts.Notify}
	if m.display.Nodes > 1 {
		m.subject += " on " + m.display.Node
	}
	return m
}

// start begins to report the bytes that done returns, out of total, until stop is called.
func (m *meter) start(total int64, done func() int64) {
	m.total = total
	m.started = time.Now()
	m.stopped = make(chan struct{})
	m.ticking.Go(func() {
		tick := time.NewTicker(frameInterval)
		defer tick.Stop()
		var bytes int64
		for {
			select {
			case <-m.stopped:
				return
			case now := <-tick.C:
				bytes = min(max(bytes, done()), total)
				m.update(m.status(bytes, now), now)
			}
		}
	})
}

func (m *meter) status(bytes int64, now time.Time) progress.Status {
	return progress.Status{Done: bytes, Total: m.total, ElapsedMS: max(now.Sub(m.started).Milliseconds(), 1)}
}

// announce prints the first line, unless that has been done.
func (m *meter) announce() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.isAnnounced && m.display.logs(0) {
		m.printLine(m.activity.ongoing + " " + m.subject)
	}
	m.isAnnounced = true
}

func (m *meter) update(s progress.Status, now time.Time) {
	if m.display.Terminal {
		m.announce()
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case m.display.Terminal && m.display.draws(now):
		bar := s.Bar()
		if m.display.Nodes > 1 {
			bar = m.display.Node + " " + bar
		}
		m.notify(eraseLine + wrapOff + bar + wrapOn + lineUp)
		m.hasBar = true
	case !m.display.Terminal && m.log.IsDue(s):
		m.isAnnounced = true
		m.lines++
		if m.display.logs(m.lines) {
			m.printLine(fmt.Sprintf("%s %s: %s", m.activity.ongoing, m.subject, s))
		}
	}
}

// stop ends the reports, with a summary unless there is an error. It does nothing without start.
func (m *meter) stop(err error) {
	if m.stopped == nil {
		return
	}
	close(m.stopped)
	m.ticking.Wait()
	if m.hasBar {
		m.notify(eraseLine + lineUp)
	}
	if err == nil && m.isAnnounced && m.display.logs(0) {
		m.printLine(fmt.Sprintf("%s %s: %s", m.activity.done, m.subject, m.status(m.total, time.Now()).Summary()))
	}
}

func (m *meter) printLine(line string) {
	if m.display.Terminal && m.display.Nodes > 1 { // it may overwrite the bar of another node
		line += eraseRest
	}
	m.notify(line)
}

// layerCounts holds the furthest position to which each layer has been read, so that retries do not count. It is
// safe for concurrent use.
type layerCounts struct {
	mu    sync.Mutex
	bytes map[v1.Hash]int64
}

// count returns a reader of blob that records its position.
func (c *layerCounts) count(digest v1.Hash, blob io.ReadCloser) io.ReadCloser {
	return &countingReader{ReadCloser: blob, counts: c, digest: digest}
}

func (c *layerCounts) record(digest v1.Hash, position int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.bytes == nil {
		c.bytes = map[v1.Hash]int64{}
	}
	c.bytes[digest] = max(c.bytes[digest], position)
}

func (c *layerCounts) sum() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	var total int64
	for _, n := range c.bytes {
		total += n
	}
	return total
}

type countingReader struct {
	io.ReadCloser
	counts   *layerCounts
	digest   v1.Hash
	position int64
}

func (r *countingReader) Read(p []byte) (int, error) {
	n, err := r.ReadCloser.Read(p)
	r.position += int64(n)
	r.counts.record(r.digest, r.position)
	return n, err
}
