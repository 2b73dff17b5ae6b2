package dispatch

import (
	"errors"
	"fmt"

	"muster/api/pb"
	"muster/ctld/nodeconn"
	"muster/gres"
	"muster/job"
	"muster/partition"
	"muster/state"
)

// Session is one node's connection to the leader, direct or through another
// controller. All its fields belong to the dispatcher's lock.
type Session struct {
	d      *Dispatcher
	name   string
	out    nodeconn.Outbox
	hello  *pb.Hello
	node   job.NodeID
	syncAt uint64 // the node may be told what to do from this index on
	synced bool   // it was told everything once

	told    map[job.ID]*told
	sent    sentBlobs
	pending *pb.Desired           // changes gathered while a root is gone through
	reports map[uint64]*pb.Report // not yet committed, by number
	failed  bool                  // some of them must be proposed again

	reconciled jobAt // the last changed record that had a share on the node
}

// jobAt names the record of a job in the root of an index.
type jobAt struct {
	job   job.ID
	index uint64
}

// told is what the node was last told about an attempt.
type told struct {
	attempt   uint32
	ending    bool
	grace     bool // with ending: the job still ran, so the node keeps its share until it is told again
	suspended bool
	ended     bool // the node itself said that the script has ended
	released  bool // the node itself said that nothing is left
	endMS     int64
	notice    uint32 // number of the last one
	staging   bool   // nodes of the job still copied its data
}

// errLater ends a stream that its node has left.
var errLater = errors.New("the node has a later stream, to another controller")

// follows tells whether a node has opened this session's stream after the one of a hello. After a
// cut of the network a controller does not know for a while that a stream is dead, and introduces the
// node to the next leader, perhaps after the controller that the node went to has done so.
func (s *Session) follows(h *pb.Hello) bool {
	return s != nil && s.hello.BootId == h.BootId && s.hello.StartedMs == h.StartedMs && s.hello.Stream > h.Stream
}

// Attach makes a session for a node that says hello. A session that the node
// had before is forgotten: the newest connection counts.
func (d *Dispatcher) Attach(hello *pb.Hello, out nodeconn.Outbox) *Session {
	s := &Session{d: d, name: hello.Name, out: out, hello: hello,
		told: map[job.ID]*told{}, reports: map[uint64]*pb.Report{}}
	d.mu.Lock()
	if d.sessions[hello.Name].follows(hello) {
		d.mu.Unlock()
		out.Close(errLater)
		return s
	}
	d.sessions[hello.Name] = s
	d.heard(hello.Name, nil)
	d.configs[hello.Name] = hello.Config
	known := s.registered(d.cfg.Core.Snapshot())
	if known {
		s.joinFrom(1)
	}
	d.mu.Unlock()
	if known {
		d.wake()
	} else {
		s.register()
	}
	return s
}

// registered tells whether the state already has what the node says: then its
// stream only took another way.
func (s *Session) registered(snap *state.Snapshot) bool {
	n := snap.NodeNamed(s.name)
	h := s.hello
	return n != nil && n.State == partition.NodeUp && n.BootID == h.BootId && n.Journal == h.JournalId &&
		int64(n.Started) == h.StartedMs && s.problem(snap) == "" &&
		n.Admin&(partition.NodeNotResponding|partition.NodeInvalidReg) == 0
}

// register proposes what the node found, and lets the loop go on from there.
func (s *Session) register() {
	d := s.d
	snap := d.cfg.Core.Snapshot()
	command := registration(s.hello, s.problem(snap))
	command.Address = withDeclared(snap.Cluster(), s.name, command.Address)
	command.Gres.Gres = command.Gres.Gres.As(declaredDevices(snap, s.name))
	err := d.cfg.Core.Submit(state.NewEnvelope(command, nodeActor(s.name), state.RequestID{}),
		func(r state.Result, index uint64, err error) {
			if err == nil && r.Code != state.OK {
				err = fmt.Errorf("node %s cannot register: %s", s.name, r.Text)
			}
			if err != nil {
				d.cfg.Log.Warn("node not registered", "node", s.name, "err", err)
				s.out.Close(err)
				return
			}
			d.mu.Lock()
			s.joinFrom(max(index, 1))
			d.mu.Unlock()
			d.wake()
		})
	if err != nil {
		s.out.Close(fmt.Errorf("node %s cannot register: %w", s.name, err))
	}
}

// joinFrom has the node told everything when the loop has come to an index.
func (s *Session) joinFrom(index uint64) {
	s.syncAt = index
	s.d.joining = append(s.d.joining, s)
}

// Close forgets the session, unless the node has a newer one.
func (s *Session) Close() {
	s.d.mu.Lock()
	defer s.d.mu.Unlock()
	if s.d.sessions[s.name] == s {
		delete(s.d.sessions, s.name)
	}
}

