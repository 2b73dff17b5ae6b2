package state

import "muster/internal/wire"

// Code implements wire.Message.
func (e *Entry) Code(c *wire.Coder) {
	wire.Int(c, 1, &e.Now)
	wire.Slice(c, 2, &e.Commands)
	wire.Slice(c, 3, &e.Blobs)
}

// Code implements wire.Message.
func (b *Blob) Code(c *wire.Coder) {
	c.Fixed(1, b.Hash[:])
	c.BytesNoCopy(2, &b.Data)
}

// Code implements wire.Message.
func (e *Envelope) Code(c *wire.Coder) {
	wire.Uint(c, 1, &e.Kind)
	c.BytesNoCopy(2, &e.Body)
	wire.Struct(c, 3, &e.Actor)
	c.Fixed(4, e.RequestID[:])
	wire.Int(c, 5, &e.FirstSent)
	c.String(6, &e.AuditText)
}

// Code implements wire.Message.
func (a *Actor) Code(c *wire.Coder) {
	wire.Uint(c, 1, &a.UID)
	c.String(2, &a.User)
	c.String(3, &a.Host)
}

// Code implements wire.Message.
func (v *Configure) Code(c *wire.Coder) {
	wire.Struct(c, 1, &v.Cluster)
	c.Uint64(2, &v.BaseSerial)
	c.Bool(3, &v.Force)
	c.Uint64(4, &v.RollbackTo)
}

// Code implements wire.Message.
func (s *Submit) Code(c *wire.Coder) {
	wire.Slice(c, 1, &s.Jobs)
}

// Code implements wire.Message.
func (n *NewJob) Code(c *wire.Coder) {
	wire.Struct(c, 1, &n.Owner)
	wire.Struct(c, 2, &n.Request)
	c.String(3, &n.Account)
	c.String(4, &n.QOS)
	wire.Uint(c, 5, &n.Hold)
	wire.Uint(c, 6, &n.Priority)
	wire.Pointer(c, 7, &n.Tasks)
	c.String(8, &n.Range)
	wire.Uint(c, 9, &n.Throttle)
	wire.Struct(c, 10, &n.Bounds)
	wire.Slice(c, 11, &n.Deps)
	c.Bool(12, &n.AnyDep)
	// Field 13 is reserved; it was Start, which was never used.
	c.Bool(14, &n.FixedPriority)
	wire.Ints(c, 15, &n.PriorityOffsets)
}

// Code implements wire.Message.
func (t *Target) Code(c *wire.Coder) {
	wire.Uint(c, 1, &t.Job)
	wire.Pointer(c, 2, &t.Tasks)
	c.Bool(3, &t.ComponentOnly)
}

// Code implements wire.Message.
func (e *Terminate) Code(c *wire.Coder) {
	wire.Slice(c, 1, &e.Targets)
	wire.Uint(c, 2, &e.FinalState)
	wire.Uint(c, 3, &e.Flags)
	wire.Uint(c, 4, &e.Reason)
	c.String(5, &e.Detail)
	wire.OptUint(c, 6, &e.Attempt)
	wire.Uint(c, 7, &e.Grace)
	c.Bool(8, &e.EvenInGrace)
}

// Code implements wire.Message.
func (u *Update) Code(c *wire.Coder) {
	wire.Struct(c, 1, &u.Target)
	wire.Pointer(c, 2, &u.Request)
	wire.OptUint(c, 3, &u.Hold)
	wire.OptUint(c, 4, &u.Priority)
	wire.Pointer(c, 5, &u.Deps)
	wire.OptUint(c, 6, &u.Limit)
	wire.OptUint(c, 7, &u.Throttle)
	wire.OptString(c, 8, &u.Account)
	wire.OptString(c, 9, &u.QOS)
	wire.OptString(c, 10, &u.Comment)
	wire.OptString(c, 11, &u.Notice)
	wire.Ints(c, 12, &u.KeepNodes)
	c.Bool(13, &u.ResetAccrueTime)
	c.Bool(14, &u.Split)
	wire.Uint(c, 15, &u.Stopped)
	c.Bool(16, &u.SetLicenses)
	wire.Slice(c, 17, &u.Licenses)
}

