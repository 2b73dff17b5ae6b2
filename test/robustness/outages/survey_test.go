//go:build full

package outages

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"muster/test/framework/cluster"
)

// The times of a trial, from the start of its fault.
const (
	gateTime    = 12 * time.Second
	doctorTime  = 35 * time.Second
	faultLength = 75 * time.Second
	// recoveryTime is how long the workload continues after the fault.
	recoveryTime = 20 * time.Second
)

// scenario is a fault, and the harm that cannot be avoided.
type scenario struct {
	name      string
	freezable []string
	mtu       int
	// inject causes the fault. It returns the function that ends it, and the hosts that muster doctor must name.
	inject func(r *trial) (heal func(), faulty []string)

	losesPower      []string // these nodes lose their jobs
	expiresLeases   bool     // a node cannot reach a working quorum for longer than a lease
	stopsCommands   bool     // the login host cannot reach a working quorum
	stopsNodes      bool     // the jobs that commands wait for cannot be reached
	stopsService    bool
	rejectsLaunches bool // a node hands back the jobs that it cannot launch, which counts as a restart
	breaksCalls     bool // queries and requests may fail as the fault begins
}

var (
	allControllers = names("c", 3)
	allNodes       = names("n", 3)
)

func hosts(list ...string) []string { return list }

var scenarios = []scenario{
	{name: "no fault", inject: func(*trial) (func(), []string) { return func() {}, nil }},

	// The network.
	{name: "leader reachable only by controllers", inject: func(r *trial) (func(), []string) {
		r.sever(r.leader, append(slices.Clone(r.nodes), login)...)
		return r.mend, nil // the followers relay everything
	}},
	{name: "leader cut from one follower", inject: func(r *trial) (func(), []string) {
		r.sever(r.leader, r.follower)
		return r.mend, hosts(r.follower)
	}},
	{name: "leader cut from both followers", inject: func(r *trial) (func(), []string) {
		r.sever(r.leader, r.follower, r.bystander)
		return r.mend, hosts(r.leader)
	}},
	{name: "leader hears no follower", inject: func(r *trial) (func(), []string) {
		r.drop(r.follower, r.leader)
		r.drop(r.bystander, r.leader)
		return r.mend, hosts(r.leader)
	}},
	{name: "leader loses 20 percent", inject: lossAtLeader(20)},
	{name: "leader loses 40 percent", inject: lossAtLeader(40)},
	{name: "connections forgotten", breaksCalls: true, inject: func(r *trial) (func(), []string) {
		r.forgetConnections()
		return r.mend, nil
	}},
	{name: "leader loses large packets", mtu: 9000, inject: func(r *trial) (func(), []string) { return r.narrow(r.leader), hosts(r.leader) }},
	{name: "node loses large packets", mtu: 9000, expiresLeases: true, stopsNodes: true, breaksCalls: true,
		inject: func(r *trial) (func(), []string) { return r.narrow("n1"), hosts("n1") }},
	{name: "switch reboots", expiresLeases: true, stopsNodes: true, stopsService: true,
		inject: func(r *trial) (func(), []string) { return r.unplug(r.nodes...), r.nodes }},
	{name: "node cut off", expiresLeases: true, breaksCalls: true, inject: func(r *trial) (func(), []string) { return r.unplug("n2"), hosts("n2") }},
	{name: "login host cut off", stopsCommands: true, stopsService: true, inject: func(r *trial) (func(), []string) { return r.unplug(login), hosts(login) }},

	// Disks.
	{name: "disk of leader hangs", freezable: allControllers, inject: func(r *trial) (func(), []string) { return r.freeze(r.leader), hosts(r.leader) }},
	{name: "disk of follower hangs", freezable: allControllers, inject: func(r *trial) (func(), []string) { return r.freeze(r.follower), hosts(r.follower) }},
	{name: "disk of node hangs", freezable: hosts("n1"), stopsNodes: true, rejectsLaunches: true,
		inject: func(r *trial) (func(), []string) { return r.freeze("n1"), hosts("n1") }},
	{name: "disk of leader stalls for 3 s at a time", freezable: allControllers, inject: stallBriefly},
	{name: "leader killed on a hung disk", freezable: allControllers, inject: func(r *trial) (func(), []string) {
		thaw := r.freeze(r.leader)
		time.Sleep(5 * time.Second)
		r.signal(r.leader, "ctld", "KILL")
		return func() {
			thaw()
			r.awaitExit(r.leader, "ctld")
			r.startDaemon(r.leader, "ctld")
		}, hosts(r.leader)
	}},

	// Hosts and daemons.
	{name: "leader off", inject: func(r *trial) (func(), []string) {
		r.powerOff(r.leader)
		return func() { r.powerOn(r.leader) }, hosts(r.leader)
	}},
	{name: "no quorum", expiresLeases: true, stopsCommands: true, inject: func(r *trial) (func(), []string) {
		r.signal(r.leader, "ctld", "KILL")
		r.signal(r.follower, "ctld", "KILL")
		return func() {
			r.startDaemon(r.leader, "ctld")
			r.startDaemon(r.follower, "ctld")
		}, hosts(r.leader, r.follower)
	}},
	{name: "node off", losesPower: hosts("n1"), expiresLeases: true, breaksCalls: true, inject: powerNodeOff},
	{name: "power cut", losesPower: allNodes, expiresLeases: true, stopsCommands: true, stopsService: true, inject: func(r *trial) (func(), []string) {
		r.powerOff(slices.Concat(r.controllers, r.nodes)...)
		for _, host := range hosts("n1", r.bystander, "n2", r.follower) {
			time.Sleep(8 * time.Second)
			r.powerOn(host)
		}
		return func() { r.powerOn("n3", r.leader) }, hosts(r.leader, "n3")
	}},
	{name: "gateway killed", stopsService: true, inject: func(r *trial) (func(), []string) {
		r.signal(login, "gateway", "KILL")
		return func() { r.startDaemon(login, "gateway") }, hosts(login)
	}},
	{name: "node cloned", inject: func(r *trial) (func(), []string) { return r.clone("n2"), hosts("n2") }},
	{name: "follower rolled back", inject: func(r *trial) (func(), []string) {
		restore := r.saveDisk(r.follower)
		time.Sleep(15 * time.Second)
		r.powerOff(r.follower)
		restore()
		r.powerOn(r.follower)
		time.Sleep(12 * time.Second)
		r.powerOff(r.leader)
		return func() { r.powerOn(r.leader) }, hosts(r.leader)
	}},

	// Name servers.
	{name: "first name server down and leader restarted", inject: func(r *trial) (func(), []string) {
		r.nameServers[0].isDown.Store(true)
		time.Sleep(5 * time.Second)
		r.signal(r.leader, "ctld", "TERM")
		r.awaitExit(r.leader, "ctld")
		r.startDaemon(r.leader, "ctld")
		return func() { r.nameServers[0].isDown.Store(false) }, nil
	}},
	{name: "first name server down and leader off", inject: func(r *trial) (func(), []string) {
		r.nameServers[0].isDown.Store(true)
		r.powerOff(r.leader)
		return func() {
			r.nameServers[0].isDown.Store(false)
			r.powerOn(r.leader)
		}, hosts(r.leader)
	}},
	{name: "all name servers down", inject: func(r *trial) (func(), []string) {
		set := func(isDown bool) {
			r.nameServers[0].isDown.Store(isDown)
			r.nameServers[1].isDown.Store(isDown)
		}
		set(true)
		return func() { set(false) }, nil
	}},
}

