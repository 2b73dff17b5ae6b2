package convert

import (
	"muster/api"
	v1 "muster/api/v1"
	"muster/job"
)

// Quotas converts the controller's records.
func Quotas(records []api.QuotaRecord) v1.List[v1.Quota] {
	quotas := make([]v1.Quota, len(records))
	for i, r := range records {
		quotas[i] = v1.Quota{
			Account: r.Account, Parent: r.Parent, TRES: r.TRES, Depth: int(r.Depth),
			Guaranteed: r.Guaranteed, Used: r.Used, Blocked: r.Blocked, Borrowed: r.Borrowed, Lent: r.Lent, Capacity: r.Capacity,
		}
		if n, ok := r.Limit.Get(); ok {
			quotas[i].Limit = &n
		}
	}
	return v1.NewList(quotas)
}

// JobStanding converts the controller's record. It returns nil for nil.
func JobStanding(s *job.Standing) *v1.JobStanding {
	if s == nil {
		return nil
	}
	standing := &v1.JobStanding{Cover: s.Cover.String(), Charges: []v1.JobCharge{}, ReclaimableTime: Time(s.ReclaimableAt())}
	for _, c := range s.Charges {
		standing.Charges = append(standing.Charges, v1.JobCharge(c))
	}
	return standing
}

// QuotaJobs converts the controller's records.
func QuotaJobs(records []api.QuotaJobRecord) v1.List[v1.QuotaJob] {
	jobs := make([]v1.QuotaJob, len(records))
	for i, r := range records {
		jobs[i] = v1.QuotaJob{ID: r.Job, User: r.User, Account: r.Account, JobStanding: *JobStanding(&r.Standing)}
	}
	return v1.NewList(jobs)
}