// Code implements wire.Message.
func (d *Dependencies) Code(c *wire.Coder) {
	wire.Slice(c, 1, &d.List)
	c.Bool(2, &d.Any)
}

// Code implements wire.Message.
func (r *Requeue) Code(c *wire.Coder) {
	wire.Slice(c, 1, &r.Targets)
	wire.Uint(c, 2, &r.Hold)
	c.Bool(3, &r.Special)
	c.String(4, &r.Detail)
	wire.Int(c, 5, &r.Begin)
}

// Code implements wire.Message.
func (s *Suspend) Code(c *wire.Coder) {
	wire.Slice(c, 1, &s.Targets)
	c.Bool(2, &s.Resume)
	c.Bool(3, &s.Preempt)
}

// Code implements wire.Message.
func (s *Start) Code(c *wire.Coder) {
	wire.Uint(c, 1, &s.Job)
	wire.Uint(c, 2, &s.Task)
	wire.Struct(c, 3, &s.Alloc)
	wire.Uint(c, 4, &s.Limit)
	wire.Pointer(c, 5, &s.WaitTimes)
}

// Code implements wire.Message.
func (s *StartHet) Code(c *wire.Coder) {
	wire.Slice(c, 1, &s.Components)
}

// Code implements wire.Message.
func (n *NodeRegister) Code(c *wire.Coder) {
	c.String(1, &n.Name)
	c.String(2, &n.BootID)
	c.String(3, &n.Journal)
	wire.Int(c, 4, &n.BootTime)
	wire.Int(c, 5, &n.Started)
	wire.Texts(c, 6, &n.Address)
	wire.Uint(c, 7, &n.Port)
	c.String(8, &n.HostName)
	c.String(9, &n.OS)
	c.String(10, &n.Arch)
	c.String(11, &n.Version)
	wire.Struct(c, 12, &n.Found)
	wire.Struct(c, 13, &n.Gres)
	wire.Slice(c, 14, &n.Running)
	c.String(15, &n.Problem)
}

// Code implements wire.Message.
func (a *AttemptID) Code(c *wire.Coder) {
	wire.Uint(c, 1, &a.Job)
	wire.Uint(c, 2, &a.Attempt)
}

// Code implements wire.Message.
func (n *NodeUnresponsive) Code(c *wire.Coder) {
	wire.Ints(c, 1, &n.Nodes)
	c.Bool(2, &n.Down)
	c.Bool(3, &n.Responding)
	c.String(4, &n.Reason)
	wire.Uint(c, 5, &n.ExpiredLease)
}

// Code implements wire.Message.
func (n *UpdateNodes) Code(c *wire.Coder) {
	wire.Texts(c, 1, &n.Names)
	c.String(2, &n.State)
	wire.OptString(c, 3, &n.Reason)
	wire.OptUint(c, 4, &n.Weight)
	wire.Texts(c, 5, &n.Features)
	c.Bool(6, &n.SetFeatures)
	wire.OptString(c, 7, &n.Comment)
	wire.OptString(c, 8, &n.Extra)
	c.Bool(9, &n.SetActive)
	wire.Texts(c, 10, &n.Active)
}

// Code implements wire.Message.
func (r *Reboot) Code(c *wire.Coder) {
	wire.Texts(c, 1, &r.Names)
	c.String(2, &r.Reason)
	c.Bool(3, &r.ASAP)
	c.Bool(4, &r.Force)
	c.Bool(5, &r.Resume)
	c.Bool(6, &r.Down)
	wire.Ints(c, 7, &r.Issue)
	wire.Ints(c, 8, &r.TimedOut)
}

// Code implements wire.Message.
func (r *AttemptReport) Code(c *wire.Coder) {
	wire.Uint(c, 1, &r.Job)
	wire.Uint(c, 2, &r.Attempt)
	c.String(3, &r.Node)
	c.String(4, &r.BootID)
	c.Bool(5, &r.Ended)
	wire.Struct(c, 6, &r.Result)
	c.Bool(7, &r.OOM)
	c.Bool(8, &r.TimedOut)
	c.Bool(9, &r.Released)
	c.Bool(10, &r.Failed)
	c.String(11, &r.Detail)
	wire.Int(c, 12, &r.At)
	wire.Int(c, 13, &r.NotAfter)
	c.String(14, &r.DrainReason)
	c.Bool(15, &r.Staged)
	c.Uint64(16, &r.Joules)
}

