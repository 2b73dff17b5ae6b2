package api

import "muster/job"

// LoadReport tells the leader how many requests a gateway has open. Each gateway sends one about every second.
type LoadReport struct {
	Gateway  string        `wire:"1"` // identifies the gateway's process
	Replicas []ReplicaLoad `wire:"2"` // all replicas that it has a route to, or open requests on
	// UsedKeys lists keys that were used after their RouteKey.RenewFrom, until the gateway learns of their renewal.
	UsedKeys []UsedKey `wire:"3,since=2"`
	// Wanted lists the labels of the routes with StartsOnRequest that have a request, other than a probe, or had one in
	// the last seconds.
	Wanted []string `wire:"4,since=2"`
}

// MaxUsedKeys bounds LoadReport.UsedKeys. Further keys follow in later reports.
const MaxUsedKeys = 64

// UsedKey identifies a key of a service. It is comparable.
type UsedKey struct {
	Label string   `wire:"1"` // see Route.Label
	Hash  [32]byte `wire:"2"`
}

// ReplicaLoad is one gateway's load on a replica.
type ReplicaLoad struct {
	Job job.ID `wire:"1"`
	// Open counts the requests in progress, including streams and WebSockets. Peak is its maximum since the previous report.
	Open uint32 `wire:"2"`
	Peak uint32 `wire:"3"`
	// IsRouted is set while the gateway may still send new requests to the replica.
	IsRouted bool `wire:"4"`
}
