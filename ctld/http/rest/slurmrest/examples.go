package slurmrest

import (
	"muster/accounting"
	"muster/api"
	"muster/gres"
	"muster/internal/bitset"
	"muster/job"
	"muster/partition"
	"muster/slurm/dataparser"
)

// The functions in this file write examples of responses, from which the OpenAPI description takes its
// schemas. Values do not matter, but each list of objects needs an element and each optional part must occur.

func exampleShare() job.Share {
	return job.Share{Node: 1, Name: "n1", CPUs: 1, Cores: bitset.Of(0), GRES: []job.GRESShare{{Name: gres.GPU, Count: 1}}}
}

func exampleJobList() *api.JobList {
	used := job.Resources{CPUs: 1, Nodes: 1}
	step := job.Step{State: job.Completed, Start: 1, End: 2, Nodes: []job.NodeID{1}, Tasks: 1, CPUs: 1, Usage: job.Usage{UserUS: 1, WrittenKB: 1}}
	started := api.JobRecord{ID: 1, State: job.Running, Requested: used, Used: used, Steps: []job.Step{step}}
	started.Alloc = &job.Allocation{CPUs: 1, Nodes: []job.Share{exampleShare()}}
	started.Period = &job.Period{Allocated: used, Terms: job.Terms{Requested: used}}
	return &api.JobList{Jobs: []api.JobRecord{started, {ID: 2, State: job.Pending, Period: &job.Period{}}}}
}

func exampleJobs(w *dataparser.Writer) {
	w.List("jobs", func() { dataparser.WriteJobElements(w, exampleJobList()) })
	dataparser.WriteJobsTrailer(w, 0)
}

func exampleJobStates(w *dataparser.Writer) {
	w.List("jobs", func() { dataparser.WriteJobStateElements(w, exampleJobList()) })
}

func exampleHistory(w *dataparser.Writer) {
	w.List("jobs", func() { dataparser.WriteAccountingElements(w, exampleJobList()) })
}

func exampleResources(w *dataparser.Writer) {
	dataparser.WriteResourceLayout(w, []job.Share{exampleShare()}, map[string]partition.Hardware{})
}

func exampleNodes(w *dataparser.Writer) {
	dataparser.WriteNodes(w, &api.NodeList{Nodes: []api.NodeRecord{{}}})
}

func examplePartitions(w *dataparser.Writer) {
	dataparser.WritePartitions(w, 0, &api.PartitionList{Partitions: []api.PartitionRecord{{}}})
}

func exampleReservations(w *dataparser.Writer) {
	dataparser.WriteReservations(w, &api.ReservationList{Reservations: []api.ReservationRecord{{}}})
}

func exampleReservationDescs(w *dataparser.Writer) {
	w.List("reservations", func() { w.Map("", func() { writeReservationDesc(w, &api.ReservationRecord{}) }) })
}

func exampleLicenses(w *dataparser.Writer) {
	dataparser.WriteLicenses(w, &api.LicenseList{Licenses: []api.LicenseRecord{{}}})
	w.SetNumber("last_update", 0)
}

func examplePing(write func(*dataparser.Writer, *api.PingReply, int64)) func(*dataparser.Writer) {
	return func(w *dataparser.Writer) { write(w, &api.PingReply{Controllers: []api.ControllerRecord{{}}}, 0) }
}

func exampleStats(write func(*dataparser.Writer, *api.StatsReply)) func(*dataparser.Writer) {
	calls := []api.StatsCall{{Method: api.MethodJobs.Name, Count: 1}, {Method: api.MethodAccounting.Name, Count: 1}}
	return func(w *dataparser.Writer) { write(w, &api.StatsReply{Calls: calls, Users: []api.StatsUser{{}}}) }
}

func exampleAccounting() *api.AccountingList {
	tres := accounting.TRESList{{Name: "cpu", Count: 1}}
	limits := accounting.Limits{GrpTRES: tres, GrpTRESMins: tres, GrpTRESRunMins: tres, MaxTRES: tres, MaxTRESMins: tres, MaxTRESPerNode: tres}
	member := accounting.MemberLimits{TRES: tres, TRESRunMins: tres}
	names := []string{"cpu"}
	return &api.AccountingList{
		Accounts:     []api.AccountRecord{{Account: accounting.Account{Coordinators: names}}},
		Users:        []api.UserRecord{{Coordinates: names}},
		Associations: []api.AssociationRecord{{Association: accounting.Association{Limits: limits}}},
		QOS:          []api.QOSRecord{{QOS: accounting.QOS{Limits: limits, PerUser: member, PerAccount: member, MinTRES: tres}}},
		Clusters:     []api.ClusterRecord{{TRES: tres}},
		TRES:         names,
		WCKeys:       []api.WCKeyRecord{{}},
		Shares:       []api.ShareRecord{{}},
	}
}

func exampleRecords(kind api.ListKinds) func(*dataparser.Writer) {
	return func(w *dataparser.Writer) { dataparser.WriteRecords(w, exampleAccounting(), kind) }
}

func exampleShares(w *dataparser.Writer) { dataparser.WriteShares(w, exampleAccounting()) }

func exampleConfig(w *dataparser.Writer) { writeAccountingConfig(w, exampleAccounting()) }

func exampleSubmission(w *dataparser.Writer) {
	writeSubmission(w, &api.SubmitReply{Jobs: []job.ID{1}})
}

func exampleKillStatus(w *dataparser.Writer) { writeKillStatus(w, []api.Failure{{}}) }

func exampleJobResults(key string) func(*dataparser.Writer) {
	return func(w *dataparser.Writer) { writeJobResults(w, key, []api.Failure{{Text: "failed"}}) }
}

func exampleRequeueStatus(w *dataparser.Writer) {
	w.List("status", func() { exampleJobResults("")(w) })
}
