package slurmrest

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"muster/api"
	"muster/internal/hostlist"
	"muster/internal/nss"
	"muster/job"
	"muster/slurm"
	"muster/slurm/acctfilter"
	"muster/slurm/dataparser"
	"muster/slurm/format"
)

// historySwitches returns the parameters that control how the records of jobs are shown.
func historySwitches() []string {
	return []string{
		"show_duplicates", "skip_steps", "disable_truncate_usage_time", "whole_hetjob", "disable_whole_hetjob",
		"disable_wait_for_result", "usage_time_as_submit_time", "show_batch_script", "show_job_environment",
	}
}

func historyParameters() []string {
	return append([]string{
		"account", "association", "cluster", "constraints", "exit_code", "groups", "job_name", "node", "partition", "qos",
		"reason", "reservation", "reservation_id", "state", "step", "users", "wckey", "start_time", "end_time",
		"scheduler_unset", "scheduled_on_submit", "scheduled_by_main", "scheduled_by_backfill", "job_started", "job_altered",
	}, historySwitches()...)
}

// historySearch selects accounting records of jobs.
type historySearch struct {
	query     api.AcctQuery
	filter    acctfilter.Filter
	clusters  []string
	exitCodes []string
	skipSteps bool
	scripts   bool
}

func getJobHistory(c *call) error {
	refs, err := c.jobsInPath()
	if err != nil {
		return err
	}
	return c.replyWithHistory(&historySearch{query: api.AcctQuery{Filter: api.JobQuery{Jobs: refs}, Duplicates: true}})
}

func getHistory(c *call) error {
	if len(c.query) == 0 {
		return c.replyWithHistory(&historySearch{query: api.AcctQuery{Duplicates: true}})
	}
	p := &queryParser{values: c.query}
	search := &historySearch{
		query:     parseHistoryQuery(p),
		filter:    parseHistoryFilter(p),
		clusters:  p.list("cluster"),
		exitCodes: p.list("exit_code"),
		skipSteps: p.boolean("skip_steps"),
		scripts:   p.boolean("show_batch_script"),
	}
	if len(p.list("reservation_id")) > 0 {
		p.rejectFilter("reservation_id")
	}
	for _, name := range []string{"job_altered", "usage_time_as_submit_time"} {
		if p.boolean(name) {
			p.rejectFilter(name)
		}
	}
	c.warnUnsupported(p, "disable_wait_for_result", "show_job_environment")
	q := &search.query
	if !slices.ContainsFunc(historySwitches(), p.boolean) { // slurmrestd's defaults
		q.Duplicates = true
		search.filter.Truncate = false
	}
	search.filter.SetJobs(q.Filter.Jobs)
	end := search.filter.SetWindow(q, p.values.Get("start_time") != "", q.To != 0, time.Now())
	if q.To != 0 && end < q.From {
		p.reject("end_time", "it precedes start_time, which is midnight by default")
	}
	if p.err != nil {
		return p.err
	}
	return c.replyWithHistory(search)
}

// parseHistoryQuery returns the conditions that the controller applies.
func parseHistoryQuery(p *queryParser) api.AcctQuery {
	var states slurm.JobStates
	for _, name := range p.list("state") {
		if !states.Add(name) {
			p.reject("state", "unknown job state %q", name)
		}
	}
	var nodes []string
	if expression := strings.Join(p.values["node"], ","); expression != "" {
		var err error
		nodes, err = hostlist.Expand(expression)
		if err != nil {
			p.reject("node", "%v", err)
		}
	}
	return api.AcctQuery{
		Filter: api.JobQuery{
			Jobs: p.jobs("step"), Users: p.list("users"), Names: p.list("job_name"), Accounts: p.list("account"),
			Partitions: p.list("partition"), QOS: p.list("qos"), Reservations: p.list("reservation"), Nodes: nodes,
			States: states.States, Flags: states.Flags,
		},
		From:       p.time("start_time"),
		To:         p.time("end_time"),
		ByState:    len(p.list("state")) > 0,
		Duplicates: p.boolean("show_duplicates"),
		Groups:     p.list("groups"),
		WCKeys:     p.list("wckey"),
	}
}

