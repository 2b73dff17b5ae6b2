package slurmrest

import (
	"net/http"
	"slices"
	"time"

	"muster/api"
	"muster/api/viewrpc"
	"muster/ctld/http/httprpc"
	"muster/job"
	"muster/partition"
	"muster/slurm/dataparser"
)

// readOperations returns the operations that change nothing.
func readOperations() []operation {
	const get = http.MethodGet
	polling := []string{"update_time", "flags"}
	return append([]operation{
		{method: get, path: "/slurm/ping", summary: "List the controllers and their status", result: examplePing(dataparser.WritePing), handle: getPing(dataparser.WritePing)},
		{method: get, path: "/slurm/diag", summary: "Get the statistics of sdiag", result: exampleStats(dataparser.WriteStats), handle: getStats(dataparser.WriteStats)},
		{method: get, path: "/slurm/jobs", summary: "List pending, running and recently finished jobs", query: polling, result: exampleJobs, handle: getJobs},
		{method: get, path: "/slurm/jobs/state", summary: "List only the IDs and states of jobs", query: []string{"job_id"}, result: exampleJobStates, handle: getJobStates},
		{method: get, path: "/slurm/job/{job_id}", summary: "Get a job, or all tasks or components of a job", query: polling, result: exampleJobs, handle: getJob},
		{method: get, path: "/slurm/nodes", summary: "List nodes", query: polling, result: exampleNodes, handle: getNodes},
		{method: get, path: "/slurm/node/{node_name}", summary: "Get a node", query: polling, result: exampleNodes, handle: getNode},
		{method: get, path: "/slurm/resources/{job_id}", summary: "Get a job's cores, memory and GRES on each node", result: exampleResources, since: dataparser.V44, handle: getJobResources},
		{method: get, path: "/slurm/partitions", summary: "List partitions", query: polling, result: examplePartitions, handle: getPartitions},
		{method: get, path: "/slurm/partition/{partition_name}", summary: "Get a partition", query: polling, result: examplePartitions, handle: getPartitions},
		{method: get, path: "/slurm/reservations", summary: "List reservations", query: []string{"update_time"}, result: exampleReservations, handle: getReservations},
		{method: get, path: "/slurm/reservation/{reservation_name}", summary: "Get a reservation", query: []string{"update_time"}, result: exampleReservations, handle: getReservations},
		{method: get, path: "/slurm/licenses", summary: "List licenses", result: exampleLicenses, handle: getLicenses},
		{method: get, path: "/slurm/shares", summary: "List fair shares and usage", query: []string{"accounts", "users"}, result: exampleShares, handle: getShares},
	}, accountingOperations()...)
}

func getPing(write func(*dataparser.Writer, *api.PingReply, int64)) func(*call) error {
	return func(c *call) error {
		start := time.Now()
		var reply api.PingReply
		if err := invoke(c, api.MethodPing.At(api.ReadLinearizable), nil, &reply); err != nil {
			return err
		}
		latency := time.Since(start)
		c.reply(func(w *dataparser.Writer) { write(w, &reply, latency.Microseconds()) })
		return nil
	}
}

func getStats(write func(*dataparser.Writer, *api.StatsReply)) func(*call) error {
	return func(c *call) error {
		var reply api.StatsReply
		if err := invoke(c, api.MethodStats, nil, &reply); err != nil {
			return err
		}
		c.reply(func(w *dataparser.Writer) { write(w, &reply) })
		return nil
	}
}

// maxUnchangedAge is the age of an update_time at which a list is sent even if it is unchanged. It bounds
// the staleness of measurements, such as a node's load, which do not count as changes.
const maxUnchangedAge = 100 * time.Second

// checkUpdateTime evaluates the parameters of a request that polls a list, such as "jobs". It returns the
// last_update for the response, and must be called before the list is read.
func (c *call) checkUpdateTime(list string) (lastUpdate job.Time, isUnchanged bool, err error) {
	p := queryParser{values: c.query}
	since := p.time("update_time")
	p.checkShowFlags()
	if p.err != nil {
		return 0, false, p.err
	}
	change, err := httprpc.View(c.request.Context(), c.client, viewrpc.MethodLastChange, &viewrpc.LastChangeQuery{List: list})
	if err != nil {
		return 0, false, err
	}
	now := change.Now
	if change.Changed < since && since > now.Add(-maxUnchangedAge) {
		return min(since, now), true, nil
	}
	return now, false, nil
}

