package store

import (
	"testing"
	"time"

	"pgregory.net/rapid"

	"muster/internal/clock"
	"muster/job"
	"muster/state"
)

// testClocks is the state time of controller c1, with wall clocks that can be set independently of
// the monotonic clock.
type testClocks struct {
	*stateTime
	truth  *clock.Fake
	voters []string
	errors map[string]time.Duration // error of each responding controller's wall clock
}

func newTestClocks(voters ...string) *testClocks {
	c := &testClocks{truth: clock.NewFake(time.UnixMilli(1_800_000_000_000)), voters: voters, errors: map[string]time.Duration{}}
	c.stateTime = newStateTime("c1", c.truth)
	c.wall = func() time.Time { return c.truth.Now().Add(c.errors["c1"]) }
	return c
}

func (c *testClocks) sample() {
	for name, e := range c.errors {
		c.observePeerClock(name, c.truth.Now().Add(e), c.truth.Now())
	}
}

// elect makes c1 the leader of a log whose last entry is the given time old.
func (c *testClocks) elect(age time.Duration) {
	c.sample()
	c.advanceTo(job.NewTime(c.truth.Now().Add(-age)))
	c.adjust(c.voters, true)
}

// lead lets the given time pass, with the adjustments that a leader makes.
func (c *testClocks) lead(d time.Duration) {
	for ; d > 0; d -= clockCheckInterval {
		c.truth.Advance(clockCheckInterval)
		c.sample()
		c.adjust(c.voters, false)
	}
}

// error returns how far state time is ahead of the true time.
func (c *testClocks) error() time.Duration { return c.now().Sub(job.NewTime(c.truth.Now())) }

type clockErrors = map[string]time.Duration

func TestStateTime_AfterOutage(t *testing.T) {
	const outage, day = 8 * time.Hour, 24 * time.Hour
	for _, tt := range []struct {
		name   string
		errors clockErrors
		want   time.Duration
	}{
		{"all right", clockErrors{"c1": 0, "c2": 0, "c3": 0}, 0},
		{"leader ahead", clockErrors{"c1": day, "c2": 0, "c3": 0}, 0},
		{"leader behind", clockErrors{"c1": -day, "c2": 0, "c3": 0}, 0},
		{"follower ahead", clockErrors{"c1": 0, "c2": day, "c3": 0}, 0},
		{"two up", clockErrors{"c1": 0, "c2": 0}, 0},
		{"two up, leader ahead", clockErrors{"c1": day, "c2": 0}, 0},
		{"two up, follower ahead", clockErrors{"c1": 0, "c2": day}, 0},
		{"two up, leader behind", clockErrors{"c1": -day, "c2": 0}, -outage},
		{"two up, follower behind", clockErrors{"c1": 0, "c2": -day}, -outage},
		{"no other clock known", clockErrors{"c1": day}, -outage},
		{"a non-voter does not count", clockErrors{"c1": day, "c2": 0, "c4": day}, 0},
	} {
		t.Run(tt.name, func(t *testing.T) {
			c := newTestClocks("c1", "c2", "c3")
			c.errors = tt.errors
			c.elect(outage)
			c.lead(time.Minute)
			if got := c.error(); got != tt.want {
				t.Errorf("state time is off by %s, want %s", got, tt.want)
			}
			c.errors["c3"] = 0
			c.errors["c2"] = 0
			c.lead(time.Second)
			if got := c.error(); got != 0 {
				t.Errorf("with a quorum of right clocks, state time is off by %s", got)
			}
		})
	}
}

func TestStateTime_NewClusterIgnoresWrongLeader(t *testing.T) {
	c := newTestClocks("c1", "c2", "c3")
	c.errors = clockErrors{"c1": time.Hour, "c2": 0}
	c.sample()
	c.adjust(c.voters, true)
	if got := c.error(); got != 0 {
		t.Errorf("state time is off by %s", got)
	}
}

