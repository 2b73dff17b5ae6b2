package dispatch

import (
	"maps"
	"time"

	"muster/api/pb"
	"muster/ctld/nodes/nodecmd"
	"muster/gres"
	"muster/internal/bitset"
	"muster/internal/english"
	"muster/internal/retry"
	"muster/internal/wire"
	"muster/job"
	"muster/partition"
	"muster/state"
)

// submit proposes a command that originates from the session's node. See Core.Submit.
func (s *Session) submit(c state.Command, done func(state.Result, uint64, error)) error {
	core := s.d.cfg.Core
	return core.Submit(core.Snapshot().NewReportEnvelope(c, s.name), done)
}

// maxUncommittedReports bounds the reports of one node that are waiting to be committed. Excess
// reports are dropped; the node resends them on its next stream.
const maxUncommittedReports = 16_384

// handleReport proposes a node's report about an attempt. The report is acknowledged once it is
// committed, even if the state machine rejects it.
func (s *Session) handleReport(r *pb.Report) {
	d := s.d
	if r.Attempt == nil {
		d.cfg.Log.Warn("ignoring report without an attempt", "node", s.name, "number", r.Number)
		s.ack(r.Number)
		return
	}
	if s.trackReport(r) {
		s.proposeReport(r)
	}
}

// trackReport records r as uncommitted. It returns false if r must not be proposed now, because it
// is held or the node has too many uncommitted reports.
func (s *Session) trackReport(r *pb.Report) bool {
	d := s.d
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(s.reports) >= maxUncommittedReports {
		return false
	}
	s.reports[r.Number] = r
	if status, ok := d.status[s.name]; ok && r.Released && s.isAdmitted {
		status.live.LastBusy = d.cfg.Core.Now()
		d.status[s.name] = status
	}
	if t := s.attempts[job.ID(r.Attempt.Job)]; t.is(r.Attempt) {
		t.ended = t.ended || r.Ended
		t.released = t.released || r.Released || r.Failed
	}
	if len(s.held) > 0 || !s.isAdmitted || s.awaitsStepEnds(r) {
		s.held = append(s.held, r)
		s.retryLater()
		return false
	}
	return true
}

// awaitsStepEnds reports whether r is a delayed report of a job's end that must not overtake the
// ends of the job's steps.
func (s *Session) awaitsStepEnds(r *pb.Report) bool {
	if !r.Ended || s.d.cfg.Clock.Now().Sub(s.attached) >= state.StepEndWait {
		return false
	}
	j := s.d.cfg.Core.Snapshot().Job(job.ID(r.Attempt.Job))
	return isAttemptOf(r.Attempt, j) && j.State.IsActive() && j.HasActiveSteps()
}

// releaseHeld proposes, in order, the held reports that need not wait any longer.
func (s *Session) releaseHeld() {
	for r := s.nextReleased(); r != nil; r = s.nextReleased() {
		s.proposeReport(r) // r stays listed meanwhile, so that new reports queue up behind it
		s.d.mu.Lock()
		s.held = s.held[1:]
		s.d.mu.Unlock()
	}
}

// nextReleased returns the first held report if it need not wait any longer, and nil otherwise.
func (s *Session) nextReleased() *pb.Report {
	s.d.mu.Lock()
	defer s.d.mu.Unlock()
	if len(s.held) == 0 || !s.isAdmitted || s.awaitsStepEnds(s.held[0]) {
		return nil
	}
	return s.held[0]
}

func (s *Session) proposeReport(r *pb.Report) {
	if s.concernsFailure(r) {
		s.proposeHealth(true) // a fault that explains the failure must be applied first
	}
	report := toStateReport(s.name, s.hello.BootId, r)
	if f := report.Failure; f != nil && f.Finding.Line != "" {
		snap := s.d.cfg.Core.Snapshot()
		f.Finding.IsShared = sharesErrorFile(snap, snap.Job(report.Job))
	}
	err := s.submit(report, func(res state.Result, _ uint64, err error) { s.reportDone(r, res, err) })
	if err != nil {
		s.reportDone(r, state.Result{}, err)
	}
}

// concernsFailure reports whether r ends a job with an error, or releases a share of a failed job.
func (s *Session) concernsFailure(r *pb.Report) bool {
	if r.Ended {
		return r.ExitCode != 0 || r.ExitSignal != 0
	}
	j := s.d.cfg.Core.Snapshot().Job(job.ID(r.Attempt.GetJob()))
	return (r.Released || r.Parked) && j != nil && (j.State == job.Failed || j.IsRecovering())
}

// reportDone handles the outcome of proposing r: it acknowledges the report, or schedules a retry
// if the commit failed.
func (s *Session) reportDone(r *pb.Report, res state.Result, err error) {
	d := s.d
	if err != nil {
		d.mu.Lock()
		s.needsRetry = true
		s.retryLater()
		d.mu.Unlock()
		return
	}
	if res.Code != state.OK {
		d.cfg.Log.Debug("node report had no effect", "node", s.name, "job", r.Attempt.Job, "attempt", r.Attempt.Attempt, "reason", res.Text)
	}
	d.cfg.Log.Debug("node report committed", "job", r.Attempt.Job, "attempt", r.Attempt.Attempt, "node", s.name,
		"ended", r.Ended, "released", r.Released)
	d.mu.Lock()
	delete(s.reports, r.Number)
	d.mu.Unlock()
	s.ack(r.Number)
}

