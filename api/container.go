package api

import "muster/job"

// MethodPinImage makes all nodes of a job agree on the digest of an image. The first digest that is
// proposed for a reference is stored in the job, and is the answer to every later request.
const MethodPinImage = "job.pin-image" // PinImageRequest, PinImageReply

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
