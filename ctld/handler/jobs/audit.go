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

// describeCancel formats a cancel request as a scancel command line for the audit log.
func describeCancel(req *api.CancelRequest) string {
	w := new(service.CommandLine).Add("scancel").Option("--user=", req.Users...).Option("--name=", req.Names...).Option("--partition=", req.Partitions...).
		Option("--account=", req.Accounts...).Option("--qos=", req.QOS...).Option("--reservation=", req.Reservations...).
		Option("--wckey=", req.WCKeys...).Option("--nodelist=", req.Nodes...)
	for _, s := range req.States {
		w.Add("--state=" + s.String())
	}
	if req.Signal != 0 {
		w.Add("--signal=" + strconv.Itoa(int(req.Signal)))
	}
	return w.Flag("--batch", req.Batch).Flag("--full", req.Full).Flag("--cron", req.Cron).Add(req.Jobs...).String()
}

// auditSignal writes an audit record for a signal sent to other users' jobs. Signals to the
// caller's own jobs are not audited.
func (c *canceller) auditSignal(ctx context.Context, signal uint8) error {
	var names []string
	for _, target := range c.targets {
		for _, j := range target.target.Records {
			if j.State.IsActive() && j.Owner.UID != c.r.Caller.UID {
				names = append(names, auditName(j))
			}
		}
	}
	if len(names) == 0 {
		return nil
	}
	p := accounting.AuditPart{Kind: accounting.AuditJob}
	p.SetObjects(hostlist.Compress(names), len(names))
	p.AddChange("Signal", "", strconv.Itoa(int(signal)))
	return c.r.RecordAudit(ctx, c.core, describeCancel(c.req), 1, p)
}

// auditName returns the ID under which a running job appears in audit records.
func auditName(j *job.Job) string {
	name := j.ID.String()
	if j.Array.JobID != 0 && j.Array.Task != job.NoTask {
		name = j.Array.JobID.String() + "_" + strconv.FormatUint(uint64(j.Array.Task), 10)
	}
	return name
}
