package pmi

import (
	"errors"
	"fmt"
	"io"
	"strconv"
	"sync"
)

// PMI-2 return codes (slurm/pmi2.h) and limits.
const (
	rcFailed      = "-1"
	rcInvalidPair = "7"
	rcInvalidInit = "3"
	maxPending    = 64 // blocked commands per process
	maxAttributes = 4096
)

// errSpawn2 is the error message for a spawn request over PMI-2.
const errSpawn2 = "MPI_Comm_spawn is not supported with PMI-2: launch all processes with srun"

// session2 is the connection of a PMI-2 process. Each of its threads may have a command in flight.
type session2 struct {
	*process
	writeMu sync.Mutex
	pending chan struct{} // semaphore for blocked commands
	wg      sync.WaitGroup
}

// serveV2 serves a PMI-2 process.
func (p *process) serveV2() error {
	if _, err := io.WriteString(p.out, "cmd=response_to_init rc=0 pmi_version=2 pmi_subversion=0\n"); err != nil {
		return err
	}
	sess := &session2{process: p, pending: make(chan struct{}, maxPending)}
	ended := make(chan struct{})
	defer sess.wg.Wait()
	defer close(ended)
	sess.closed = anyClosed(p.closed, ended)
	for {
		c, err := readCommand(p.in)
		if err != nil {
			return err
		}
		if err := sess.handle(c); err != nil {
			return err
		}
		if c.value("cmd") == "finalize" {
			return nil
		}
	}
}

// anyClosed returns a channel that is closed when a or b is. b must be closed eventually.
func anyClosed(a, b <-chan struct{}) <-chan struct{} {
	out := make(chan struct{})
	go func() {
		defer close(out)
		select {
		case <-a:
		case <-b:
		}
	}()
	return out
}

// respond sends the response to c, addressed to the thread that sent it.
func (sess *session2) respond(c command, rc string, more ...Pair) error {
	out := command{{"cmd", c.value("cmd") + "-response"}}
	if thread := c.value("thrid"); thread != "" {
		out = append(out, Pair{"thrid", thread})
	}
	out = append(append(out, Pair{"rc", rc}), more...)
	sess.writeMu.Lock()
	defer sess.writeMu.Unlock()
	_, err := sess.out.Write(out.encode())
	return err
}

// respondWhen responds to c once ready is closed. The process may send other commands in the
// meantime.
func (sess *session2) respondWhen(c command, ready <-chan struct{}, result func() (rc string, more []Pair)) error {
	select {
	case sess.pending <- struct{}{}:
	default:
		return fmt.Errorf("more than %d commands are pending", maxPending)
	}
	sess.wg.Go(func() {
		defer func() { <-sess.pending }()
		select {
		case <-ready:
			rc, more := result()
			sess.respond(c, rc, more...) // the read loop detects a closed connection
		case <-sess.closed:
		}
	})
	return nil
}

// success is the result of a command that returns no data.
func success() (rc string, more []Pair) { return "0", nil }

// lookupResult returns the response fields for a value, which is nil if not found.
func lookupResult(value *string) []Pair {
	if value == nil {
		return []Pair{{"found", "FALSE"}}
	}
	return []Pair{{"found", "TRUE"}, {"value", *value}}
}

// handle executes one command.
func (sess *session2) handle(c command) error {
	s := sess.server
	key := c.value("key")
	value := c.value("value")
	switch name := c.value("cmd"); name {
	case "fullinit":
		return sess.handleFullInit(c)
	case "finalize":
		sess.report(true)
		return sess.respond(c, "0")
	case "abort":
		if c.value("isworld") == "TRUE" {
			return fmt.Errorf("%w: %q", ErrAborted, c.value("msg"))
		}
		return nil // only this process aborts, and it exits by itself
	case "job-getid":
		return sess.respond(c, "0", Pair{"jobid", s.Name})
	case "kvs-put":
		if !sess.put(Pair{key, value}) {
			return sess.respond(c, rcInvalidPair, Pair{"errmsg", "key or value too long, or the process or its node has exceeded its quota"})
		}
		return sess.respond(c, "0")
	case "kvs-fence":
		return sess.respondWhen(c, s.enterBarrier(), success)
	case "kvs-get":
		return sess.respond(c, "0", lookupResult(s.get(key))...)
	case "info-getjobattr":
		return sess.respond(c, "0", lookupResult(s.jobAttribute(key))...)
	case "info-putnodeattr":
		if len(key) > maxKey || len(value) > maxValue || !s.setAttribute(key, value) {
			return sess.respond(c, rcInvalidPair, Pair{"errmsg", "key or value too long, or too many node attributes"})
		}
		return sess.respond(c, "0")
	case "info-getnodeattr":
		return sess.handleGetNodeAttr(c, key)
	case "ring":
		return sess.handleRing(c)
	case "spawn":
		s.warn(errSpawn2)
		return sess.respond(c, rcFailed, Pair{"errmsg", errSpawn2})
	case "name-publish", "name-unpublish":
		ready, ok := sess.publish(c.value("name"), c.value("port"))
		if !ok {
			return sess.respond(c, rcInvalidPair, Pair{"errmsg", "name or port too long, or the process has exceeded its quota"})
		}
		return sess.respondWhen(c, ready, success)
	case "name-lookup":
		return sess.respondWhen(c, s.broadcast(), func() (string, []Pair) {
			if port := s.lookupPort(c.value("name")); port != "" {
				return "0", []Pair{{"value", port}}
			}
			return rcFailed, []Pair{{"errmsg", "name is not published"}}
		})
	case "job-connect", "job-disconnect":
		return sess.respond(c, rcFailed, Pair{"errmsg", name + " is not supported: an MPI program is confined to one step"})
	default:
		return fmt.Errorf("unknown command %.80q", name)
	}
}

