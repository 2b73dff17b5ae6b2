package schedules

import (
	"slices"
	"sync"
	"testing"
	"time"

	"muster/test/framework/simnet"
)

// period is a time in which no fault begins or ends.
type period struct {
	*world
	from, to time.Time
}

// timeline is the history of a schedule's faults, without gaps.
type timeline []period

// overlap returns how much of the period lies between two times.
func (p period) overlap(from, to time.Time) time.Duration {
	return max(min(p.to.Sub(p.from), p.to.Sub(from), to.Sub(p.from), to.Sub(from)), 0)
}

// connects reports whether two running hosts can exchange packets of any size.
func (w *world) connects(a, b string) bool {
	const large = simnet.MTU + 1
	isUp := func(host string) bool { return w.stopped[host] == 0 && !w.blind[host] }
	return isUp(a) && isUp(b) && w.network.Passes(a, b, large) && w.network.Passes(b, a, large)
}

// serves reports whether a quorum of the controllers works, and each of the hosts can reach all its members.
func (w *world) serves(hosts ...string) bool {
	for i, a := range controllers {
		for _, b := range controllers[:i] {
			misses := func(host string) bool { return !w.connects(host, a) || !w.connects(host, b) }
			if w.connects(a, b) && !w.hungDisks[a] && !w.hungDisks[b] && !slices.ContainsFunc(hosts, misses) {
				return true
			}
		}
	}
	return false
}

// longestServed returns the longest time between from and to in which the hosts were served, and no fault began or ended.
func (l timeline) longestServed(from, to time.Time, hosts ...string) (longest time.Duration) {
	for _, p := range l {
		if p.serves(hosts...) {
			longest = max(longest, p.overlap(from, to))
		}
	}
	return longest
}

// hears reports whether a controller can get a node's heartbeats.
func (w *world) hears(node string) bool {
	return w.stopped[node] == 0 && slices.ContainsFunc(controllers, func(c string) bool { return w.stopped[c] == 0 && w.network.Passes(node, c, 0) })
}

// loss is a time in which the controllers may give up a node's jobs.
type loss struct {
	began, to time.Time
	heard     time.Time // when they can last have heard the node
}

// losses returns when a node was off, and when it was out of the reach of a working quorum for nearly node_timeout.
// An outage of the controllers themselves is no loss, however long it lasts.
func (l timeline) losses(node string) (losses []loss) {
	var heard time.Time
	var silence time.Duration // since the node last was served for long enough to reconnect
	for _, p := range l {
		if p.hears(node) {
			heard = p.to
		}
		if p.serves(node) && p.to.Sub(p.from) >= bound {
			silence = 0
		} else if p.serves() {
			silence += p.to.Sub(p.from)
		}
		if p.stopped[node] != 0 || silence > nodeTimeout-bound {
			losses = append(losses, loss{p.from, p.to, heard})
		}
	}
	return losses
}

// director applies the faults of a schedule to a cluster, and records the timeline.
type director struct {
	cluster *cluster
	changes chan func()
	active  map[*fault]func(*world)
	history timeline
}

// direct runs the faults, and returns once the last has ended and all hosts run again. The last period has no end yet.
func direct(c *cluster, faults []*fault) timeline {
	d := &director{cluster: c, changes: make(chan func()), active: map[*fault]func(*world){}, history: timeline{{world: newWorld(), from: time.Now()}}}
	var running sync.WaitGroup
	for _, f := range faults {
		running.Go(func() { d.follow(f) })
	}
	go func() {
		running.Wait()
		close(d.changes)
	}()
	for change := range d.changes {
		change()
		d.apply()
	}
	return d.history
}

// follow sends the changes that a fault makes, each at its time.
func (d *director) follow(f *fault) {
	time.Sleep(f.start)
	at := f.aim(d.cluster.leader())
	set := func(event string, apply func(*world, target)) {
		d.changes <- func() {
			d.cluster.log.Info("FAULT "+event, "fault", f.kind.name, "target", at)
			d.active[f] = func(w *world) { apply(w, at) }
		}
	}
	set("begins", f.kind.apply)
	if f.kind.begin != nil {
		f.kind.begin(d.cluster.network)
	}
	time.Sleep(f.length)
	if f.kind.linger != nil {
		set("lingers", f.kind.linger)
		time.Sleep(lingerTime)
	}
	set("ends", func(*world, target) {})
}

// apply brings the cluster into the state that the active faults call for.
func (d *director) apply() {
	c, previous, next := d.cluster, d.history[len(d.history)-1].world, newWorld()
	for _, add := range d.active {
		add(next)
	}
	var starting []string
	for _, host := range allHosts {
		if previous.stopped[host] != 0 && next.stopped[host] == 0 {
			<-c.daemon(host).done
			starting = append(starting, host)
		}
		next.blind[host] = next.network.LookupFails && (previous.blind[host] || previous.stopped[host] != 0 || d.hasJustStarted(host))
	}
	d.history[len(d.history)-1].to = time.Now()
	d.history = append(d.history, period{world: next, from: time.Now()})
	c.network.Set(next.network)
	for name, disk := range c.disks {
		disk.set(next.hungDisks[name], next.diskLatency)
	}
	for host, how := range next.stopped {
		if previous.stopped[host] == 0 {
			c.stop(host, how)
		}
	}
	for _, host := range starting {
		c.start(host)
	}
}

// hasJustStarted reports whether a host's daemon may not have resolved the controllers' names yet.
func (d *director) hasJustStarted(host string) bool {
	return slices.ContainsFunc(d.history, func(p period) bool { return p.stopped[host] != 0 && time.Since(p.to) < time.Second })
}

func TestTimeline_TellsOutagesOfNodesFromThoseOfControllers(t *testing.T) {
	start := time.Now()
	for _, c := range []struct {
		kind           string
		length         time.Duration
		isServed, lost bool
	}{
		{"disk hangs", time.Hour, true, false},
		{"controller cut from hosts", time.Hour, true, false},
		{"all controllers off", time.Hour, false, false},
		{"node isolated", 4 * time.Minute, false, false},
		{"node isolated", 5 * time.Minute, false, true},
		{"node off", time.Second, false, true},
	} {
		w := newWorld()
		kindNamed(c.kind).apply(w, target{controller: "c1", node: "n1"})
		l := timeline{{w, start, start.Add(c.length)}}
		isServed, lost := l.longestServed(start, start.Add(time.Minute), "n1") == time.Minute, len(l.losses("n1")) > 0
		if isServed != c.isServed || lost != c.lost {
			t.Errorf("%s for %v: served %v and lost %v, want %v and %v", c.kind, c.length, isServed, lost, c.isServed, c.lost)
		}
	}
}
