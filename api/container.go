package api

import "muster/job"

// PinImageRequest proposes a digest for an image reference. Only the job's owner may send it.
type PinImageRequest struct {
	Job job.ID `wire:"1"`
	// Pin.Digest may be "" to ask for the stored digest without proposing one.
	Pin job.ImagePin `wire:"2"`
}

// PinImageReply holds the job's digest for the reference, or "" if it has none yet.
type PinImageReply struct {
	Digest string `wire:"1"`
}
