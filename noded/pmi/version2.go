package pmi

import (
	"errors"
	"fmt"
	"io"
	"strconv"
	"sync"
)

// Error numbers of version 2.0 (slurm/pmi2.h).
const (
	failed        = "-1"
	invalidPair   = "7"
	invalidInit   = "3"
	maxPending    = 64 // commands of one process that wait for others
	maxAttributes = 4096
)

// errSpawn2 is what a process hears that wants to start others.
const errSpawn2 = "MPI_Comm_spawn is not supported for programs that speak PMI-2: give srun all their processes"

// session2 is a process that speaks version 2.0. Its threads may each have a command
// under way.
type session2 struct {
	*process
	writing sync.Mutex
	pending chan struct{} // one for each command that waits
	waiting sync.WaitGroup
}

// speak2 serves a process that speaks version 2.0.
func (p *process) speak2() error {
	if _, err := io.WriteString(p.out, "cmd=response_to_init rc=0 pmi_version=2 pmi_subversion=0\n"); err != nil {
		return err
	}
	q := &session2{process: p, pending: make(chan struct{}, maxPending)}
	ended := make(chan struct{})
	defer q.waiting.Wait()
	defer close(ended)
	q.closed = either(p.closed, ended)
	for {
		c, err := readCommand(p.in)
		if err != nil {
			return err
		}
		if err := q.obey(c); err != nil {
			return err
		}
		if c.value("cmd") == "finalize" {
			return nil
		}
	}
}