// Code implements wire.Message.
func (t *Tick) Code(c *wire.Coder) {
}

// Code implements wire.Message.
func (p *Purge) Code(c *wire.Coder) {
	wire.Ints(c, 1, &p.Jobs)
}

// Code implements wire.Message.
func (o *AckOutbox) Code(c *wire.Coder) {
	c.Uint64(1, &o.Through)
}

// Code implements wire.Message.
func (r *SetReservation) Code(c *wire.Coder) {
	c.Bool(1, &r.Delete)
	c.Bool(2, &r.Create)
	wire.Struct(c, 3, &r.Value)
	c.Bool(4, &r.HoldJobs)
}

// Code implements wire.Message.
func (p *SetPartition) Code(c *wire.Coder) {
	wire.Struct(c, 1, &p.Value)
	c.Bool(2, &p.Create)
	c.Bool(3, &p.Delete)
}

// Code implements wire.Message.
func (r *Reprioritize) Code(c *wire.Coder) {
	wire.Slice(c, 1, &r.List)
}

// Code implements wire.Message.
func (p *JobPriority) Code(c *wire.Coder) {
	wire.Uint(c, 1, &p.Job)
	wire.Uint(c, 2, &p.Priority)
	c.Bool(3, &p.SetNice)
	wire.Int(c, 4, &p.Nice)
	wire.Ints(c, 5, &p.Offsets)
}

// Code implements wire.Message.
func (a *UpdateRegistry) Code(c *wire.Coder) {
	c.Uint64(1, &a.BaseSerial)
	wire.Slice(c, 2, &a.Changes)
}

// Code implements wire.Message.
func (r *registryRecord) Code(c *wire.Coder) {
	change := toChange(r.Message)
	change.Code(c)
}

// Code implements wire.Message.
func (a *StartAccrual) Code(c *wire.Coder) { wire.Ints(c, 1, &a.Jobs) }

// Code implements wire.Message.
func (a *resultRow) Code(c *wire.Coder) {
	c.Fixed(1, a.id[:])
	wire.Int(c, 2, &a.at)
	wire.Uint(c, 3, &a.result.Code)
	c.String(4, &a.result.Text)
	wire.Ints(c, 5, &a.result.Jobs)
	skipped := make([]skipCodec, len(a.result.Skipped))
	for i, s := range a.result.Skipped {
		skipped[i] = skipCodec{s}
	}
	wire.Slice(c, 6, &skipped)
	if c.Decoding() && len(skipped) > 0 {
		a.result.Skipped = make([]Skip, len(skipped))
		for i, s := range skipped {
			a.result.Skipped[i] = s.skip
		}
	}
	wire.Uint(c, 7, &a.result.Step)
}

// skipCodec wraps Skip for wire encoding. Skip cannot have a Code method because it has a field of
// that name.
type skipCodec struct{ skip Skip }

// Code implements wire.Message.
func (s *skipCodec) Code(c *wire.Coder) {
	wire.Uint(c, 1, &s.skip.Job)
	wire.Uint(c, 2, &s.skip.Code)
	c.String(3, &s.skip.Text)
}

// Code implements wire.Message.
func (n *AuditEvent) Code(c *wire.Coder) { wire.Slice(c, 1, &n.Parts) }

// Code implements wire.Message.
func (v *Configuration) Code(c *wire.Coder) {
	c.Uint64(1, &v.Serial)
	wire.Int(c, 2, &v.At)
	wire.Struct(c, 3, &v.By)
	c.Bool(4, &v.Forced)
	c.Uint64(5, &v.RollbackTo)
	c.String(6, &v.Source)
}

// Code implements wire.Message.
func (f *SetNodeConfigStatus) Code(c *wire.Coder) {
	c.Uint64(1, &f.Serial)
	wire.Ints(c, 2, &f.Stale)
	wire.Ints(c, 3, &f.Current)
}

// Code implements wire.Message.
func (c *AmendHistory) Code(w *wire.Coder) { c.Correction.Code(w) }

