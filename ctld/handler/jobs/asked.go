package jobs

import (
	"context"
	"strconv"

	"muster/accounting"
	"muster/api"
	"muster/ctld/service"
	"muster/internal/hostlist"
	"muster/job"
)

func askedCancel(q *api.CancelRequest) string {
	w := new(service.Words).Add("scancel").Option("--user=", q.Users...).Option("--name=", q.Names...).Option("--partition=", q.Partitions...).
		Option("--account=", q.Accounts...).Option("--qos=", q.QOS...).Option("--reservation=", q.Reservations...).
		Option("--wckey=", q.WCKeys...).Option("--nodelist=", q.Nodes...)
	for _, s := range q.States {
		w.Add("--state=" + s.String())
	}
	if q.Signal != 0 {
		w.Add("--signal=" + strconv.Itoa(int(q.Signal)))
	}
	return w.Flag("--batch", q.Batch).Flag("--full", q.Full).Flag("--cron", q.Cron).Add(q.Jobs...).String()
}

// noteSignal records a signal to jobs of others; one to a user's own is none of
// anybody's business.
func (c *canceller) noteSignal(ctx context.Context, signal uint8) error {
	var names []string
	for _, d := range c.doomed {
		for _, j := range d.target.Records {
			if j.State.Active() && j.Owner.UID != c.r.Caller.UID {
				names = append(names, recordName(j))
			}
		}
	}
	if len(names) == 0 {
		return nil
	}
	p := accounting.AuditPart{Kind: accounting.AuditJob}
	p.SetObjects(hostlist.Compress(names), len(names))
	p.Note("Signal", "", strconv.Itoa(int(signal)))
	return c.r.Note(ctx, c.core, askedCancel(c.req), 1, p)
}

// recordName is a running job as audit records name it.
func recordName(j *job.Job) string {
	name := j.ID.String()
	if j.Array.JobID != 0 && j.Array.Task != job.NoTask {
		name = j.Array.JobID.String() + "_" + strconv.FormatUint(uint64(j.Array.Task), 10)
	}
	return name
}
