package state

import (
	"fmt"
	"math"
	"slices"

	"muster/gres"
	"muster/health"
	"muster/internal/faults"
	"muster/internal/version"
	"muster/job"
	"muster/partition"
)

// NodeRegister registers a noded that has started or reconnected, along with the hardware it
// detected.
type NodeRegister struct {
	Name     string             `wire:"1"`
	BootID   string             `wire:"2"`
	Journal  string             `wire:"3"`
	BootTime job.Time           `wire:"4"`
	Started  job.Time           `wire:"5"`
	Address  []string           `wire:"6"`
	Port     uint16             `wire:"7"`
	HostName string             `wire:"8"`
	OS       string             `wire:"9"`
	Arch     string             `wire:"10"`
	Version  string             `wire:"11"`
	Found    partition.Hardware `wire:"12"`
	GRES     partition.Node     `wire:"13"` // only the Gres field is used
	Running  []AttemptID        `wire:"14"` // attempts that are still present on the node
	Problem  string             `wire:"15"` // why the node must not run jobs; "" if it is healthy
	Starting bool               `wire:"44"` // see partition.Node.AwaitsReadiness
	Restore  uint64             `wire:"30"` // the last restore for which noded has discarded its attempts
	// MetricsPort is the port of the node's HTTP metrics; 0 if it serves none.
	MetricsPort   uint16         `wire:"31"`
	Health        *health.Report `wire:"16"` // sanitized; nil if the node sent none
	RunsPreflight bool           `wire:"43"`
	SentNS        int64          `wire:"75"` // nanoseconds since the node booted
	StopAt        job.Time       `wire:"76"` // see partition.Stop.Deadline; 0 if the node is not shutting down
	// Claim is nil if the node claims nothing. The leader has checked it against the node's token.
	Claim *partition.NodeClaim `wire:"200"`

	Domain       partition.Domain `wire:"230"` // "" while the fabric is down
	IMEXChannels uint32           `wire:"231"`
	IsLimited    bool             `wire:"232"` // see partition.NodeReport

	OldestVersion version.Cluster `wire:"290"`
	NewestVersion version.Cluster `wire:"291"`

	SnapshotProblem string `wire:"400,since=2"` // see partition.Node

	// IsAhead is set if the node has seen changes that this state lacks. The attempts that it does not list have ended.
	IsAhead bool `wire:"310"`
	// ProvesRollback qualifies IsAhead: no restore or recovery explains it.
	ProvesRollback bool `wire:"311"`
	// SkipsJobIDs qualifies ProvesRollback: the IDs that the lost changes may have used are skipped.
	SkipsJobIDs bool `wire:"312"`
}

// Report returns the part of the registration from which the node is defined.
func (c *NodeRegister) Report() *partition.NodeReport {
	return &partition.NodeReport{Hardware: c.Found, GRES: c.GRES.GRES, Address: c.Address, Claim: c.Claim, IsLimited: c.IsLimited}
}

// AttemptID identifies one attempt of a job.
type AttemptID struct {
	Job     job.ID `wire:"1"`
	Attempt uint32 `wire:"2"`
}

// Kind implements Command.
func (*NodeRegister) Kind() Kind { return KindNodeRegister }

