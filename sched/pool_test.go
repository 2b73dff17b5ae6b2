package sched

import (
	"testing"

	"muster/gres"
	"muster/job"
	"muster/partition"
	"muster/sched/view"
)

// in puts a job into the reservation "r".
func in(f func(*job.Job)) func(*job.Job) {
	return func(j *job.Job) {
		f(j)
		j.Request.Reservation = "r"
	}
}

// A reservation of cores leaves the others of its node to everybody, and its own to its jobs.
func TestReservationOfCores(t *testing.T) {
	w := newWorld(1, 8)
	w.Reservations = []*partition.Reservation{{Name: "r", Start: 1, End: w.now + 60*minute, Nodes: []job.NodeID{1}, Cores: []uint32{3}, CoreCount: 3, Users: []string{"u1"}}}
	many, rest := w.submit(ask(6, 10)), w.submit(ask(5, 10))
	wide, own := w.submit(in(ask(4, 10))), w.submit(in(ask(2, 20)))
	p := w.plan()
	wantStarts(t, p, own, rest)
	if v := p.verdict(many); v.Planned != view.CeilSecond(w.now+60*minute) {
		t.Errorf("job %d is planned for %d, want the end of the reservation: %+v", many, v.Planned, v)
	}
	if p.verdict(wide) == nil {
		t.Errorf("job %d has more cores than its reservation", wide)
	}
	w.apply(p)
	one, two := w.submit(in(ask(1, 5))), w.submit(in(ask(1, 5)))
	p = w.plan()
	wantStarts(t, p, one)
	if p.verdict(two) == nil {
		t.Errorf("job %d has a core that its reservation does not have", two)
	}
	w.apply(p)
	w.now += 15 * minute // what its jobs have given back is not for others
	w.expire()
	other := w.submit(ask(6, 10))
	if p = w.plan(); p.verdict(other) == nil {
		t.Errorf("job %d has cores of the reservation: %+v", other, p.Starts)
	}
}

// A reservation of GPUs gives its jobs these and no others, and others none of them.
func TestReservationOfGPUs(t *testing.T) {
	gpus := func(n uint64) func(*job.Job) {
		return func(j *job.Job) {
			ask(1, 10)(j)
			j.Request.GRES.PerNode = gres.Spec{{Name: "gpu", Count: n}}
		}
	}
	w := newWorld(1, 8)
	w.Reservations = []*partition.Reservation{{Name: "r", Start: 1, End: w.now + 60*minute, Nodes: []job.NodeID{1}, Cores: []uint32{4}, CoreCount: 4,
		GRES: []partition.ReservedGRES{{Node: 1, Item: gres.Item{Name: "gpu", Type: "a100", Count: 3}}}, Users: []string{"u1"}}}
	out2, out1 := w.submit(gpus(2)), w.submit(gpus(1))
	in4, in2, more := w.submit(in(gpus(4))), w.submit(in(gpus(2))), w.submit(in(gpus(2)))
	p := w.plan()
	wantStarts(t, p, in2, out1)
	for _, id := range []job.ID{out2, in4, more} {
		if p.verdict(id) == nil {
			t.Errorf("job %d has no verdict", id)
		}
	}
	w.apply(p)
	one := w.submit(in(gpus(1)))
	wantStarts(t, w.plan(), one)
}

// Licences of a reservation are kept from others while it lasts.
func TestReservationOfLicences(t *testing.T) {
	licensed := func(list string, limit job.Minutes) func(*job.Job) {
		return func(j *job.Job) {
			ask(1, limit)(j)
			j.Request.Licenses = list
		}
	}
	w := newWorld(1, 8)
	w.Reservations = []*partition.Reservation{{Name: "r", Start: w.now + 30*minute, End: w.now + 60*minute, Licenses: []job.License{{Name: "foo", Count: 3}},
		Users: []string{"u1"}, Flags: []string{partition.FlagAnyNodes}}}
	long, short := w.submit(licensed("foo:2", 40)), w.submit(licensed("foo:4", 20))
	p := w.plan()
	wantStarts(t, p, short)
	wantReason(t, p, long, job.ReasonLicenses)
	w.now += 31 * minute
	w.Pending = nil
	others, own := w.submit(licensed("foo:2", 10)), w.submit(in(licensed("foo:3", 10)))
	one := w.submit(licensed("foo", 10))
	p = w.plan()
	wantStarts(t, p, own, one)
	wantReason(t, p, others, job.ReasonLicenses)
	w.apply(p)
	w.submit(in(licensed("foo", 10)))
	wantStarts(t, w.plan())
}

// The start of a reservation that floats stays ahead: what ends before it may run.
func TestReservationThatFloats(t *testing.T) {
	w := newWorld(1, 8)
	w.Reservations = []*partition.Reservation{{Name: "r", Start: w.now, End: w.now + 60*minute, FloatOffset: 10 * minute, Nodes: []job.NodeID{1}, Users: []string{"u2"}}}
	w.now += 500 * minute
	w.submit(ask(1, 20))
	short := w.submit(ask(1, 9))
	wantStarts(t, w.plan(), short)
}
