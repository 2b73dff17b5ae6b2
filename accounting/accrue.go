package accounting

// Accrues tells how many more waiting jobs like the one of an ask may gather age
// (resource_limits of Slurm's documents, GrpJobsAccrue): the smallest limit of its own
// QOS says so, else that of the nearest association which has one. Of those above the
// job's own only GrpJobsAccrue counts, since MaxJobsAccrue is handed down. limited is false if
// there is no limit. The QOS of a partition has no say.
func (r *Rules) Accrues(uses Uses, k *LimitRequest) (room uint64, limited bool) {
	if !r.Limits {
		return 0, false
	}
	c := &check{rules: r, uses: uses, ask: k}
	least := Bound(0)
	look := func(b Bound, of func(*Level) InUse, l *Level) {
		if b == 0 || least != 0 && least <= b {
			return
		}
		n, _ := b.Get()
		use := of(l)
		least = b
		room = n - min(n, use.Accruing)
	}
	if q := r.Book.QOSNamed(k.QOS); q != nil {
		l := &Level{QOS: q}
		look(q.Limits.GrpJobsAccrue, c.useOf, l)
		look(q.PerAccount.JobsAccrue, c.useOfAccount, l)
		look(q.PerUser.JobsAccrue, c.useOfUser, l)
	}
	own := r.Book.Of(k.Account, k.User, k.Partition)
	for a := own; a != nil && least == 0; a = r.Book.Above(a) {
		l := &Level{Assoc: a}
		look(a.Limits.GrpJobsAccrue, c.useOf, l)
		if a == own {
			look(r.Book.Effective(a).MaxJobsAccrue, c.useOf, l)
		}
	}
	return room, least != 0
}