// Receive takes one message of the node, other than its first hello.
func (s *Session) Receive(m *pb.FromNode) {
	d := s.d
	if r := m.Report; r != nil {
		s.report(r)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.sessions[s.name] != s {
		return
	}
	d.heard(s.name, m.Heartbeat)
	if m.SignalDone != nil {
		d.signalDone(s.name, m.SignalDone)
	}
	if m.Answer != nil {
		d.answered(s.name, m.Answer)
	}
	if h := m.Heartbeat; h != nil {
		d.configs[s.name] = h.Config
		d.sample(s.name, h.Usage)
		if h.SentNs != 0 {
			d.beatFrom(s, h.SentNs)
		}
		if h.HasRunning && s.synced {
			s.strays(h.Running)
		}
	}
}

// heard notes a sign of life.
func (d *Dispatcher) heard(node string, h *pb.Heartbeat) {
	l := d.live[node]
	l.lastHeard = d.cfg.Clock.Now()
	if h != nil {
		l.live.Load = h.LoadHundredths
		l.live.FreeMemory = h.FreeMemoryMb
	}
	d.live[node] = l
}

// sample takes what a node measured of its own jobs.
func (d *Dispatcher) sample(node string, list []*pb.StepUsage) {
	snap := d.cfg.Core.Snapshot()
	n := snap.NodeNamed(node)
	for _, u := range list {
		if u.Attempt == nil || u.Usage == nil || n == nil {
			continue
		}
		j := snap.Job(job.ID(u.Attempt.Job))
		if j == nil || j.Attempt != u.Attempt.Attempt || !j.State.Active() || shareOn(j, n.ID) < 0 {
			continue
		}
		byNode := d.usage[j.ID]
		if byNode == nil {
			byNode = map[string]job.Usage{}
			d.usage[j.ID] = byNode
		}
		byNode[node] = usageOf(u.Usage)
	}
}

// sync tells the node everything.
func (s *Session) sync(snap *state.Snapshot) {
	n := snap.NodeNamed(s.name)
	if n == nil {
		s.out.Close(fmt.Errorf("node %s is not in the cluster file", s.name))
		return
	}
	s.node = n.ID
	s.synced = true
	clear(s.told)
	has := map[state.AttemptID]bool{}
	for _, a := range s.hello.Running {
		has[state.AttemptID{Job: job.ID(a.Job), Attempt: a.Attempt}] = true
	}
	full := &pb.Desired{Full: true, Reboot: s.reboot(snap, n)}
	for j := range snap.OnNode(n.ID) {
		i := shareOn(j, n.ID)
		if i < 0 || j.Alloc.Booting && wanted(j) {
			continue
		}
		key := state.AttemptID{Job: j.ID, Attempt: j.Attempt}
		t := &told{attempt: j.Attempt, suspended: j.State == job.Suspended, endMS: s.endMS(snap, j), notice: noticed(j), staging: j.Flags&job.Configuring != 0}
		s.told[j.ID] = t
		switch {
		case !wantedOn(j, i):
			t.ending = true
			t.grace = j.InGrace()
			full.Ending = append(full.Ending, ending(j))
		case has[key]:
			full.Keep = append(full.Keep, &pb.Attempt{Job: uint32(j.ID), Attempt: j.Attempt})
			full.Limits = append(full.Limits, &pb.Limit{Attempt: attemptOf(j), EndMs: t.endMS})
			if len(j.Request.Stage.In) > 0 && !t.staging {
				full.Begin = append(full.Begin, attemptOf(j))
			}
		default:
			full.Launch = append(full.Launch, s.launch(snap, n, j, i))
		}
		switch {
		case t.ending:
		case t.suspended:
			full.Suspend = append(full.Suspend, attemptOf(j))
		case j.Times.Suspend != 0: // the node may not have heard that it goes on
			full.Resume = append(full.Resume, attemptOf(j))
		}
	}
	m := s.d.message(snap)
	m.Welcome = s.welcome(snap)
	m.Desired = full
	nodeconn.SendDesired(s.out, m)
}

func (s *Session) welcome(snap *state.Snapshot) *pb.Welcome {
	c := snap.Cluster()
	if c == nil {
		return &pb.Welcome{}
	}
	w := &pb.Welcome{HeartbeatMs: c.Timers.Heartbeat, KillWaitS: c.Timers.KillWait, Cluster: c.Name,
		ControllerRoutes: s.d.cfg.Controllers, SamplingS: c.Timers.Sampling,
		OpenDevices: c.Policy.Devices.Open, NicVariables: c.Policy.Devices.NICVariables, Config: snap.Configuration().Serial}
	if n := snap.Node(s.node); n != nil {
		w.Scratch = n.Scratch
		w.TopologyAddress, w.TopologyPattern = c.Network().Address(n.Name)
		for _, d := range declaredDevices(snap, n.Name) {
			w.Devices = append(w.Devices, &pb.Device{Name: d.Name, Type: d.Type, Index: uint32(d.Index), File: d.File, Uuid: d.UUID, Visible: d.Visible})
		}
		for _, c := range n.Gres.Roles {
			w.NicRoles = append(w.NicRoles, &pb.NIC{Name: c.Name, Role: uint32(c.Role)})
		}
		for _, c := range n.Gres.Counts {
			if size, ok := gres.PageSize(c.Type); ok && c.Name == gres.HugePages {
				w.HugePageSizes = append(w.HugePageSizes, size)
			}
		}
	}
	return w
}

// strays ends attempts that the node runs and that should not be there.
func (s *Session) strays(running []*pb.Attempt) {
	for _, a := range running {
		id := job.ID(a.Job)
		if t := s.told[id]; t != nil && t.attempt == a.Attempt {
			continue
		}
		j := s.d.snap.Job(id)
		if j != nil && j.Attempt == a.Attempt && shareOn(j, s.node) >= 0 {
			continue // of a root that the loop has not come to
		}
		m := s.d.message(s.d.snap)
		m.Desired = &pb.Desired{Ending: []*pb.Ending{{Attempt: a, Now: true, AtMs: int64(s.d.cfg.Core.Now())}}}
		s.out.Send(m)
	}
}
