package launcher

import (
	"context"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"muster/noded/shepherd"
)

// fileSize returns the size of a file, or 0 if it does not exist.
func fileSize(name string) int64 {
	info, err := os.Stat(name)
	if err != nil {
		return 0
	}
	return info.Size()
}

// eventually waits until cond returns true.
func eventually(t *testing.T, subject string, cond func() bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	for !cond() {
		select {
		case <-ctx.Done():
			t.Fatalf("timed out after 20s waiting until %s", subject)
		case <-time.After(5 * time.Millisecond):
		}
	}
}

// isStalled reports whether a file does not grow during a period in which a running writer would
// write many times.
func isStalled(name string) bool {
	before := fileSize(name)
	time.Sleep(200 * time.Millisecond) // there is no event for "nothing happened"
	return fileSize(name) == before
}

// writerSpec returns a job that writes forever from a child of its script, and the path of its
// output.
func writerSpec(dir string, id uint32, length time.Duration) (*shepherd.Spec, string) {
	s := newSpec(dir, id, `(while :; do echo x; sleep 0.01; done) & wait`)
	s.Stdout = filepath.Join(dir, "out"+strconv.Itoa(int(id)))
	s.Lease = shepherd.Lease{Duration: length}
	return s, s.Stdout
}

// A process with a lease does not start before the first renewal, stops when the lease expires
// without any message from noded, and continues on the next renewal.
func TestLease_FreezesOnExpiry(t *testing.T) {
	c, dir := serve(t)
	leased, out := writerSpec(dir, 1, 300*time.Millisecond)
	free, other := writerSpec(dir, 2, 0)
	t.Cleanup(func() {
		for _, id := range []uint32{1, 2} {
			c.Signal(&shepherd.Signal{Key: shepherd.Key{Job: id}, Number: 9, Group: true})
			waitExit(t, c, id)
		}
	})
	c.Launch(leased)
	c.Launch(free)
	eventually(t, "the job without a lease writes", func() bool { return fileSize(other) > 0 })
	if fileSize(out) != 0 {
		t.Error("a job ran before any renewal")
	}
	from := shepherd.SinceBoot()
	c.Renew(&shepherd.Renewal{From: from})
	eventually(t, "the job with a lease writes", func() bool { return fileSize(out) > 0 })
	eventually(t, "the lease has expired", func() bool { return shepherd.SinceBoot() > from+int64(500*time.Millisecond) })
	if !isStalled(out) {
		t.Error("job kept running after its lease expired")
	}
	if isStalled(other) {
		t.Error("the job without a lease was stopped, too")
	}
	c.Renew(&shepherd.Renewal{From: from}) // arrives late: the lease has already expired
	c.Renew(&shepherd.Renewal{From: from - 1})
	c.Renew(&shepherd.Renewal{From: shepherd.SinceBoot() + int64(time.Hour)})
	if !isStalled(out) {
		t.Error("job resumed after an expired or future renewal")
	}
	before := fileSize(out)
	c.Renew(&shepherd.Renewal{From: shepherd.SinceBoot()})
	eventually(t, "the job resumes", func() bool { return fileSize(out) > before })
}

// A job listed in Renewal.KeepFrozen stays frozen when its lease is renewed.
func TestLease_KeepFrozen(t *testing.T) {
	c, dir := serve(t)
	s, out := writerSpec(dir, 1, 200*time.Millisecond)
	c.Renew(&shepherd.Renewal{From: shepherd.SinceBoot()})
	c.Launch(s)
	eventually(t, "the job writes", func() bool { return fileSize(out) > 0 })
	eventually(t, "the job is frozen", func() bool { return isStalled(out) })
	c.Renew(&shepherd.Renewal{From: shepherd.SinceBoot(), KeepFrozen: []shepherd.Key{{Job: 1}}})
	if !isStalled(out) {
		t.Error("job resumed although it was to stay frozen")
	}
	c.Signal(&shepherd.Signal{Key: shepherd.Key{Job: 1}, Number: 9, Group: true})
	waitExit(t, c, 1)
}

// A launch that is waiting for its lease can be aborted.
func TestLease_AbortWhileWaiting(t *testing.T) {
	c, dir := serve(t)
	s, out := writerSpec(dir, 1, time.Minute)
	c.Launch(s)
	c.Signal(&shepherd.Signal{Key: shepherd.Key{Job: 1}, Number: 9})
	for {
		e, err := c.Next()
		if err != nil {
			t.Fatal(err)
		}
		if e.Failed != nil {
			if e.Failed.Fault != shepherd.FaultAborted {
				t.Errorf("got failure %+v, want FaultAborted", e.Failed)
			}
			break
		}
	}
	c.Renew(&shepherd.Renewal{From: shepherd.SinceBoot()})
	if !isStalled(out) || fileSize(out) != 0 {
		t.Error("aborted job ran")
	}
}

// The freezer file is written with the values of its cgroup version.
func TestFence_WritesFreezerFile(t *testing.T) {
	for file, want := range map[string][2]string{"cgroup.freeze": {"1", "0"}, "freezer.state": {"FROZEN", "THAWED"}} {
		name := filepath.Join(t.TempDir(), file)
		if err := os.WriteFile(name, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		f := &fence{lease: shepherd.Lease{Duration: time.Second, FreezerFile: name}}
		for i, do := range []func() error{f.freeze, f.thaw} {
			if err := do(); err != nil {
				t.Fatal(err)
			}
			if b, err := os.ReadFile(name); err != nil || string(b[:len(want[i])]) != want[i] {
				t.Errorf("%s holds %q (%v), want %q", file, b, err, want[i])
			}
		}
	}
	gone := &fence{lease: shepherd.Lease{Duration: time.Second, FreezerFile: filepath.Join(t.TempDir(), "none", "cgroup.freeze")}}
	if err := gone.freeze(); err != nil {
		t.Errorf("freeze of a missing cgroup: %v", err)
	}
}

// A lease that is added to a running attempt freezes a process that was launched without a lease.
func TestLease_AddedToRunningAttempt(t *testing.T) {
	c, dir := serve(t)
	s, out := writerSpec(dir, 1, 0)
	c.Launch(s)
	eventually(t, "the job writes", func() bool { return fileSize(out) > 0 })
	c.Renew(&shepherd.Renewal{From: shepherd.SinceBoot()})
	c.AddLease(&shepherd.AttemptLease{Key: s.Key, Lease: shepherd.Lease{Duration: 100 * time.Millisecond}})
	eventually(t, "the job is frozen", func() bool { return isStalled(out) })
	c.Signal(&shepherd.Signal{Key: s.Key, Number: 9, Group: true})
	waitExit(t, c, 1)
}
