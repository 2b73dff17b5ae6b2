package state

import (
	"fmt"
	"slices"

	"muster/job"
)

// PinImage stores the digest of an image reference in an active job, unless the job already has one for
// that reference. Result.Text is the digest that the job uses.
type PinImage struct {
	Job job.ID       `wire:"1"`
	Pin job.ImagePin `wire:"2"`
}

// Kind implements Command.
func (*PinImage) Kind() Kind { return KindPinImage }

func (c *PinImage) apply(m *Machine) Result {
	if err := c.Pin.Validate(); err != nil {
		return Result{Code: Invalid, Text: err.Error()}
	}
	r := m.edit(c.Job)
	if r == nil || !r.State.IsActive() {
		return Result{Code: AlreadyDone, Text: fmt.Sprintf("job %d is not running", c.Job)}
	}
	if digest := r.PinnedDigest(c.Pin.Reference); digest != "" {
		return Result{Text: digest}
	}
	if len(r.ImagePins) >= job.MaxImagePins {
		return Result{Code: Invalid, Text: fmt.Sprintf("job %d already uses %d image tags; name further images by digest", c.Job, job.MaxImagePins)}
	}
	r.ImagePins = append(slices.Clip(r.ImagePins), c.Pin) // snapshots share the old array
	m.put(r)
	return Result{Jobs: []job.ID{c.Job}, Text: c.Pin.Digest}
}
