package sched

import (
	"testing"

	"muster/gres"
	"muster/job"
	"muster/partition"
)

// setReservation replaces the advance reservations by one named "r" and returns it. An empty user
// leaves the list of users empty.
func (c *testCluster) setReservation(start, end job.Time, user string, nodes ...job.NodeID) *partition.Reservation {
	r := &partition.Reservation{Name: "r", Start: start, End: end, Nodes: nodes}
	if user != "" {
		r.Users = []string{user}
	}
	c.Reservations = []*partition.Reservation{r}
	return r
}

func TestReservation_AllocatesReservedNodes(t *testing.T) {
	c := newTestCluster(4, 8)
	r := c.setReservation(1, c.now+5*minute, "u1", 3)
	id := c.submit(withReservation("r"))

	plan := c.runCycle()
	wantStarts(t, plan, id)
	wantNodes(t, plan, id, "n3")
	if alloc := plan.Starts[0].Alloc; alloc.Reservation != "r" || alloc.ReservationEnd != r.End {
		t.Errorf("allocation = %+v, want reservation r until %d", alloc, r.End)
	}
}

func TestReservation_AllowedPartitions(t *testing.T) {
	for allowed, want := range map[string]int{"debug": 1, "-debug": 0} {
		c := newTestCluster(1, 4)
		c.setReservation(c.now, c.now+60*minute, "", 1).AllowedPartitions = []string{allowed}
		c.submit(withReservation("r"))
		if got := len(c.runCycle().Starts); got != want {
			t.Errorf("AllowedPartitions=%s: started %d jobs, want %d", allowed, got, want)
		}
	}
}

// The occurrences are 110 minutes apart, so a job of two hours can never run.
func TestReservation_Recurring(t *testing.T) {
	c := newTestCluster(1, 8)
	c.setReservation(c.now+60*minute, c.now+70*minute, "nobody", 1).Period = 120 * minute
	short := c.submit(withLimit(60))
	long := c.submit(withLimit(120))

	plan := c.runCycle()
	wantStarts(t, plan, short)
	wantReason(t, plan, long, job.ReasonReqNodeNotAvail)
	wantPlanned(t, plan, long, 0)
}

// A floating reservation stays ahead of the clock, and jobs that end before it may start.
func TestReservation_TimeFloat(t *testing.T) {
	c := newTestCluster(1, 8)
	c.setReservation(c.now, c.now+60*minute, "u2", 1).FloatOffset = 10 * minute
	c.now += 500 * minute
	c.submit(cpuJob(1, 20))
	short := c.submit(cpuJob(1, 9))
	wantStarts(t, c.runCycle(), short)
}

// A job of a FLEX reservation may run outside the reservation's time and nodes.
func TestReservation_Flex(t *testing.T) {
	c := newTestCluster(2, 8)
	c.setReservation(c.now+minute, c.now+2*minute, "u1", 1).Flags = []string{partition.FlagFlex}
	id := c.submit(withReservation("r"), withLimit(60), withSize(job.Size{MinNodes: 2, Tasks: 2, MinCPUs: 2}))

	plan := c.runCycle()
	wantStarts(t, plan, id)
	wantNodes(t, plan, id, "n1", "n2")
	if s := plan.Starts[0]; s.Alloc.Reservation != "r" || s.Limit != 60 {
		t.Errorf("start = %+v, want 60 minutes in reservation r", s)
	}
}

// Jobs with access try a magnetic reservation first, and then the other nodes.
func TestReservation_Magnetic(t *testing.T) {
	c := newTestCluster(2, 8)
	c.setReservation(1, c.now+60*minute, "u1", 2).Flags = []string{partition.FlagMagnetic}
	inside := c.submit(withCPUs(8), withLimit(10))
	outside := c.submit(withCPUs(8), withLimit(10))
	otherUser := c.submit(withCPUs(8), withLimit(10), withUser(7))

	plan := c.runCycle()
	wantStarts(t, plan, inside, outside)
	wantNodes(t, plan, inside, "n2")
	wantNodes(t, plan, outside, "n1")
	for i, want := range []string{"r", ""} {
		if s := plan.Starts[i]; s.Alloc.Reservation != want {
			t.Errorf("job %d started in reservation %q, want %q", s.Job, s.Alloc.Reservation, want)
		}
	}
	wantReason(t, plan, otherUser, job.ReasonResources)
}