// apply registers the node and releases the attempts that it no longer has. If the node has
// rebooted, has lost its journal or is ahead, that includes running attempts; otherwise only those that had
// already ended and were awaiting cleanup.
func (c *NodeRegister) apply(m *Machine) Result {
	old := m.work.NodeByName(c.Name)
	if old == nil {
		return Result{Code: NoSuchNode, Text: fmt.Sprintf("node %s is not defined in the configuration", c.Name)}
	}
	n := *old
	booted := n.BootID != "" && n.BootID != c.BootID
	lostState := booted || n.BootID != "" && n.Journal != c.Journal
	isNewDaemon := n.BootID != c.BootID || n.Started != c.Started
	switch {
	case !booted && n.Absence != nil && c.SentNS <= n.Absence.SentNS, !isNewDaemon && n.IsStopped():
		// A controller has replayed the hello of a dead stream. The node's leases are still extended.
		return Result{Code: Stale, Text: "its daemon has stopped since it sent this registration"}
	case !isNewDaemon && n.Flags&(partition.NodePoweringDown|partition.NodePoweredDown) != 0:
		return Result{} // the daemon has not stopped yet
	case n.Flags&partition.NodePoweringDown != 0:
		return Result{Code: Stale, Text: "it is powering down; it can register once its suspend_timeout has passed"}
	case n.IsOff():
		n.CompletePowerUp(m.work.now)
	}
	if isNewDaemon && m.work.cluster.Programs.HealthCheck.RunsAtStart(booted || old.IsOff()) {
		n.HealthCheckPending = true
	}
	if isNewDaemon && n.IsDynamic() {
		n.Arrive() // if scontrol has announced it
	}
	reboot := m.work.rebootInterruption(old, c.BootTime)
	if lostState {
		m.reviseOutcomes(old, reboot, lostToAll)
	}
	if c.IsAhead && !lostState {
		reboot.Evidence = "the job's result was lost in a rollback of the controllers"
	}
	if c.ProvesRollback {
		n.RollbackAt = m.work.now
	}
	if c.SkipsJobIDs {
		start, end := m.work.LastOutage()
		m.work.counters.skip(m.work.JobIDAfterLoss(end.Sub(start)))
	}
	n.ForgetClone(c.BootID, c.Journal)
	n.Absence = nil
	if isNewDaemon {
		n.Stop = nil
	}
	if c.StopAt != 0 {
		n.BeginStop(c.StopAt, m.work.now)
	}
	n.BootID = c.BootID
	n.Journal = c.Journal
	n.BootTime = c.BootTime
	n.Started = c.Started
	n.Port = c.Port
	n.HostName = c.HostName
	n.OS = c.OS
	n.Arch = c.Arch
	n.MetricsPort = c.MetricsPort
	if c.NewestVersion != n.NewestVersion || c.Version != n.Version { // a new shepherd, or a rollback
		n.EndUpgradeDrain()
	}
	n.Version = c.Version
	n.OldestVersion = c.OldestVersion
	n.NewestVersion = c.NewestVersion
	n.RunsPreflight = c.RunsPreflight
	n.SnapshotProblem = c.SnapshotProblem
	n.Reported = c.Found
	n.IMEXChannels = c.IMEXChannels
	if isNewMachine := booted && n.Flags&partition.NodeCloud != 0; c.Domain != "" || isNewMachine {
		n.Domain = c.Domain
	}
	n.LastSeen = m.work.now
	if n.PendingRestore == c.Restore {
		n.PendingRestore = 0
	}
	if booted {
		n.CompleteReboot(m.work.now)
	}
	n.MarkResponding(m.work.now)
	n.SetProblem(c.Problem, m.work.now)
	n.AwaitsReadiness = c.Starting && c.Problem != ""
	conflict := m.putReported(n, c.Report())
	m.releaseUnlisted(&n, c.Running, reboot, lostState || c.IsAhead)
	m.creditLateLaunches(old)
	if conflict != "" {
		m.retryReport(n.ID, c.Report())
	}
	m.registerHealth(n.ID, booted, c.Health)
	m.reviewJobsAwaitingDevices(n.ID)
	return Result{}
}

// NodeUnresponsive marks nodes as not responding. With Down it also sets them DOWN, and their jobs
// end as NODE_FAIL or are requeued.
type NodeUnresponsive struct {
	Nodes      []job.NodeID `wire:"1"`
	Down       bool         `wire:"2"`
	Responding bool         `wire:"3"` // the nodes respond again; clears the mark
	// ExpiredLease, if not 0, leaves the nodes unchanged and instead gives up their attempts whose
	// lease is at most this many seconds. The nodes have frozen those attempts by now.
	ExpiredLease uint32 `wire:"5"`
	// OnlyJob, if not 0, restricts ExpiredLease to that job.
	OnlyJob job.ID `wire:"75"`
	// SilentMS holds, for each of Nodes, the milliseconds since its last heartbeat. It may be empty.
	SilentMS []uint64 `wire:"140"`
}

// Kind implements Command.
func (*NodeUnresponsive) Kind() Kind { return KindNodeUnresponsive }