func (s *Session) ack(number uint64) {
	s.out.Send(&pb.ToNode{Term: s.d.cfg.Term, LeaderTimeMs: int64(s.d.cfg.Core.Now()), ReportAcks: []uint64{number}})
}

// retryLater notes that the session has a report that is held, deferred or failed, and starts the retry timer. The
// caller must hold d.mu.
func (s *Session) retryLater() {
	s.d.retrying[s] = true
	s.d.wake()
}

// retryTimer returns a jittered timer if any claim waits, or any report is held or needs to be retried, and nil otherwise.
func (d *Dispatcher) retryTimer() <-chan time.Time {
	d.mu.Lock()
	defer d.mu.Unlock()
	maps.DeleteFunc(d.retrying, func(s *Session, _ bool) bool {
		return d.sessions[s.name] != s || !s.needsRetry && len(s.held) == 0 && s.deferredHealth == nil
	})
	if len(d.retrying)+len(d.claims) == 0 {
		return nil
	}
	return d.cfg.Clock.After(retry.Jitter(150 * time.Millisecond))
}

// retryReports proposes the uncommitted reports of failed sessions again, and releases held
// reports. The state machine ignores duplicates.
func (d *Dispatcher) retryReports() {
	type pair struct {
		s *Session
		r *pb.Report
	}
	var retries []pair
	var holding []*Session
	d.mu.Lock()
	for s := range d.retrying {
		if d.sessions[s.name] != s {
			continue
		}
		if len(s.held) > 0 {
			holding = append(holding, s)
		} else if s.needsRetry {
			s.needsRetry = false
			for _, r := range s.reports {
				retries = append(retries, pair{s, r})
			}
		}
	}
	d.mu.Unlock()
	for _, p := range retries {
		p.s.proposeReport(p.r)
	}
	for _, s := range holding {
		s.releaseHeld()
	}
}

// toStateReport converts a node's report to a state command.
func toStateReport(node, boot string, r *pb.Report) *state.AttemptReport {
	out := &state.AttemptReport{
		Job: job.ID(r.Attempt.Job), Attempt: r.Attempt.Attempt, Node: node, BootID: boot,
		Ended: r.Ended, OOM: r.Oom, TimedOut: r.TimedOut, Released: r.Released, Failed: r.Failed, NodeFault: r.NodeFault, Staged: r.Staged, Joules: r.Joules,
		Detail: sanitize(r.Detail), DrainReason: sanitize(r.DrainReason), At: job.Time(r.AtMs), Confirms: job.Time(r.ConfirmsMs),
		Result: job.Result{ExitCode: r.ExitCode, Signal: uint8(min(r.ExitSignal, 255))},
	}
	out.AllocatedAt = job.Time(r.Attempt.AllocatedMs)
	out.GPUUsage = decodeGPUUsage(r.GpuUsage)
	out.Profile = decodeProfile(r.Profile)
	out.Unkillable = r.Unkillable && out.DrainReason != ""
	out.OverLimit = r.OverLimit
	out.LostSnapshot = r.LostSnapshot
	out.Rejected = r.Rejected
	out.Inconclusive = r.Inconclusive
	out.WarnedOfTimeLimit = r.WarnedOfTimeLimit
	out.MissingResults = clipResults(r.MissingResults)
	out.SignalUnheard = r.SignalUnheard
	out.Delivery = job.Delivery(min(r.CheckpointDelivery, uint32(job.DeliveryHandled)))
	out.Parked = r.Parked
	out.ResultsNotice = sanitize(r.ResultsNotice)
	out.StoppedWithResults = r.StoppedWithResults
	out.LeaseHeld = r.LeaseHeld
	out.FrozenSince = job.Time(r.FrozenSinceMs)
	if l := r.Listener; l != nil {
		out.Listener = &job.Listener{Port: clampUint16(l.Port), Secret: english.Clip(l.Secret, 64), IsReady: l.Ready, Problem: english.Clip(l.Problem, 256)}
	}
	if u := r.Unsaved; u != nil {
		out.Unsaved = &job.UnsavedResults{Cause: sanitize(u.Cause), Dir: sanitize(u.Dir), KeptUntil: job.Time(u.KeptUntilMs), Missing: clipResults(u.Missing)}
	}
	if l := r.Leftovers; l != nil {
		out.Leftovers = &job.Leftovers{Node: node, Dir: sanitize(l.Dir), KeptUntil: job.Time(l.KeptUntilMs)}
	}
	if failure := new(job.Failure); len(r.Failure) > 0 && wire.DecodeUntrusted(r.Failure, failure) == nil {
		out.Failure = failure.Bounded()
	}
	if r.Usage != nil {
		out.Result.Usage = toUsage(r.Usage)
	}
	return out
}