func TestStateTime_SoleVoter(t *testing.T) {
	c := newTestClocks("c1")
	c.elect(time.Hour)
	for range 3 {
		c.errors["c1"] = time.Hour
		c.lead(soleVoterStepDelay / 2)
		c.errors["c1"] = 0
		c.lead(time.Second)
	}
	if got := c.error(); got != 0 {
		t.Errorf("after an outage and a briefly wrong clock, state time is off by %s", got)
	}
	c.errors["c1"] = time.Hour
	c.lead(soleVoterStepDelay + time.Second)
	if got := c.error(); got != time.Hour {
		t.Errorf("state time followed a lasting step by %s, want an hour", got)
	}
}

func TestStateTime_OnlySoleVoterNeedsConfirmation(t *testing.T) {
	const month = 30 * 24 * time.Hour
	c := newTestClocks("c1")
	check := func(when string, wantError, wantJump time.Duration) {
		t.Helper()
		c.lead(2 * soleVoterStepDelay)
		if got, jump := c.error(), c.jump(c.voters); got != wantError || jump != wantJump {
			t.Errorf("%s: off by %s with a jump of %s, want %s and %s", when, got, jump, wantError, wantJump)
		}
	}
	c.elect(month)
	check("after a long shutdown", -month, month)
	c.confirm(c.voters)
	check("after the confirmation", 0, 0)
	c.errors["c1"] = month
	check("with a wrong clock", 0, month)
	c.errors["c1"] = 0
	check("with the clock corrected", 0, 0)

	c = newTestClocks("c1", "c2", "c3")
	c.errors = clockErrors{"c1": 0, "c2": 0}
	c.elect(month)
	check("with a second clock", 0, 0)
}

func TestStateTime_OldSamplesFormNoQuorum(t *testing.T) {
	c := newTestClocks("c1", "c2", "c3")
	c.errors = clockErrors{"c1": 0, "c2": time.Hour, "c3": 0}
	c.elect(0)
	delete(c.errors, "c2")
	c.lead(maxSampleAge)
	c.errors["c3"] = time.Hour
	c.lead(time.Second)
	if got := c.error(); got != 0 {
		t.Errorf("state time is off by %s", got)
	}
}

func TestStateTime_SlowsDownWhenAhead(t *testing.T) {
	c := newTestClocks("c1")
	c.elect(-5 * time.Second)
	for _, want := range []time.Duration{2 * time.Second, 0, 0} {
		c.lead(30 * time.Second)
		if got := c.error(); got != want {
			t.Fatalf("state time is ahead by %s, want %s", got, want)
		}
	}
}

func TestStateTime_FlagsOutages(t *testing.T) {
	c := newTestClocks("c1", "c2", "c3")
	c.errors = clockErrors{"c1": 0, "c2": 0, "c3": 0}
	applied := job.NewTime(c.truth.Now())
	c.elect(0)
	check := func(when string, want bool) {
		t.Helper()
		if _, got := c.stamp(applied); got != want {
			t.Errorf("%s: afterOutage = %v, want %v", when, got, want)
		}
	}
	c.lead(state.TickInterval + time.Second)
	check("after an idle period", false)
	c.errors = clockErrors{"c1": 5 * time.Second, "c2": 5 * time.Second, "c3": 5 * time.Second}
	c.lead(time.Second)
	check("after all clocks stepped", true)
	check("in the entry after that", false)
	c.lead(state.MaxEntryGap + time.Second)
	check("after a long time without a quorum", true)
}

// Whatever the wall clocks say, state time advances by at least 90% of the elapsed time. With one
// wrong clock it stays exact.
func TestStateTime_NeverRunsBackwards(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := newTestClocks("c1", "c2", "c3")
		c.errors = clockErrors{"c1": 0, "c2": 0, "c3": 0}
		c.elect(0)
		wrong := rapid.SliceOfNDistinct(rapid.SampledFrom(c.voters), 1, 3, rapid.ID).Draw(t, "wrong")
		for range 10 {
			for _, name := range wrong {
				c.errors[name] = time.Duration(rapid.Int64Range(-1e15, 1e15).Draw(t, "error"))
			}
			before := c.now()
			c.lead(time.Second)
			if moved := c.now().Sub(before); moved < 899*time.Millisecond || len(wrong) == 1 && moved != time.Second {
				t.Fatalf("a second moved state time by %s", moved)
			}
		}
	})
}
