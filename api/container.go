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

// ContainerStore tells the enroot command where a node keeps the caller's images and containers.
type ContainerStore struct {
	Dir                string   `wire:"1"` // the caller's directory in the cache; "" on a host that runs no jobs
	MaxBytes           int64    `wire:"2"` // size of the node's cache
	SharedDir          string   `wire:"3"` // the cluster's shared cache directory, or ""
	SharedMaxBytes     int64    `wire:"4"` // for each user
	InsecureRegistries []string `wire:"5"`
	Mirrors            []string `wire:"6"` // see settings.Containers
	InternalRegistries []string `wire:"7,since=2"`
}
