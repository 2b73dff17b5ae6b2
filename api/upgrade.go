package api

import "muster/internal/version"

// Build identifies the release of a program, and the cluster versions that it supports.
type Build struct {
	Release string          `wire:"1"` // such as "0.1.0"; "" if it is unknown
	Oldest  version.Cluster `wire:"2"`
	Newest  version.Cluster `wire:"3"`
}

// ThisBuild describes the running program.
func ThisBuild() Build {
	return Build{Release: version.Number, Oldest: version.Oldest, Newest: version.Newest}
}

// Kinds of daemons in a DaemonBuild.
const (
	DaemonController = "controller"
	DaemonNode       = "node"
	DaemonAgent      = "agent" // of a login host, or a host outside the cluster
	DaemonGateway    = "gateway"
)

// DaemonBuild is the build of one daemon.
type DaemonBuild struct {
	Kind string `wire:"1"`
	Name string `wire:"2"`
	// Build is what a node has last reported, and the zero value for a controller that does not respond.
	Build        Build `wire:"3"`
	IsResponding bool  `wire:"4"`
	// HasOldShepherd is set for a node that has the leader's release, but must become empty once to support its versions.
	HasOldShepherd bool `wire:"5"`
	IsDraining     bool `wire:"6"` // set only with HasOldShepherd
}

// VersionsReply lists the builds of a cluster's daemons. It includes agents and gateways only while they are connected.
type VersionsReply struct {
	Cluster version.Cluster `wire:"1"`
	Daemons []DaemonBuild   `wire:"2"`
}

// UpgradeDrainRequest selects the nodes to drain if they have an old shepherd.
type UpgradeDrainRequest struct {
	Nodes string `wire:"1"` // a host list; "" means all
}

// FinalizeReply holds the cluster version before and after an upgrade was finalized.
type FinalizeReply struct {
	From version.Cluster `wire:"1"`
	To   version.Cluster `wire:"2"`
}

// Target returns the cluster version to which the controllers could be finalized, and the controllers that keep it
// from being higher because they are older than others or do not respond.
func (r *VersionsReply) Target() (target version.Cluster, blockers []DaemonBuild) {
	highest := r.Cluster
	for _, d := range r.Daemons {
		if d.Kind == DaemonController {
			highest = max(highest, d.Build.Newest)
		}
	}
	target = highest
	for _, d := range r.Daemons {
		if d.Kind == DaemonController && d.Build.Newest < highest {
			target = min(target, max(d.Build.Newest, r.Cluster))
			blockers = append(blockers, d)
		}
	}
	return target, blockers
}