// parseHistoryFilter returns the conditions that sacct applies to the controller's response.
func parseHistoryFilter(p *queryParser) acctfilter.Filter {
	filter := acctfilter.Filter{
		Constraints:  p.list("constraints"),
		Reasons:      p.list("reason"),
		Associations: p.list("association"),
		Truncate:     !p.boolean("disable_truncate_usage_time"),
	}
	for name, flag := range map[string]string{
		"scheduler_unset": "none", "scheduled_on_submit": "schedsubmit", "scheduled_by_main": "schedmain",
		"scheduled_by_backfill": "schedbackfill", "job_started": "startreceived",
	} {
		if p.boolean(name) {
			filter.Flags = append(filter.Flags, flag)
		}
	}
	switch {
	case p.boolean("whole_hetjob"):
		filter.WholeHet = job.Yes
	case p.boolean("disable_whole_hetjob"):
		filter.WholeHet = job.No
	}
	return filter
}

func (c *call) replyWithHistory(search *historySearch) error {
	search.query.Filter.Fields = api.JobAccounting
	search.query.Filter.AnyState = !search.query.ByState
	return c.stream(func(w *dataparser.Writer) error {
		w.UserName = newUserNameCache()
		isEmpty := true
		var scriptErr error
		err := writeJobs(c, w, api.MethodAccounting, &search.query, func(w *dataparser.Writer, list *api.JobList) {
			search.filter.Apply(list)
			for i := range list.Jobs {
				if r := &list.Jobs[i]; search.matches(list.Cluster, r) {
					var script string
					if search.scripts && scriptErr == nil {
						script, scriptErr = c.fetchScript(r)
					}
					dataparser.WriteAccountingElement(w, list, r, search.steps(r), script)
					isEmpty = false
				}
			}
		})
		if isEmpty {
			c.warnf("", "The query found nothing")
		}
		return cmp.Or(err, scriptErr)
	})
}

// fetchScript returns a job's script, or "" if none is stored or the caller may not read it.
func (c *call) fetchScript(r *api.JobRecord) (string, error) {
	if r.Imported { // a local job may have the same ID
		return "", nil
	}
	var reply api.ScriptReply
	err := invoke(c, api.MethodScript, &api.ScriptRequest{Job: api.JobRef{ID: r.ID}}, &reply)
	if e, ok := errors.AsType[*api.Error](err); ok && (e.Kind == api.ErrNotFound || e.Kind == api.ErrDenied) {
		return "", nil
	}
	return string(reply.Data), err
}

// matches applies the conditions that sacct lacks.
func (s *historySearch) matches(cluster string, r *api.JobRecord) bool {
	isCluster := func(name string) bool { return name == "all" || strings.EqualFold(name, cluster) }
	if len(s.clusters) > 0 && !slices.ContainsFunc(s.clusters, isCluster) {
		return false
	}
	return len(s.exitCodes) == 0 || slices.Contains(s.exitCodes, strconv.Itoa(int(r.Period.ExitCode)))
}

// steps returns the steps to show for a job: all, unless the search names particular steps of it.
func (s *historySearch) steps(r *api.JobRecord) []job.Step {
	if s.skipSteps {
		return nil
	}
	var named []job.StepID
	for _, ref := range s.query.Filter.Jobs {
		if !acctfilter.MatchesJob(&ref, r) {
			continue
		}
		if !ref.HasStep {
			return format.Steps(r)
		}
		named = append(named, ref.Step)
	}
	return slices.DeleteFunc(slices.Clone(format.Steps(r)), func(step job.Step) bool {
		return named != nil && !slices.Contains(named, step.ID)
	})
}

// newUserNameCache returns a function that names a UID, by its number if this host does not know it.
func newUserNameCache() func(uid uint32) string {
	names := map[uint32]string{}
	return func(uid uint32) string {
		if names[uid] == "" {
			names[uid] = strconv.FormatUint(uint64(uid), 10)
			if u, err := (nss.System{}).UserByID(context.Background(), uid); err == nil {
				names[uid] = u.Name
			}
		}
		return names[uid]
	}
}