// jobAttribute returns a job attribute that the server provides, or nil.
func (s *Server) jobAttribute(key string) *string {
	switch key {
	case MappingKey:
		return s.get(key)
	case "universeSize":
		size := strconv.Itoa(s.Size)
		return &size
	}
	return nil
}

// handleFullInit answers the first command. If the process states its rank, that must match the
// connection's.
func (sess *session2) handleFullInit(c command) error {
	rank := strconv.Itoa(sess.rank)
	rc := "0"
	if claimed := c.value("pmirank"); claimed != "" && claimed != rank {
		rc = rcInvalidInit
	}
	err := sess.respond(c, rc, Pair{"pmi-version", "2"}, Pair{"pmi-subversion", "0"}, Pair{"rank", rank},
		Pair{"size", strconv.Itoa(sess.server.Size)}, Pair{"appnum", strconv.Itoa(sess.server.Component)}, Pair{"debugged", "FALSE"}, Pair{"pmiverbose", "FALSE"})
	if err == nil && rc != "0" {
		err = errors.New("process claims a different rank")
	}
	return err
}

// handleGetNodeAttr returns an attribute set by a process on this node. With wait=TRUE it waits
// until the attribute is set.
func (sess *session2) handleGetNodeAttr(c command, key string) error {
	value, set := sess.server.attribute(key, c.value("wait") == "TRUE")
	if set == nil {
		return sess.respond(c, "0", lookupResult(value)...)
	}
	return sess.respondWhen(c, set, func() (string, []Pair) {
		value, _ := sess.server.attribute(key, false)
		return "0", lookupResult(value)
	})
}

// setAttribute sets a node attribute and wakes its waiters. It returns false if the node has too
// many attributes.
func (s *Server) setAttribute(key, value string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.nodeAttrs == nil {
		s.nodeAttrs = map[string]string{}
	}
	if _, ok := s.nodeAttrs[key]; !ok && len(s.nodeAttrs) >= maxAttributes {
		return false
	}
	s.nodeAttrs[key] = value
	if set := s.attrWaiters[key]; set != nil {
		close(set)
		delete(s.attrWaiters, key)
	}
	return true
}

// attribute returns a node attribute, or nil if it is not set. In that case, if wait is true, set
// is closed once it is.
func (s *Server) attribute(key string, wait bool) (value *string, set <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if v, ok := s.nodeAttrs[key]; ok {
		return &v, nil
	}
	if !wait {
		return nil, nil
	}
	if s.attrWaiters == nil {
		s.attrWaiters = map[string]chan struct{}{}
	}
	if s.attrWaiters[key] == nil {
		s.attrWaiters[key] = make(chan struct{})
	}
	return nil, s.attrWaiters[key]
}

// handleRing gives each process the values of its left and right neighbors (PMIX_Ring in
// slurm/pmi2.h).
func (sess *session2) handleRing(c command) error {
	left := c.value("ring-left")
	right := c.value("ring-right")
	if len(left) > maxValue || len(right) > maxValue {
		return sess.respond(c, rcInvalidPair, Pair{"errmsg", "value too long"})
	}
	// The leading NUL cannot collide with a key from a C program.
	key := func(side string, rank int) string {
		return "\x00" + side + strconv.Itoa((rank+sess.server.Size)%sess.server.Size)
	}
	ready := sess.server.enterBarrier(Pair{key("left", sess.rank), left}, Pair{key("right", sess.rank), right})
	return sess.respondWhen(c, ready, func() (string, []Pair) {
		out := []Pair{{"ring-count", strconv.Itoa(sess.rank)}}
		if before := sess.server.get(key("right", sess.rank-1)); before != nil {
			out = append(out, Pair{"ring-left", *before})
		}
		if after := sess.server.get(key("left", sess.rank+1)); after != nil {
			out = append(out, Pair{"ring-right", *after})
		}
		return "0", out
	})
}