// A reservation of cores divides a node between its own jobs and all others.
func TestReservation_Cores(t *testing.T) {
	c := newTestCluster(1, 8)
	r := c.setReservation(1, c.now+60*minute, "u1", 1)
	r.Cores = []uint32{3}
	r.CoreCount = 3
	reserved := withReservation("r")
	tooLargeOutside := c.submit(cpuJob(6, 10))
	outside := c.submit(cpuJob(5, 10))
	tooLargeInside := c.submit(cpuJob(4, 10), reserved)
	inside := c.submit(cpuJob(2, 20), reserved)

	plan := c.runCycle()
	wantStarts(t, plan, inside, outside)
	wantPlanned(t, plan, tooLargeOutside, r.End)
	wantPending(t, plan, tooLargeInside)
	c.apply(plan)

	lastCore := c.submit(cpuJob(1, 5), reserved)
	excess := c.submit(cpuJob(1, 5), reserved)
	plan = c.runCycle()
	wantStarts(t, plan, lastCore)
	wantPending(t, plan, excess)
	c.apply(plan)

	// Cores that the reservation's jobs release remain reserved.
	c.advance(15 * minute)
	late := c.submit(cpuJob(6, 10))
	wantPending(t, c.runCycle(), late)
}

func TestReservation_GPUs(t *testing.T) {
	c := newTestCluster(1, 8)
	r := c.setReservation(1, c.now+60*minute, "u1", 1)
	r.Cores = []uint32{4}
	r.CoreCount = 4
	r.GRES = []partition.ReservedGRES{{Node: 1, Item: gres.Item{Name: "gpu", Type: "a100", Count: 3}}}
	reserved := withReservation("r")
	tooLargeOutside := c.submit(cpuJob(1, 10), withGPUsPerNode(2))
	outside := c.submit(cpuJob(1, 10), withGPUsPerNode(1))
	tooLargeInside := c.submit(cpuJob(1, 10), withGPUsPerNode(4), reserved)
	inside := c.submit(cpuJob(1, 10), withGPUsPerNode(2), reserved)
	excess := c.submit(cpuJob(1, 10), withGPUsPerNode(2), reserved)

	plan := c.runCycle()
	wantStarts(t, plan, inside, outside)
	wantPending(t, plan, tooLargeOutside)
	wantPending(t, plan, tooLargeInside)
	wantPending(t, plan, excess)
	c.apply(plan)

	lastGPU := c.submit(cpuJob(1, 10), withGPUsPerNode(1), reserved)
	wantStarts(t, c.runCycle(), lastGPU)
}

func TestReservation_Licenses(t *testing.T) {
	c := newTestCluster(1, 8)
	r := c.setReservation(c.now+30*minute, c.now+60*minute, "u1")
	r.Licenses = []job.License{{Name: "foo", Count: 3}}
	r.Flags = []string{partition.FlagAnyNodes}

	// Before the reservation, only jobs that end in time may use its licenses.
	long := c.submit(cpuJob(1, 40), withLicenses("foo:2"))
	short := c.submit(cpuJob(1, 20), withLicenses("foo:4"))
	plan := c.runCycle()
	wantStarts(t, plan, short)
	wantReason(t, plan, long, job.ReasonLicenses)

	c.now += 31 * minute
	c.Pending = nil
	tooLargeOutside := c.submit(cpuJob(1, 10), withLicenses("foo:2"))
	inside := c.submit(cpuJob(1, 10), withLicenses("foo:3"), withReservation("r"))
	outside := c.submit(cpuJob(1, 10), withLicenses("foo"))
	plan = c.runCycle()
	wantStarts(t, plan, inside, outside)
	wantReason(t, plan, tooLargeOutside, job.ReasonLicenses)
	c.apply(plan)

	c.submit(cpuJob(1, 10), withLicenses("foo"), withReservation("r"))
	wantStarts(t, c.runCycle())
}