func (c *NodeUnresponsive) apply(m *Machine) Result {
	for i, id := range c.Nodes {
		old := m.work.Node(id)
		if old == nil {
			continue
		}
		n := *old
		if n.LastHeartbeat == 0 && i < len(c.SilentMS) {
			n.LastHeartbeat = m.work.now - job.Time(c.SilentMS[i])
		}
		if c.ExpiredLease != 0 {
			if c.OnlyJob == 0 {
				m.reviseOutcomes(old, m.work.silenceInterruption(&n), func(j *job.Job) bool { return hasLeaseUpTo(j, &n, c.ExpiredLease) })
			}
			m.expireLeases(&n, c.ExpiredLease, c.OnlyJob)
			continue
		}
		if n.IsOff() {
			continue
		}
		if c.Responding && n.IsStopped() { // its last heartbeat is recent
			continue
		}
		if c.Responding {
			n.MarkResponding(m.work.now)
			m.putNode(n)
			m.creditLateLaunches(old)
			continue
		}
		n.MarkNotResponding()
		wasDown := n.State == partition.NodeDown
		if c.Down && n.MarkLost(m.work.now) && n.Stop == nil {
			m.raiseFaultScore(&n)
		}
		n.LastSeen = m.work.now
		m.putNode(n)
		if why := m.work.silenceInterruption(m.work.Node(id)); c.Down || wasDown {
			m.reviseOutcomes(m.work.Node(id), why, lostToAll)
			m.evictJobs(&n, true)
		} else {
			m.reviseOutcomes(m.work.Node(id), why, lostToNone)
		}
		if faults.Enabled(faults.SkipFence) {
			m.flushBatched()
			m.expireLeases(&n, math.MaxUint32, 0)
		}
	}
	return Result{}
}

// UpdateNodes changes the state or attributes of nodes (scontrol update NodeName=).
type UpdateNodes struct {
	Names       []string `wire:"1"`
	State       string   `wire:"2"` // a state of scontrol(1), POWER_UP_FORCE, FENCED or ""
	Reason      *string  `wire:"3"`
	Weight      *uint32  `wire:"4"`
	Features    []string `wire:"5"` // available features with SetFeatures, otherwise active features
	SetFeatures bool     `wire:"6"`
	Comment     *string  `wire:"7"`
	Extra       *string  `wire:"8"`
	// SetActive sets the active features: the subset of available features that jobs may request.
	// They are taken from Active if SetFeatures is also set, and from Features otherwise.
	SetActive bool     `wire:"9"`
	Active    []string `wire:"10"`
	// SetGRES replaces the nodes' GRES with GRES until the configuration is next applied.
	SetGRES bool      `wire:"105"`
	GRES    gres.Spec `wire:"106"`
	CPUBind *string   `wire:"107"`
	// InstanceIDs and InstanceTypes hold one value for all nodes or one for each of Names. An empty
	// list changes nothing.
	InstanceIDs   []string `wire:"108"`
	InstanceTypes []string `wire:"109"`
	// Addresses and HostNames hold one value for all nodes or one for each of Names.
	Addresses []string `wire:"210"`
	HostNames []string `wire:"211"`
	// DrainOlderThan drains those of the nodes that still lack this cluster version, until they register with other versions.
	DrainOlderThan version.Cluster `wire:"290"`
}

// Kind implements Command.
func (*UpdateNodes) Kind() Kind { return KindUpdateNodes }

// apply updates the named nodes. If any name is unknown or any node rejects the update, no node is
// changed.
func (c *UpdateNodes) apply(m *Machine) Result {
	for _, name := range c.Names {
		if m.work.NodeByName(name) == nil {
			return Result{Code: NoSuchNode, Text: fmt.Sprintf("node %s is not known", name)}
		}
	}
	for _, name := range c.Names {
		trial := *m.work.NodeByName(name)
		if res := m.updateNode(&trial, c); res.Code != OK {
			return res
		}
	}
	for i, name := range c.Names {
		n := *m.work.NodeByName(name)
		n.InstanceID = valueForNode(c.InstanceIDs, i, n.InstanceID)
		n.InstanceType = valueForNode(c.InstanceTypes, i, n.InstanceType)
		n.HostName = valueForNode(c.HostNames, i, n.HostName)
		n.OverrideAddress(valueForNode(c.Addresses, i, n.AddressOverride))
		booting := m.isRebooting(n.ID)
		wasPoweringDown := n.Flags&partition.NodePoweringDown != 0
		staysOff := n.IsOff() && c.State == "POWER_DOWN_FORCE" // no daemon will report the end of its jobs
		if m.updateNode(&n, c).Code != OK {
			continue // the name is repeated, and the node is already updated
		}
		if wasPoweringDown && c.State == "RESUME" { // the administrator knows that the node is off
			n.CompletePowerDown(m.work.now)
			m.putPoweredDown(n)
			continue
		}
		m.putNode(n)
		if booting && !m.isRebooting(n.ID) {
			m.stopWaitingForBoot(n.ID)
		}
		if c.State == "DOWN" || c.State == "FENCED" || c.State == "POWER_DOWN_FORCE" || c.State == "POWER_UP_FORCE" {
			if silent := m.work.Node(n.ID); silent.UnresponsiveSince != 0 {
				m.reviseOutcomes(silent, m.work.silenceInterruption(silent), lostToAll)
			}
			m.evictJobs(&n, staysOff || n.Flags&partition.NodeNotResponding != 0)
		}
		if c.State == "FENCED" || staysOff && m.work.Version() >= 2 {
			m.releaseSilent(&n, func(*job.Job) bool { return true })
		}
	}
	if c.SetFeatures {
		m.updateMembership(m.nodeIDs(c.Names))
	}
	return Result{}
}