// either is closed when one of two is; b always is in the end.
func either(a, b <-chan struct{}) <-chan struct{} {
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

// answer answers a command: by its name, and to the thread that has sent it.
func (q *session2) answer(c command, rc string, more ...Pair) error {
	out := command{{"cmd", c.value("cmd") + "-response"}}
	if thread := c.value("thrid"); thread != "" {
		out = append(out, Pair{"thrid", thread})
	}
	out = append(append(out, Pair{"rc", rc}), more...)
	q.writing.Lock()
	defer q.writing.Unlock()
	_, err := q.out.Write(out.encode())
	return err
}

// later answers a command when ready is closed. The process may say more meanwhile.
func (q *session2) later(c command, ready <-chan struct{}, rest func() (rc string, more []Pair)) error {
	select {
	case q.pending <- struct{}{}:
	default:
		return fmt.Errorf("more than %d of its commands wait", maxPending)
	}
	q.waiting.Go(func() {
		defer func() { <-q.pending }()
		select {
		case <-ready:
			rc, more := rest()
			q.answer(c, rc, more...) // that it is gone is seen by who reads
		case <-q.closed:
		}
	})
	return nil
}

// done is the rest of an answer that says no more than that.
func done() (rc string, more []Pair) { return "0", nil }

// found is the answer to a question for a value; nil is none.
func found(value *string) []Pair {
	if value == nil {
		return []Pair{{"found", "FALSE"}}
	}
	return []Pair{{"found", "TRUE"}, {"value", *value}}
}

// obey does what a command says.
func (q *session2) obey(c command) error {
	s := q.s
	key := c.value("key")
	value := c.value("value")
	switch name := c.value("cmd"); name {
	case "fullinit":
		return q.greet(c)
	case "finalize":
		return q.answer(c, "0")
	case "abort":
		if c.value("isworld") == "TRUE" {
			return fmt.Errorf("%w: %q", ErrAborted, c.value("msg"))
		}
		return nil // it ends itself
	case "job-getid":
		return q.answer(c, "0", Pair{"jobid", s.Name})
	case "kvs-put":
		if !q.keep(Pair{key, value}) {
			return q.answer(c, invalidPair, Pair{"errmsg", "the key or the value is too long, or this process or all of its node have put too much"})
		}
		return q.answer(c, "0")
	case "kvs-fence":
		return q.later(c, s.enter(), done)
	case "kvs-get":
		return q.answer(c, "0", found(s.get(key))...)
	case "info-getjobattr":
		return q.answer(c, "0", found(s.jobAttribute(key))...)
	case "info-putnodeattr":
		if len(key) > maxKey || len(value) > maxValue || !s.setAttribute(key, value) {
			return q.answer(c, invalidPair, Pair{"errmsg", "the key or the value is too long, or the node has too many attributes"})
		}
		return q.answer(c, "0")
	case "info-getnodeattr":
		return q.nodeAttribute(c, key)
	case "ring":
		return q.ring(c)
	case "spawn":
		s.refuse(errSpawn2)
		return q.answer(c, failed, Pair{"errmsg", errSpawn2})
	case "name-publish", "name-unpublish":
		ready, ok := q.publish(c.value("name"), c.value("port"))
		if !ok {
			return q.answer(c, invalidPair, Pair{"errmsg", "the name or the port is too long, or this process has put too much"})
		}
		return q.later(c, ready, done)
	case "name-lookup":
		return q.later(c, s.tell(), func() (string, []Pair) {
			if port := s.port(c.value("name")); port != "" {
				return "0", []Pair{{"value", port}}
			}
			return failed, []Pair{{"errmsg", "nobody has published this name"}}
		})
	case "job-connect", "job-disconnect":
		return q.answer(c, failed, Pair{"errmsg", name + " is not supported: a program is one step"})
	default:
		return fmt.Errorf("it says %.80q, which is not known", name)
	}
}

// jobAttribute is what the server itself knows of the program.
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

// greet answers the first command. A process may say who it is; that has to be true.
func (q *session2) greet(c command) error {
	rank := strconv.Itoa(q.rank)
	rc := "0"
	if said := c.value("pmirank"); said != "" && said != rank {
		rc = invalidInit
	}
	err := q.answer(c, rc, Pair{"pmi-version", "2"}, Pair{"pmi-subversion", "0"}, Pair{"rank", rank},
		Pair{"size", strconv.Itoa(q.s.Size)}, Pair{"appnum", strconv.Itoa(q.s.Component)}, Pair{"debugged", "FALSE"}, Pair{"pmiverbose", "FALSE"})
	if err == nil && rc != "0" {
		err = errors.New("it takes itself for another")
	}
	return err
}

// nodeAttribute answers with what a process of this node has put; with wait=TRUE, once
// one has.
func (q *session2) nodeAttribute(c command, key string) error {
	value, set := q.s.attribute(key, c.value("wait") == "TRUE")
	if set == nil {
		return q.answer(c, "0", found(value)...)
	}
	return q.later(c, set, func() (string, []Pair) {
		value, _ := q.s.attribute(key, false)
		return "0", found(value)
	})
}

// setAttribute sets an attribute of this node and wakes who waits for it.
func (s *Server) setAttribute(key, value string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.node == nil {
		s.node = map[string]string{}
	}
	if _, ok := s.node[key]; !ok && len(s.node) >= maxAttributes {
		return false
	}
	s.node[key] = value
	if set := s.awaited[key]; set != nil {
		close(set)
		delete(s.awaited, key)
	}
	return true
}

// attribute is an attribute of this node, nil if there is none; with wait, set is then
// closed once there is one.
func (s *Server) attribute(key string, wait bool) (value *string, set <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if v, ok := s.node[key]; ok {
		return &v, nil
	}
	if !wait {
		return nil, nil
	}
	if s.awaited == nil {
		s.awaited = map[string]chan struct{}{}
	}
	if s.awaited[key] == nil {
		s.awaited[key] = make(chan struct{})
	}
	return nil, s.awaited[key]
}

// ring tells each process what those before and after it have brought (PMIX_Ring of
// slurm/pmi2.h).
func (q *session2) ring(c command) error {
	left := c.value("ring-left")
	right := c.value("ring-right")
	if len(left) > maxValue || len(right) > maxValue {
		return q.answer(c, invalidPair, Pair{"errmsg", "the value is too long"})
	}
	// No key of a program's own begins so: it would be none for a program in C.
	key := func(side string, rank int) string { return "\x00" + side + strconv.Itoa((rank+q.s.Size)%q.s.Size) }
	here := q.s.enter(Pair{key("left", q.rank), left}, Pair{key("right", q.rank), right})
	return q.later(c, here, func() (string, []Pair) {
		out := []Pair{{"ring-count", strconv.Itoa(q.rank)}}
		if before := q.s.get(key("right", q.rank-1)); before != nil {
			out = append(out, Pair{"ring-left", *before})
		}
		if after := q.s.get(key("left", q.rank+1)); after != nil {
			out = append(out, Pair{"ring-right", *after})
		}
		return "0", out
	})
}