// replyNotModified is slurmrestd's response for any unchanged list other than the jobs, and for a write
// that finds nothing to add or delete.
func (c *call) replyNotModified() error {
	c.response.WriteHeader(http.StatusNotModified)
	return nil
}

// replyNotFound reports a missing record with status 404, which clients test for.
func (c *call) replyNotFound(err error) error {
	c.addError(err)
	c.replyWithStatus(http.StatusNotFound, nil)
	return nil
}

// jobFields are the parts of a job record that the documents of /slurm show.
const jobFields = api.JobAll &^ api.JobSteps

func getJobs(c *call) error {
	lastUpdate, isUnchanged, err := c.checkUpdateTime("jobs")
	if err != nil {
		return err
	}
	if isUnchanged {
		c.warnf("update_time", "No job changes since update_time[%s]", c.query.Get("update_time"))
		c.reply(func(w *dataparser.Writer) { dataparser.WriteJobList(w, &api.JobList{Now: lastUpdate}) })
		return nil
	}
	return c.stream(func(w *dataparser.Writer) error {
		err := writeJobs(c, w, api.MethodJobs, &api.JobQuery{Fields: jobFields, AnyState: true}, dataparser.WriteJobElements)
		dataparser.WriteJobsTrailer(w, lastUpdate)
		return err
	})
}

func getJobStates(c *call) error {
	p := queryParser{values: c.query}
	query := &api.JobQuery{Jobs: p.jobs("job_id"), AnyState: true}
	if p.err != nil {
		return p.err
	}
	return c.stream(func(w *dataparser.Writer) error {
		return writeJobs(c, w, api.MethodJobs, query, dataparser.WriteJobStateElements)
	})
}

// findJob returns the records of the job in the path of the request. There is at least one.
func (c *call) findJob(fields api.JobFields) (*api.JobList, error) {
	refs, err := c.jobsInPath()
	if err != nil {
		return nil, err
	}
	if refs[0].HasStep {
		c.warnf("job_id", "Job steps are not supported for job searches. Showing whole job instead.")
	}
	var list api.JobList
	err = invoke(c, api.MethodJobs, &api.JobQuery{Fields: fields, Jobs: refs, AnyState: true}, &list)
	if err != nil && api.CodeOf(err) != api.CodeNoSuchJob {
		return nil, err
	}
	if len(list.Jobs) == 0 { // a private job must look like a missing job
		return nil, errorf(api.CodeNoSuchJob, "job_id", "Unable to query JobId=%s", c.request.PathValue("job_id"))
	}
	return &list, nil
}

// checkRecordQuery validates the parameters of a request for a job or node. As in slurmrestd, the record
// is returned whatever update_time is.
func (c *call) checkRecordQuery() error {
	p := queryParser{values: c.query}
	p.time("update_time")
	p.checkShowFlags()
	return p.err
}

func getJob(c *call) error {
	if err := c.checkRecordQuery(); err != nil {
		return err
	}
	list, err := c.findJob(jobFields)
	if err != nil {
		return err
	}
	c.reply(func(w *dataparser.Writer) {
		w.List("jobs", func() { dataparser.WriteJobElements(w, list) })
		dataparser.WriteJobsTrailer(w, list.Now)
	})
	return nil
}

func getJobResources(c *call) error {
	list, err := c.findJob(api.JobAllocated)
	if err != nil {
		return err
	}
	r := &list.Jobs[0]
	if r.Alloc == nil || !r.State.IsActive() {
		return api.Reject(api.ErrState, api.CodeNotRunning)
	}
	var query api.NodeQuery
	for i := range r.Alloc.Nodes {
		query.Names = append(query.Names, r.Alloc.Nodes[i].Name)
	}
	var nodes api.NodeList
	if err := invoke(c, api.MethodNodes, &query, &nodes); err != nil {
		return err
	}
	shapes := map[string]partition.Hardware{}
	for i := range nodes.Nodes {
		shapes[nodes.Nodes[i].Name] = nodes.Nodes[i].Shape
	}
	c.reply(func(w *dataparser.Writer) { dataparser.WriteResourceLayout(w, r.Alloc.Nodes, shapes) })
	return nil
}