// sanitize truncates a string from a node and makes it valid UTF-8, as metric labels require.
func sanitize(s string) string { return english.Clip(s, 1024) }

func toUsage(u *pb.Usage) job.Usage {
	usage := job.Usage{UserUS: u.UserUs, SystemUS: u.SystemUs, MaxRSSKB: u.MaxRssKb, MaxVMKB: u.MaxVmKb,
		MaxPages: u.MaxPages, ReadKB: u.ReadKb, WrittenKB: u.WrittenKb}
	if wire.Decode(u.Gpu, &usage.GPU) != nil {
		usage.GPU = job.TaskGPUUsage{}
	}
	return usage
}

// maxAddresses bounds the addresses that one node may register.
const maxAddresses = 64

// newRegistration converts a node's hello to a state command without its attempts, bounding all untrusted values.
func newRegistration(h *pb.Hello, problem string) *state.NodeRegister {
	r := &state.NodeRegister{
		Name: h.Name, BootID: sanitize(h.BootId), Journal: sanitize(h.JournalId), BootTime: job.Time(h.BootTimeMs), Started: job.Time(h.StartedMs),
		Port: uint16(min(h.Port, 65_535)), HostName: sanitize(h.HostName), OS: sanitize(h.Os), Arch: sanitize(h.Arch), Version: sanitize(h.Build.GetRelease()),
		Problem: sanitize(problem), Starting: h.Starting, Restore: h.RestoreId, RunsPreflight: h.RunsPreflight,
	}
	r.SnapshotProblem = sanitize(h.SnapshotProblem)
	r.SentNS = h.SentNs
	r.StopAt = job.Time(h.StopAtMs)
	r.OldestVersion, r.NewestVersion = h.Build.Versions()
	r.MetricsPort = uint16(min(h.MetricsPort, 65_535))
	for _, a := range h.Addresses[:min(len(h.Addresses), maxAddresses)] {
		r.Address = append(r.Address, sanitize(a))
	}
	f := h.Inventory
	if f == nil {
		return r
	}
	r.Found = partition.Hardware{Boards: clampUint16(f.Boards), Sockets: clampUint16(f.Sockets), CoresPerSocket: clampUint16(f.CoresPerSocket),
		ThreadsPerCore: clampUint16(f.ThreadsPerCore), CPUs: f.Cpus,
		MemoryMB: min(f.MemoryMb, partition.MaxReportedMB), TmpDiskMB: min(f.TmpDiskMb, partition.MaxReportedMB)}
	r.IsLimited = f.IsLimited
	for _, dev := range f.Devices[:min(len(f.Devices), nodecmd.MaxDevices)] {
		if dev.Index >= nodecmd.MaxDevices { // sets of devices take one bit for each number up to the highest
			continue
		}
		r.GRES.GRES.Devices = append(r.GRES.GRES.Devices, toDevice(dev))
	}
	addTopology(&r.GRES.GRES, f)
	r.Domain = partition.Domain(english.Clip(f.Domain, 128))
	r.IMEXChannels = min(f.ImexChannels, partition.MaxIMEXChannel)
	return r
}

func clampUint16(n uint32) uint16 { return uint16(min(n, 65_535)) }

// maxCore is the exclusive upper bound on the core numbers in a device's affinity.
const maxCore = 1 << 16

// addTopology copies the NICs and the link matrix into inv. It copies neither if the matrix has
// the wrong size.
func addTopology(inv *gres.Inventory, f *pb.Inventory) {
	const maxEndpoints = 256 // GPUs plus NICs per node
	gpus := 0
	for i := range inv.Devices {
		if inv.Devices[i].Name == gres.GPU {
			gpus++
		}
	}
	n := gpus + len(f.Nics)
	if n > maxEndpoints || len(f.Links) != n*n {
		return
	}
	for _, c := range f.Nics {
		inv.NICs = append(inv.NICs, gres.NIC{Name: sanitize(c.Name), Role: gres.NICRole(min(c.Role, uint32(gres.RoleControl))), RDMA: c.Rdma})
	}
	for _, l := range f.Links {
		inv.Links = append(inv.Links, gres.Link(l&0xffff))
	}
}

func toDevice(d *pb.Device) gres.Device {
	const maxType = 100 // bytes; the state machine compares the types of all declared and detected devices
	g := gres.Device{
		Name: sanitize(d.Name), Type: english.Clip(sanitize(d.Type), maxType), Index: int(d.Index),
		File: sanitize(d.File), UUID: sanitize(d.Uuid), VisibleEnv: sanitize(d.Visible),
	}
	for _, c := range d.Cores {
		if c >= maxCore {
			continue
		}
		if g.Cores == nil {
			g.Cores = &bitset.Set{}
		}
		g.Cores.Add(int(c))
	}
	return g
}

// clipResults bounds a node's list of missing results.
func clipResults(indexes []uint32) []uint32 {
	const limit = 1024
	return indexes[:min(len(indexes), limit)]
}
