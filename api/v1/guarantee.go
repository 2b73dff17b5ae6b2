package v1

// Quota is the balance of one account in one TRES.
type Quota struct {
	Account    string  `json:"account"`
	Parent     string  `json:"parent"`
	TRES       string  `json:"tres" example:"gres/gpu" doc:"The amounts are counts of this resource. As in sacctmgr, mem counts MiB."`
	Guaranteed uint64  `json:"guaranteed"`
	Used       uint64  `json:"used"`
	Blocked    uint64  `json:"blocked" doc:"The part of used that jobs make unusable without holding it."`
	Borrowed   uint64  `json:"borrowed"`
	Lent       uint64  `json:"lent"`
	Limit      *uint64 `json:"limit,omitempty" doc:"Omitted if the account has no GrpTRES for the TRES."`
	Capacity   uint64  `json:"cluster_capacity" doc:"The amount in service, without unhealthy devices."`

	Depth int `json:"depth" doc:"0 for the root account."`
}

// JobCharge is what a job counts against a guarantee of one TRES. Amounts of a TRES are counts in the unit of sacctmgr,
// which for mem is MiB.
type JobCharge struct {
	TRES    string `json:"tres" example:"gres/gpu" doc:"The amounts are counts of this resource. As in sacctmgr, mem counts MiB."`
	Count   uint64 `json:"count" doc:"0 if the job makes only a fraction of an accelerator unusable."`
	Blocked uint64 `json:"blocked" doc:"The part of count that the job makes unusable without holding it."`
}

// JobStanding is how guarantees regard a running job.
type JobStanding struct {
	Cover           string      `json:"cover" enum:"Covered,CoveredByParent,Borrowing"`
	Charges         []JobCharge `json:"charges" doc:"Of all components of a heterogeneous job."`
	ReclaimableTime Time        `json:"reclaimable_time,omitzero" doc:"From when another account can reclaim the job. Omitted if none can."`
}

// QuotaJob is a running job that counts against guarantees.
type QuotaJob struct {
	ID      string `json:"id" doc:"As squeue prints it."`
	User    string `json:"user"`
	Account string `json:"account"`
	JobStanding
}

// JobClaim is how guarantees regard a pending job.
type JobClaim struct {
	Cover      string    `json:"cover" enum:"Covered,CoveredByParent,Borrowing"`
	Later      bool      `json:"later" doc:"The job has that cover only once other jobs have ended."`
	CoverTime  Time      `json:"cover_time,omitzero" doc:"When that is. Omitted if one of them has no time limit."`
	Displaces  bool      `json:"displaces" doc:"The job has that cover in place of its account's jobs of a lower QOS."`
	Needs      []JobNeed `json:"needs"`
	Exceptions []string  `json:"exceptions,omitempty" doc:"Why a job with cover waits longer than a reclaim takes, such as NoRequeue or Overcommitted."`
}

// JobNeed compares the charge of a pending job with a guarantee.
type JobNeed struct {
	JobCharge
	Account    string `json:"account,omitempty" doc:"Has the guarantee. Omitted if its figures are private; they are then 0."`
	Guaranteed uint64 `json:"guaranteed" doc:"Without the guarantees of its sub-accounts."`
	Used       uint64 `json:"used"`
	Booked     uint64 `json:"booked" doc:"For pending jobs ahead."`
	Excess     uint64 `json:"excess" doc:"By how much the account would exceed its guarantee if the job started now."`
}

// JobWhyVictim is a running job that will make way for a pending one.
type JobWhyVictim struct {
	ID      string `json:"id" doc:"As squeue prints it."`
	Time    Time   `json:"time,omitzero" doc:"When it will be signaled. Omitted if that is imminent."`
	Moved   bool   `json:"moved" doc:"It will restart on other nodes at once."`
	Shrinks bool   `json:"shrinks,omitempty" doc:"It is elastic, and gives up only some nodes."`
}
