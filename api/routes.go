package api

import (
	"encoding/binary"
	"time"

	"muster/job"
)

// RouteHeartbeat is the longest time between two RouteUpdates of a healthy stream.
const RouteHeartbeat = 2 * time.Second

// RouteRequest is the request of MethodWatchRoutes. A gateway starts a new stream when it changes.
type RouteRequest struct {
	Certificate Validity `wire:"1"` // of the site's HTTPS certificate; zero if the gateway serves none
}

// RouteUpdate is one message of MethodWatchRoutes. The updates of a stream start from an empty table.
type RouteUpdate struct {
	Routes  []Route  `wire:"1"` // new or changed
	Removed []string `wire:"2"` // labels
	// Settings, Revocations and SignIns are nil if they have not changed.
	Settings    *GatewaySettings `wire:"3"`
	Revocations *Revocations     `wire:"4"`
	SignIns     *SignIns         `wire:"6"`
	// Index is the Raft index that the table reflects after this update. It is 0 if more parts of the update follow.
	Index uint64 `wire:"5"`
}

// Route tells a gateway who may use a service or an exposed job, and where its requests go.
type Route struct {
	Label    string         `wire:"1"` // see job.HostLabel
	OwnerUID uint32         `wire:"2"`
	Owner    string         `wire:"3"`
	Users    []string       `wire:"4"` // sorted names of the users that it is shared with, directly or through an account
	Keys     []RouteKey     `wire:"5"`
	Replicas []RouteReplica `wire:"6"` // those that are ready and not retired, or else those on silent nodes
	Reason   string         `wire:"7"` // why Replicas is empty
	// IsService is false for an exposed job, whose load the leader does not need.
	IsService bool `wire:"8"`
	// HasAffinity sends all requests of a user, or of a key, to one replica.
	HasAffinity bool `wire:"9"`
	// Silent lists the jobs that are missing from Replicas because a node of theirs does not respond.
	Silent []job.ID `wire:"10"`
	// StartsOnRequest is set if the service has replicas only while it is in LoadReport.Wanted.
	StartsOnRequest bool `wire:"11,since=2"`
	// ReadyPath is that of the replicas' readiness probe, without a query. It is set only with StartsOnRequest.
	ReadyPath string `wire:"12,since=2"`
}

// RouteKey is a key of one service.
type RouteKey struct {
	Hash    [32]byte `wire:"1"` // SHA-256 of the key's text
	Expires job.Time `wire:"2"`
	// RenewFrom is the time from which a use renews the key, or 0 if none does; see LoadReport.UsedKeys.
	RenewFrom job.Time `wire:"3,since=2"`
}

// RouteReplica is an attempt of a job that accepts requests. It is comparable.
type RouteReplica struct {
	Job     job.ID `wire:"1"`
	Attempt uint32 `wire:"2"`
	Node    string `wire:"3"`
	Address string `wire:"4"` // of the node's daemon, as for rpc.Transport.DialNode
	Secret  string `wire:"5"`
	Port    uint16 `wire:"6"`
}

// GatewaySettings holds the parts of the cluster's configuration that a gateway needs.
type GatewaySettings struct {
	// URL, CertFile and KeyFile are as in settings.Gateway.
	URL      string `wire:"1"`
	CertFile string `wire:"2"`
	KeyFile  string `wire:"3"`
	// WebURL is where browsers sign in. It is "" if no controller serves HTTP.
	WebURL      string   `wire:"4"`
	Controllers []string `wire:"5"` // addresses
	NoMetrics   bool     `wire:"6"`
	// NamesRoutes is set if metrics may name services, to clients on the host itself and in TrustedNetworks.
	NamesRoutes     bool     `wire:"7"`
	TrustedNetworks []string `wire:"8"`
}

// Revocations tells a gateway which credentials have ended.
type Revocations struct {
	// Through holds the latest revoked credential of each host or user, sorted by role and name.
	Through []job.Credential `wire:"1"`
}

// SignIns lists the sign-ins to the web interface that have not been ended.
type SignIns struct {
	IDs []uint64 `wire:"1"` // see SignInID
}

// SignInID abbreviates the hash that identifies a sign-in.
func SignInID(hash [32]byte) uint64 { return binary.BigEndian.Uint64(hash[:]) }

// GatewayGrant is a controller's statement that a browser at one service's origin belongs to a user. It does not say
// that the user may use the service.
type GatewayGrant struct {
	Label string    `wire:"1"`
	User  job.Owner `wire:"2"`
	// Challenge is the SHA-256 hash, in hexadecimal, of a secret that the browser keeps in a cookie of that origin. As
	// in RFC 7636, the grant is worthless without the secret.
	Challenge string `wire:"3"`
	// SignIn identifies the web session, with which the grant ends. It existed at the Raft index Index.
	SignIn  uint64   `wire:"4"`
	Index   uint64   `wire:"5"`
	Issued  job.Time `wire:"6"`
	Expires job.Time `wire:"7"`
}

// GatewaySignInPath is the path, at the origin of a service, to which the web interface sends a browser with its grant.
const GatewaySignInPath = "/.muster/sign-in"
