package probe

import (
	"muster/job"
	"muster/partition/placement"
	"muster/sched/fit"
	"muster/sched/quota"
	"muster/sched/view"
)

// ReportGuarantees returns the balances of accounts and the standing of running jobs, from the ledger
// with which a cycle would begin. It does not read the view's pending jobs.
func ReportGuarantees(v *view.View, now job.Time) *quota.Report {
	ledger := quota.FromView(v, now, lazyFences(v, now))
	if ledger == nil {
		return &quota.Report{}
	}
	report := &quota.Report{Balances: map[string]map[string]quota.Balance{}, Jobs: map[quota.Attempt]*job.Standing{}}
	for _, tres := range ledger.TRES() {
		inService, _ := v.Capacity.Get(tres)
		report.Balances[tres] = ledger.Balances(tres, inService)
	}
	standings := map[*quota.Job]*job.Standing{}
	for i := range v.Nodes {
		for k := range v.Nodes[i].Allocs {
			a := &v.Nodes[i].Allocs[k]
			charge := ledger.Running(a.Leader())
			if charge == nil {
				continue
			}
			s := standings[charge]
			if s == nil {
				s = &job.Standing{Cover: ledger.StandingOf(charge).Strength.Cover(), Charges: ledger.Charges(charge.Whole())}
				standings[charge] = s
			}
			if charge.Reclaimable {
				minRunTime, _ := v.ReclaimTerms(a.Record)
				s.ExemptUntil = max(s.ExemptUntil, a.Record.Times.Start+job.Time(minRunTime)*view.Second)
			}
			report.Jobs[quota.Attempt{Job: a.Job, Number: a.Record.Attempt.Number}] = s
		}
	}
	return report
}

// lazyFences returns Finder.FenceOf without the cost of a Finder, unless some job has a fence.
func lazyFences(v *view.View, now job.Time) quota.FenceFunc {
	var f *fit.Finder
	return func(a *view.NodeAlloc) []placement.Assignment {
		if !a.ExclusiveTopo {
			return nil
		}
		if f == nil {
			f = fit.NewFinder(v, false)
			f.Begin(v, now)
		}
		return f.FenceOf(a)
	}
}