// Code implements wire.Message.
func (t *Crontab) Code(c *wire.Coder) {
	wire.Uint(c, 1, &t.UID)
	c.String(2, &t.Text)
}

// Code implements wire.Message.
func (s *SetCrontab) Code(c *wire.Coder) {
	wire.Struct(c, 1, &s.Table)
	wire.Slice(c, 2, &s.Jobs)
}

// Code implements wire.Message.
func (i *ImportJobs) Code(c *wire.Coder) {
	wire.Slice(c, 1, &i.Jobs)
	c.Bool(2, &i.Charge)
	wire.Slice(c, 3, &i.Events)
}

// Code implements wire.Message.
func (d *QueueLimitMail) Code(c *wire.Coder) { wire.Slice(c, 1, &d.List) }

// Code implements wire.Message.
func (l *LimitMail) Code(c *wire.Coder) {
	wire.Uint(c, 1, &l.Job)
	wire.Uint(c, 2, &l.Attempt)
	wire.Uint(c, 3, &l.Events)
}

// Code implements wire.Message.
func (d *AckMail) Code(c *wire.Coder) { wire.Ints(c, 1, &d.Numbers) }

// Code implements wire.Message.
func (p *UpdatePromises) Code(c *wire.Coder) {
	wire.Slice(c, 1, &p.Set)
	wire.Ints(c, 2, &p.Drop)
	wire.Slice(c, 3, &p.Delayed)
}

// Code implements wire.Message.
func (p *PromisedStart) Code(c *wire.Coder) {
	wire.Uint(c, 1, &p.Job)
	wire.Int(c, 2, &p.Start)
	wire.Slice(c, 3, &p.Nodes)
	wire.Uint(c, 4, &p.Task)
	c.String(5, &p.Partition)
	wire.Slice(c, 6, &p.Licenses)
	c.Uint64(7, &p.Fingerprint)
	wire.Uint(c, 8, &p.Limit)
	c.Uint64(9, &p.Rank)
	wire.Slice(c, 10, &p.NextTasks)
	c.Bool(11, &p.HasPreempted)
}

// Code implements wire.Message.
func (p *PromisedTask) Code(c *wire.Coder) {
	wire.Uint(c, 1, &p.Task)
	wire.Int(c, 2, &p.Start)
	wire.Slice(c, 3, &p.Nodes)
	wire.Slice(c, 4, &p.Licenses)
	wire.Uint(c, 5, &p.Limit)
}

// Code implements wire.Message.
func (s *PromisedShare) Code(c *wire.Coder) {
	wire.Uint(c, 1, &s.Node)
	wire.Uint(c, 2, &s.Tasks)
	wire.Uint(c, 3, &s.CPUs)
	wire.Uint(c, 4, &s.Cores)
	c.Uint64(5, &s.MemoryMB)
	wire.Ints(c, 6, &s.Gres)
	c.Uint64(7, &s.Booked)
}

// Code implements wire.Message.
func (d *PromiseDelay) Code(c *wire.Coder) {
	wire.Uint(c, 1, &d.Job)
	wire.Int(c, 2, &d.From)
	wire.Int(c, 3, &d.To)
	c.String(4, &d.Cause)
}

// Code implements wire.Message.
func (r *SetTimeLimits) Code(c *wire.Coder) { wire.Slice(c, 1, &r.List) }

// Code implements wire.Message.
func (n *JobTimeLimit) Code(c *wire.Coder) {
	wire.Uint(c, 1, &n.Job)
	wire.Uint(c, 2, &n.Limit)
}

// Code implements wire.Message.
func (r *SetRetention) Code(c *wire.Coder) { wire.Struct(c, 1, &r.From) }

// Code implements wire.Message.
func (h *snapshotHeader) Code(c *wire.Coder) {
	wire.Uint(c, 1, &h.format)
	c.Uint64(2, &h.index)
	wire.Int(c, 3, &h.now)
	c.Fixed(4, h.hash[:])
	wire.Struct(c, 5, &h.counts)
	wire.Ints(c, 6, &h.order)
	c.Uint64(7, &h.jobs)
}

