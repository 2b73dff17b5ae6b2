package cycle

import (
	"cmp"
	"sort"

	"muster/job"
	"muster/sched/limits"
	"muster/sched/quota"
	"muster/sched/view"
)

// Claim is a pending job's right to take resources back.
type Claim struct {
	quota.Claim
	From job.Time // when its guarantee has room for it
	// Displaces is set if the job has the claim only in place of less urgent jobs of its account.
	Displaces bool
}

// Exists is false for a job that may take nothing back.
func (cl Claim) Exists() bool { return cl.Strength != quota.NoClaim }

// maxFailedClaims bounds how often an account's borrowers are tested for a claim again. They have one only
// if a job ahead was planned later than orderByGuarantees assumed, which the next cycle knows.
const maxFailedClaims = 128

// ClaimOf returns the claim of a job's next task, after all that the cycle has booked so far.
func (g *Guarantees) ClaimOf(j *Candidate) Claim {
	if !g.ApplyTo(j) {
		return Claim{}
	}
	t := g.teamOf(j)
	if t.failedClaims >= maxFailedClaims && !j.Entry.Guaranteed && t.next != j.ID() {
		return Claim{}
	}
	cl, _ := g.ClaimNow(j)
	if !cl.Exists() && t.next == j.ID() {
		cl, _ = g.claimLater(j)
	}
	if !cl.Exists() {
		t.failedClaims++
	}
	return cl
}

// ClaimNow returns the claim of a job that starts now and, if there is one, the charge that it covers.
func (g *Guarantees) ClaimNow(j *Candidate) (Claim, *quota.Job) {
	c := g.cycle
	qos := j.Pending.Info.Subject.QOS
	urgency := quota.UrgencyOf(c.View, qos)
	if !g.HasRoom(j, c.Now, urgency) {
		return Claim{}, nil
	}
	t := g.teamOf(j)
	key := claimKey{class: j.Classes[0], qos: qos, reclaimable: j.Pending.Job.Request.IsRequeueable()}
	if t.unclaimed[key] {
		return Claim{}, nil
	}
	cl, charge := g.ClaimAt(j, c.Now, 0)
	if cl.Exists() || j.IsHeterogeneous() {
		return cl, charge
	}
	if urgency > 0 {
		cl, charge = g.ClaimAt(j, c.Now, urgency)
	}
	t.unclaimed[key] = !cl.Exists()
	return cl, charge
}

// claimLater is like ClaimNow for the first time at which the end of other jobs gives the job a claim.
func (g *Guarantees) claimLater(j *Candidate) (cl Claim, charge *quota.Job) {
	g.firstEndThat(j, func(t job.Time) bool {
		then, use := g.ClaimAt(j, t, 0)
		if then.Exists() {
			cl, charge = then, use
		}
		return then.Exists()
	})
	return cl, charge
}

// firstEndThat bisects the ends of the jobs that compete for a job's guarantee, and returns the last
// that has passed the test, or Never.
func (g *Guarantees) firstEndThat(j *Candidate, test func(job.Time) bool) job.Time {
	t := g.teamOf(j)
	defer func(failed int) { t.failedSteers = failed }(t.failedSteers) // half of the tests are meant to fail
	ends := g.Ledger.Ends(j.Account())
	first := sort.Search(len(ends), func(i int) bool {
		t.failedSteers = 0
		return test(ends[i])
	})
	return append(ends, view.Never)[first]
}

// ClaimAt returns the strongest claim that a job can have on any nodes, from a time on. urgency is the
// job's if it is to displace less urgent jobs, and otherwise 0.
func (g *Guarantees) ClaimAt(j *Candidate, start job.Time, urgency uint32) (Claim, *quota.Job) {
	if !g.HasRoom(j, start, urgency) {
		return Claim{}, nil
	}
	var best quota.Claim
	var bestCharge *quota.Job
	for best.Strength < quota.FullClaim {
		charge := g.ExpectedCharge(j, start, g.HasStrength(best.Strength+1).displacing(urgency > 0))
		if charge == nil {
			break
		}
		charge.Displaces = urgency > 0
		stronger := g.Ledger.ClaimOf(charge)
		if stronger.Strength == quota.NoClaim {
			break
		}
		best, bestCharge = stronger, charge
	}
	return Claim{Claim: best, From: start, Displaces: urgency > 0 && bestCharge != nil}, bestCharge
}

// HasRoom is quota.Ledger.HasRoom for a job that starts at the given time.
func (g *Guarantees) HasRoom(j *Candidate, start job.Time, urgency uint32) bool {
	return g.Ledger.HasRoom(j.Account(), g.MinimumUse(j), start, view.EndOf(start, j.Classes[0].Limit), urgency)
}

// UsableClaim returns a job's claim and charge. It makes the first job of each account that would have a
// claim later the account's next.
func (g *Guarantees) UsableClaim(j *Candidate) (Claim, *quota.Job) {
	if !g.ApplyTo(j) {
		return Claim{}, nil
	}
	cl, charge := g.ClaimNow(j)
	if cl.Exists() && g.MayUseClaim(j, cl) {
		return cl, charge
	}
	t := g.teamOf(j)
	if cl.Exists() || t.next != 0 || t.failedWaits >= maxFailedWaits || !g.HasRoom(j, limits.FarFuture, 0) || !g.MayUseClaim(j, Claim{}) {
		return Claim{}, nil
	}
	if cl, charge = g.claimLater(j); cl.Exists() {
		t.next = j.ID()
	} else {
		t.failedWaits++
	}
	return cl, charge
}

// MayUseClaim reports whether a job waits for nothing that its claim cannot get it. Other jobs must
// not tie up their account's guarantee.
func (g *Guarantees) MayUseClaim(j *Candidate, cl Claim) bool {
	c := g.cycle
	for i, cp := range j.Classes {
		p := &j.Components[i]
		if len(c.CheckRules(p, cp)) > 0 || c.Finder.Infeasible(c.QueryFor(cp, nil, false)) != nil {
			return false
		}
		if !cl.Displaces && !p.Summary.Terminating && c.Limits.CheckMinimum(p, cp).IsSet() {
			return false
		}
	}
	return true
}

// ClaimIfPending returns the claim that a running job would have if it asked for its allocation anew.
func (g *Guarantees) ClaimIfPending(j *job.Job) Claim {
	ledger := g.Ledger
	running := ledger.Running(cmp.Or(j.Het.Leader, j.ID))
	if running == nil {
		return Claim{}
	}
	wanted := running.Clone()
	wanted.Start = g.cycle.Now
	defer ledger.Unbook(running)()
	if cl := (Claim{Claim: ledger.ClaimOf(wanted)}); cl.Exists() {
		return cl
	}
	wanted.Displaces = true
	return Claim{Claim: ledger.ClaimOf(wanted), Displaces: true}
}
