package accounting

// AccrueSlots returns how many more pending jobs like req may accrue age priority (Slurm's
// resource_limits document, GrpJobsAccrue). limited is false if no limit applies.
//
// The smallest limit of the job's QOS decides, or else that of the nearest association that has
// one. For ancestors of the job's association only GrpJobsAccrue counts, because MaxJobsAccrue is
// inherited. The partition QOS is ignored.
func (r *Rules) AccrueSlots(inUse InUseSource, req *LimitRequest) (slots uint64, limited bool) {
	if !r.Limits {
		return 0, false
	}
	c := &limitCheck{rules: r, inUse: inUse, req: req}
	tightest := Bound(0)
	consider := func(b Bound, useFor func(*Level) InUse, l *Level) {
		if b == 0 || tightest != 0 && tightest <= b {
			return
		}
		n, _ := b.Get()
		use := useFor(l)
		tightest = b
		slots = n - min(n, use.Accruing)
	}
	if q := r.Registry.LookupQOS(req.QOS); q != nil {
		l := &Level{QOS: q}
		consider(q.Limits.GrpJobsAccrue, c.levelUse, l)
		consider(q.PerAccount.JobsAccrue, c.qosAccountUse, l)
		consider(q.PerUser.JobsAccrue, c.qosUserUse, l)
	}
	own := r.assocFor(req)
	for a := own; a != nil && tightest == 0; a = r.Registry.ParentAssoc(a) {
		l := &Level{Assoc: a}
		consider(a.Limits.GrpJobsAccrue, c.levelUse, l)
		if a == own {
			consider(r.Registry.EffectiveLimits(a).MaxJobsAccrue, c.levelUse, l)
		}
	}
	return slots, tightest != 0
}