// Code implements wire.Message.
func (n *counters) Code(c *wire.Coder) {
	wire.Uint(c, 1, &n.Job)
	wire.Uint(c, 2, &n.Node)
	c.Uint64(3, &n.SLUID)
	c.Uint64(4, &n.Outbox)
	c.Uint64(5, &n.Result)
	wire.Uint(c, 6, &n.Priority)
	wire.Uint(c, 7, &n.Version)
	c.Uint64(8, &n.Mail)
	c.Uint64(9, &n.MailDropped)
	wire.Int(c, 10, &n.UsageAt)
	wire.Int(c, 11, &n.UsageReset)
	c.Uint64(12, &n.JobCompCursor)
	wire.Struct(c, 13, &n.Retention)
}

// Code implements wire.Message.
func (s *StepCreate) Code(c *wire.Coder) {
	wire.Uint(c, 1, &s.Job)
	wire.Uint(c, 2, &s.Attempt)
	wire.Struct(c, 3, &s.Step)
	c.Bool(4, &s.KeepID)
	c.Bool(5, &s.EvenInGrace)
}

// Code implements wire.Message.
func (s *StepEnd) Code(c *wire.Coder) {
	wire.Uint(c, 1, &s.Job)
	wire.Uint(c, 2, &s.Attempt)
	wire.Uint(c, 3, &s.Step)
	wire.Uint(c, 4, &s.ExitCode)
	wire.Uint(c, 5, &s.Signal)
	wire.Struct(c, 6, &s.Usage)
	wire.Int(c, 7, &s.At)
	wire.Slice(c, 8, &s.Ranges)
}

// Code implements wire.Message.
func (s *StepCancel) Code(c *wire.Coder) {
	wire.Uint(c, 1, &s.Job)
	wire.Uint(c, 2, &s.Attempt)
	wire.Uint(c, 3, &s.Step)
	c.Bool(4, &s.TimedOut)
}

// Code implements wire.Message.
func (s *SetStepLimit) Code(c *wire.Coder) {
	wire.Uint(c, 1, &s.Job)
	wire.Uint(c, 2, &s.Attempt)
	wire.Uint(c, 3, &s.Step)
	wire.Uint(c, 4, &s.OldLimit)
	wire.Uint(c, 5, &s.Limit)
}

// Code implements wire.Message.
func (s *CompleteAllocation) Code(c *wire.Coder) {
	wire.Uint(c, 1, &s.Job)
	wire.Uint(c, 2, &s.Attempt)
	wire.Uint(c, 3, &s.ExitCode)
	wire.Uint(c, 4, &s.Signal)
}

// Code implements wire.Message.
func (t *SetJobCompCursor) Code(c *wire.Coder) { c.Uint64(1, &t.Next) }

// Code implements wire.Message.
func (t *Trust) Code(c *wire.Coder) {
	wire.Slice(c, 1, &t.Tokens)
	wire.Slice(c, 2, &t.Revocations)
}

// Code implements wire.Message.
func (t *JoinToken) Code(c *wire.Coder) {
	c.Uint64(1, &t.ID)
	c.Bytes(2, &t.Hash)
	c.String(3, &t.Role)
	c.String(4, &t.Names)
	wire.Texts(c, 5, &t.Subnets)
	wire.Uint(c, 6, &t.MaxUses)
	wire.Uint(c, 7, &t.Used)
	wire.Int(c, 8, &t.Created)
	wire.Int(c, 9, &t.Expires)
	c.String(10, &t.CreatedBy)
}

// Code implements wire.Message.
func (r *Revocation) Code(c *wire.Coder) {
	c.String(1, &r.Role)
	c.String(2, &r.Name)
	wire.Int(c, 3, &r.Through)
}

// Code implements wire.Message.
func (t *ChangeTrust) Code(c *wire.Coder) {
	wire.Pointer(c, 1, &t.Create)
	c.Uint64(2, &t.Delete)
	wire.Pointer(c, 3, &t.Use)
	wire.Pointer(c, 4, &t.Revoke)
}

// Code implements wire.Message.
func (u *TokenUse) Code(c *wire.Coder) {
	c.Uint64(1, &u.ID)
	c.Bytes(2, &u.Hash)
	c.String(3, &u.Name)
}

// Code implements wire.Message.
func (d *DecayUsage) Code(c *wire.Coder) { wire.Int(c, 1, &d.Reset) }
