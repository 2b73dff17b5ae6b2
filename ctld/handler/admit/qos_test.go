package admit

import (
	"fmt"
	"strings"
	"testing"

	"muster/api"
	"muster/job"
	"muster/test/framework/handlertest"
)

// A QOS with RequiresReservation rejects jobs without a reservation: at submit, when a job moves
// to the QOS, and when a job leaves its reservation.
func TestRequiresReservation(t *testing.T) {
	c := newAccountingCore(t)
	for _, line := range []string{"add qos rr flags=requiresreservation", "modify user alice set qos+=rr"} {
		if _, err := c.Sacctmgr(t, 0, line); err != nil {
			t.Fatalf("%s: %v", line, err)
		}
	}
	if _, err := c.Reserve(t, "create", "r1", "Users=alice", "Nodes=n1", handlertest.Tomorrow, "Duration=60"); err != nil {
		t.Fatal(err)
	}
	submit := func(qos, reservation string) (job.ID, error) {
		return c.Submit(t, 1000, func(j *api.SubmitJob) {
			j.Request.QOS = qos
			j.Request.Reservation = reservation
		})
	}
	wantRejected := func(what, text string) {
		t.Helper()
		if !strings.Contains(text, api.CodeQOS.Text()) {
			t.Errorf("%s: got %q, want %q", what, text, api.CodeQOS.Text())
		}
	}
	_, err := submit("rr", "")
	wantRejected("without a reservation", fmt.Sprint(err))
	in, err := submit("rr", "r1")
	if err != nil {
		t.Fatalf("with a reservation: %v", err)
	}
	other, err := submit("normal", "")
	if err != nil {
		t.Fatal(err)
	}
	wantRejected("leaving the reservation", updateField(t, c, 1000, in, "ReservationName", ""))
	wantRejected("moving to the QOS", updateField(t, c, 1000, other, "QOS", "rr"))
	if r := c.Snapshot().Job(in).Request.Reservation; r != "r1" {
		t.Errorf("a rejected update moved the job to reservation %q", r)
	}
}

// Account and QOS names are case-insensitive, as in Slurm.
func TestSubmit_CaseInsensitiveNames(t *testing.T) {
	c := newAccountingCore(t)
	id, err := c.Submit(t, 1000, func(j *api.SubmitJob) {
		j.Request.Account = "PHYS"
		j.Request.QOS = "Normal"
	})
	if err != nil {
		t.Fatal(err)
	}
	if j := c.Snapshot().Job(id); j.Account != "phys" || j.QOS != "normal" {
		t.Errorf("account %q, QOS %q", j.Account, j.QOS)
	}
}