func lossAtLeader(percent int) func(*trial) (func(), []string) {
	return func(r *trial) (func(), []string) {
		r.dropAt(r.leader, fmt.Sprint("numgen random mod 100 < ", percent))
		return r.mend, nil // at any moment, the leader may or may not work
	}
}

// stallBriefly lets the leader's disk write only every three seconds, which must cause no election.
func stallBriefly(r *trial) (func(), []string) {
	done := make(chan cluster.Output, 1)
	go func() {
		done <- r.run(hub, "root", fmt.Sprintf(`mountpoint -q %[1]s
until [ -e fast ]; do fsfreeze -f %[1]s; sleep 3; fsfreeze -u %[1]s; sleep 0.1; done`, r.path(r.leader, "disk")))
	}()
	return func() {
		r.write("fast", "")
		r.mustSucceed("stall the disk", <-done)
		if leader := r.findLeader(); leader != r.leader {
			r.t.Errorf("%s has replaced the leader %s", leader, r.leader)
		}
	}, nil
}

// powerNodeOff also checks that the service is whole again while the node is still off.
func powerNodeOff(r *trial) (func(), []string) {
	const list = "squeue -h -t R -o '%j %N' | grep '^web'"
	if replicas := r.mustUser(list); strings.Count(replicas, "n1") != 1 {
		r.t.Errorf("want one replica on n1, got:\n%s", replicas)
	}
	r.powerOff("n1")
	return func() {
		shown := r.mustUser("muster service show web")
		if elsewhere := r.mustUser(list + " | grep -vc n1"); elsewhere != "2" || !strings.Contains(shown, "2 of 2 ready") {
			r.t.Errorf("the service has %s replicas on the other nodes:\n%s", elsewhere, shown)
		}
		r.powerOn("n1")
	}, hosts("n1")
}

var primaryPattern = regexp.MustCompile(`\(primary\) at (\w+)`)

func (l *lab) findLeader() string {
	l.t.Helper()
	out := l.mustUser("scontrol ping")
	match := primaryPattern.FindStringSubmatch(out)
	if match == nil {
		l.t.Fatalf("scontrol ping names no leader:\n%s", out)
	}
	return match[1]
}

// TestSurvey runs a mixed workload through each fault, on three controllers and three nodes.
func TestSurvey(t *testing.T) {
	t.Parallel()
	for _, s := range scenarios {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			l := newLab(t, labOptions{controllers: 3, nodes: 3, freezable: s.freezable, mtu: s.mtu})
			r := &trial{workload: startWorkload(l), scenario: s, leader: l.findLeader()}
			others := slices.DeleteFunc(slices.Clone(l.controllers), func(c string) bool { return c == r.leader })
			r.follower = others[0]
			r.bystander = others[1]
			r.play()
			r.judge()
		})
	}
}

func (r *trial) play() {
	askDoctor := func() cluster.Output { return r.run(r.bystander, "root", "muster doctor --json") }
	before := askDoctor()
	r.began = time.Now()
	r.gateOpened = r.began.Add(gateTime)
	gate := time.AfterFunc(gateTime, func() { r.user(login, ": >gate") })
	defer gate.Stop()
	heal, faulty := r.inject(r)

	time.Sleep(time.Until(r.began.Add(doctorTime)))
	diagnosis := make(chan cluster.Output, 1)
	go func() { diagnosis <- askDoctor() }()
	time.Sleep(time.Until(r.began.Add(faultLength)))
	if len(diagnosis) == 0 && faulty != nil {
		r.t.Errorf("muster doctor has not answered in %v", faultLength-doctorTime)
	}
	heal()
	r.healed = time.Now()
	time.Sleep(recoveryTime)
	r.stopped = time.Now()
	r.finish()
	r.checkDoctor(before, <-diagnosis, faulty)
}