func getNodes(c *call) error {
	lastUpdate, isUnchanged, err := c.checkUpdateTime("nodes")
	if err != nil {
		return err
	}
	if isUnchanged {
		return c.replyNotModified()
	}
	var list api.NodeList
	if err := invoke(c, api.MethodNodes, &api.NodeQuery{}, &list); err != nil {
		return err
	}
	list.Now = lastUpdate
	c.reply(func(w *dataparser.Writer) { dataparser.WriteNodes(w, &list) })
	return nil
}

func getNode(c *call) error {
	if err := c.checkRecordQuery(); err != nil {
		return err
	}
	name := c.request.PathValue("node_name")
	var list api.NodeList
	if err := invoke(c, api.MethodNodes, &api.NodeQuery{Names: []string{name}}, &list); err != nil {
		return err
	}
	if len(list.Nodes) == 0 {
		return c.replyNotFound(errorf(api.CodeNodeName, "node_name", "Failure to query node %s", name))
	}
	c.reply(func(w *dataparser.Writer) { dataparser.WriteNodes(w, &list) })
	return nil
}

// namesInPath returns the value of a wildcard as a list of names, which is empty if the path lacks the
// wildcard.
func (c *call) namesInPath(wildcard string) []string {
	if name := c.request.PathValue(wildcard); name != "" {
		return []string{name}
	}
	return nil
}

func getPartitions(c *call) error {
	lastUpdate, isUnchanged, err := c.checkUpdateTime("partitions")
	if err != nil {
		return err
	}
	if isUnchanged {
		return c.replyNotModified()
	}
	names := c.namesInPath("partition_name")
	var list api.PartitionList
	if err := invoke(c, api.MethodPartitions, &api.PartitionQuery{Names: names}, &list); err != nil {
		return err
	}
	if len(names) > len(list.Partitions) {
		c.warnf("partition_name", "Unable to find partition %s", names[0])
	}
	c.reply(func(w *dataparser.Writer) { dataparser.WritePartitions(w, lastUpdate, &list) })
	return nil
}

func getReservations(c *call) error {
	lastUpdate, isUnchanged, err := c.checkUpdateTime("reservations")
	if err != nil {
		return err
	}
	if isUnchanged {
		return c.replyNotModified()
	}
	names := c.namesInPath("reservation_name")
	var list api.ReservationList
	if err := invoke(c, api.MethodReservations, &api.NameQuery{Names: names}, &list); err != nil {
		return err
	}
	if len(names) > len(list.Reservations) {
		return c.replyNotFound(errorf(api.CodeReservation, "reservation_name", "Unable to find reservation %s", names[0]))
	}
	list.Now = lastUpdate
	c.reply(func(w *dataparser.Writer) { dataparser.WriteReservations(w, &list) })
	return nil
}

func getLicenses(c *call) error {
	var list api.LicenseList
	if err := invoke(c, api.MethodLicenses, &api.NameQuery{}, &list); err != nil {
		return err
	}
	c.reply(func(w *dataparser.Writer) {
		dataparser.WriteLicenses(w, &list)
		w.SetNumber("last_update", time.Now().Unix())
	})
	return nil
}

func getShares(c *call) error {
	list, err := c.fetchAccounting(api.AccountingListQuery{Kinds: api.ListShares})
	if err != nil {
		return err
	}
	p := queryParser{values: c.query}
	keepMatches(&list.Shares, p.list("accounts"), func(s *api.ShareRecord) string { return s.Account })
	if users := p.list("users"); len(users) > 0 {
		// As in sshare, the rows of the accounts remain.
		list.Shares = slices.DeleteFunc(list.Shares, func(s api.ShareRecord) bool { return s.User != "" && !slices.Contains(users, s.User) })
	}
	c.reply(func(w *dataparser.Writer) { dataparser.WriteShares(w, list) })
	return nil
}
