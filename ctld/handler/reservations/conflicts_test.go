package reservations

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"muster/api"
	"muster/ctld/leader/reservation"
	"muster/state"
	"muster/test/framework/handlertest"
)

// mustReserve is handlertest.Core.Reserve for a request that must succeed.
func mustReserve(t *testing.T, c *handlertest.Core, action, name string, fields ...string) {
	t.Helper()
	if _, err := c.Reserve(t, action, name, fields...); err != nil {
		t.Fatalf("%s %s %v: %v", action, name, fields, err)
	}
}

func TestReservation_AvoidsMaintenance(t *testing.T) {
	for _, demand := range []string{"NodeCnt=1", "CoreCnt=2", "TRES=gres/gpu=1"} {
		t.Run(demand, func(t *testing.T) {
			c := newCore(t)
			mustReserve(t, c, "create", "m", "Users=root", "Nodes=ALL", "Flags=MAINT", handlertest.Tomorrow, "Duration=60")
			fields := []string{"Users=alice", demand, handlertest.Tomorrow, "Duration=15"}
			if _, err := c.Reserve(t, "create", "r", fields...); err == nil {
				t.Fatal("selected a node under maintenance")
			}
			mustReserve(t, c, "create", "named", "Users=alice", "Nodes=n1", handlertest.Tomorrow, "Duration=15")
			mustReserve(t, c, "delete", "named")
			mustReserve(t, c, "update", "m", "Nodes=n1")
			mustReserve(t, c, "create", "r", fields...)
			if _, err := c.Reserve(t, "update", "r", "NodeCnt=2"); err == nil {
				t.Error("grew onto a node under maintenance")
			}
			reason := "broken"
			c.MustApply(t, &state.UpdateNodes{Names: []string{"n2"}, State: "DOWN", Reason: &reason})
			if next, ok := reservation.ReplaceNodes(c.Snapshot(), c.Now(), c.Snapshot().Reservation("r")); ok {
				t.Errorf("replaced the down node with %s", next.NodeList)
			}
		})
	}
}

// Every pair of recurrences is compared with a day-by-day enumeration, at creation and in an update.
func TestReservation_LaterOccurrences(t *testing.T) {
	saturday := time.Date(2026, 12, 5, 9, 0, 0, 0, time.UTC)
	occurs := func(flag string, first, day int) bool {
		weekend := day%7 < 2
		later := flag == "HOURLY" || flag == "DAILY" || flag == "WEEKLY" && (day-first)%7 == 0 ||
			flag == "WEEKDAY" && !weekend || flag == "WEEKEND" && weekend
		return day == first || day > first && later
	}
	fields := func(flag string, day int, node string) []string {
		start := fmt.Sprint("StartTime=", saturday.AddDate(0, 0, day).Unix())
		return []string{"Users=alice", "Nodes=" + node, start, "Duration=15", "Flags=" + flag}
	}
	flags := []string{"", "HOURLY", "DAILY", "WEEKDAY", "WEEKEND", "WEEKLY"}
	for _, a := range flags {
		for _, b := range flags {
			for _, days := range [][2]int{{0, 23}, {2, 21}, {23, 2}, {21, 0}, {3, 7003}} {
				want := false
				for day := max(days[0], days[1]); day < max(days[0], days[1])+30; day++ {
					want = want || occurs(a, days[0], day) && occurs(b, days[1], day)
				}
				c := newCore(t)
				mustReserve(t, c, "create", "a", fields(a, days[0], "n1")...)
				mustReserve(t, c, "create", "b", fields(b, days[1], "n2")...)
				_, updateErr := c.Reserve(t, "update", "b", "Nodes=n1")
				mustReserve(t, c, "delete", "b")
				_, createErr := c.Reserve(t, "create", "b", fields(b, days[1], "n1")...)
				if (createErr != nil) != want || (updateErr != nil) != want {
					t.Errorf("%q and %q from days %v: create: %v, update: %v; want overlap %v", a, b, days, createErr, updateErr, want)
				}
			}
		}
	}
}

func TestReservation_ExclusiveFlags(t *testing.T) {
	for _, replace := range []string{"REPLACE", "REPLACE_DOWN"} {
		for _, static := range []string{"MAINT", "STATIC_ALLOC"} {
			for _, order := range [][2]string{{replace, static}, {static, replace}} {
				c := newCore(t)
				fields := []string{"Users=alice", "NodeCnt=1", handlertest.Tomorrow, "Duration=5", "Flags=" + order[0]}
				_, createErr := c.Reserve(t, "create", "r", append(fields, "Flags="+order[1])...)
				mustReserve(t, c, "create", "r", fields...)
				_, updateErr := c.Reserve(t, "update", "r", "Flags="+order[1])
				if strings.Count(fmt.Sprint(createErr, updateErr), "cannot be used with STATIC_ALLOC or MAINT") != 2 {
					t.Errorf("%v: create: %v, update: %v", order, createErr, updateErr)
				}
			}
		}
	}
}

func TestAmendAccessList(t *testing.T) {
	for _, tt := range []struct{ list, changes, want string }{
		{"a", "+b", "a b"}, {"a b", "-a", "b"}, {"a", "-b", "a"}, {"", "+a", "a"},
		{"", "-a", "-a"}, {"-a", "-b", "-a -b"}, {"-a -b", "+a", "-b"}, {"-a", "+b", "-a"},
	} {
		if got := amendAccessList(strings.Fields(tt.list), strings.Fields(tt.changes)); !slices.Equal(got, strings.Fields(tt.want)) {
			t.Errorf("%q amended by %q = %q, want %q", tt.list, tt.changes, got, tt.want)
		}
	}
}

// Verifies: scontrol reservationfield AllowedPartitions QOS
func TestReservation_AccessByPartitionAndQOS(t *testing.T) {
	for _, tt := range []struct {
		access, partition string
		admitted          bool
	}{
		{"AllowedPartitions=one", "one", true}, {"AllowedPartitions=one", "debug", false},
		{"AllowedPartitions=-one", "one", false}, {"AllowedPartitions=-one", "debug", true},
		{"QOS=normal", "debug", true}, {"QOS=-normal", "debug", false},
	} {
		c := newCore(t)
		mustReserve(t, c, "create", "r", tt.access, "NodeCnt=1", handlertest.Tomorrow, "Duration=5")
		_, err := c.Submit(t, 1000, func(j *api.SubmitJob) {
			j.Request.Reservation = "r"
			j.Request.Partitions = []string{tt.partition}
			j.Request.QOS = "normal"
		})
		if tt.admitted != (err == nil) || err != nil && !strings.Contains(err.Error(), "Problem using reservation") {
			t.Errorf("%s, job in %s: %v, want admitted %v", tt.access, tt.partition, err, tt.admitted)
		}
	}
}