// updateNode applies c to one node record.
func (m *Machine) updateNode(n *partition.Node, c *UpdateNodes) Result {
	if c.Reason != nil {
		n.SetReason(*c.Reason, m.actor.User, m.work.now)
	}
	switch c.State {
	case "":
	case "DOWN":
		n.SetDown()
	case "FENCED":
		if res := m.work.checkFenced(n); res.Code != OK {
			return res
		}
		n.MarkLost(m.work.now)
		n.FencedAt = m.work.now
	case "DRAIN":
		n.Drain()
		if m.work.Version() >= 2 {
			n.KeepDrainAfterReboot()
		}
	case "FAIL":
		n.Fail()
	case "UNDRAIN":
		n.Undrain()
	case "RESUME", "IDLE":
		n.Resume(m.work.cluster.Power.IsEnabled())
	case "FUTURE":
		n.SetFuture()
	case "POWER_DOWN", "POWER_DOWN_ASAP", "POWER_DOWN_FORCE", "POWER_UP", "POWER_UP_FORCE":
		if res := m.requestPower(n, c); res.Code != OK {
			return res
		}
	case "CANCEL_REBOOT":
		if res := cancelReboot(n); res.Code != OK {
			return res
		}
	default:
		return Result{Code: Invalid, Text: fmt.Sprintf("invalid node state %s; use DOWN, DRAIN, UNDRAIN, FAIL, RESUME, IDLE, FUTURE or CANCEL_REBOOT", c.State)}
	}
	if n.IsOlderThan(c.DrainOlderThan) {
		n.DrainForUpgrade(m.actor.User, m.work.now)
	}
	if c.Weight != nil {
		n.Weight = *c.Weight
	}
	switch {
	case c.SetFeatures && c.SetActive:
		if !isSubset(c.Active, c.Features) {
			return Result{Code: FeatureUnavailable, Text: "active features must be available"}
		}
		n.Features = c.Features
		n.Active = c.Active
	case c.SetFeatures && !isSubset(n.Active, c.Features), c.SetActive && !isSubset(c.Features, n.Features):
		return Result{Code: FeatureUnavailable, Text: "active features must be available"}
	case c.SetFeatures:
		n.Features = c.Features
		n.Active = slices.Clone(c.Features)
	case c.SetActive:
		n.Active = c.Features
	}
	if c.Comment != nil {
		n.Comment = *c.Comment
	}
	if c.Extra != nil {
		n.Extra = *c.Extra
	}
	if c.CPUBind != nil {
		n.CPUBind = *c.CPUBind
	}
	if c.SetGRES {
		if reason := m.overrideGRES(n, c.GRES); reason != "" {
			return Result{Code: Invalid, Text: reason}
		}
	}
	return Result{}
}

// valueForNode returns the entry of values for the i-th node of an update, or current if there is
// none.
func valueForNode(values []string, i int, current string) string {
	switch {
	case len(values) == 1:
		return values[0]
	case i < len(values):
		return values[i]
	}
	return current
}

// overrideGRES sets the GRES of n. It returns an error text if they are invalid or omit GRES that
// jobs hold.
func (m *Machine) overrideGRES(n *partition.Node, spec gres.Spec) string {
	if err := n.OverrideGRES(spec); err != nil {
		return fmt.Sprintf("node %s: %v", n.Name, err)
	}
	if name := missingGRES(n, m.work.NodeUse(n.ID)); name != "" {
		return fmt.Sprintf("jobs on node %s hold GRES %s; drain the node and wait for them to end", n.Name, name)
	}
	return ""
}

// isSubset reports whether every element of list is in all.
func isSubset(list, all []string) bool {
	return !slices.ContainsFunc(list, func(s string) bool { return !slices.Contains(all, s) })
}

// jobsOn returns the IDs of the jobs on a node as a slice, so that the caller can modify them.
func (m *Machine) jobsOn(id job.NodeID) []job.ID {
	var ids []job.ID
	for j := range m.work.JobsOnNode(id) {
		ids = append(ids, j.ID)
	}
	return ids
}
