package state

import (
	"fmt"
	"strings"
	"testing"

	"muster/job"
)

func testPin(reference, digit string) job.ImagePin {
	return job.ImagePin{Reference: reference, Digest: "sha256:" + strings.Repeat(digit, 64)}
}

func TestPinImage(t *testing.T) {
	h := newHarness(t)
	id := h.submit(nil)
	first := testPin("image:1", "a")
	h.mustFail(AlreadyDone, &PinImage{Job: id, Pin: first})
	h.start(id, "n1")
	h.mustFail(Invalid, &PinImage{Job: id, Pin: testPin("image:1", "/")})
	h.must(&PinImage{Job: id, Pin: first})
	if got := h.must(&PinImage{Job: id, Pin: testPin("image:1", "b")}).Text; got != first.Digest {
		t.Errorf("a second proposal got %q, want the first digest", got)
	}
	for i := 1; i < job.MaxImagePins; i++ {
		h.must(&PinImage{Job: id, Pin: testPin(fmt.Sprint("other:", i), "c")})
	}
	h.mustFail(Invalid, &PinImage{Job: id, Pin: testPin("image:2", "c")})
}

// A pin lasts for all attempts of a job, but only for one run of a cron job.
func TestPinImage_Requeue(t *testing.T) {
	h := newHarness(t)
	pin := testPin("image:1", "a")
	plain := h.submit(nil)
	cron := h.setCrontab("a\n", cronEntry(0, 0))[0]
	h.now += 1_000_000_000
	h.must(&Tick{})
	for id, want := range map[job.ID]string{plain: pin.Digest, cron: ""} {
		h.start(id, "n1")
		h.must(&PinImage{Job: id, Pin: pin})
		h.exit(id, 0)
		h.must(&Requeue{Targets: []Target{{Job: id}}})
		if j := h.job(id); j.State != job.Pending || j.PinnedDigest(pin.Reference) != want {
			t.Errorf("job %d is %v with pins %v, want it pending with digest %q", id, j.State, j.ImagePins, want)
		}
	}
}
