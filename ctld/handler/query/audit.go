package query

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"muster/accounting"
	"muster/api"
	"muster/ctld/service"
	"muster/internal/hostlist"
)

// auditChunk is the number of audit records per response chunk. A record is typically a few
// hundred bytes, and at most a few hundred thousand.
const auditChunk = 16

// listAudits serves muster audit. It requires operator rights.
func listAudits(ctx context.Context, core service.Core, r *service.Request, q *api.AuditQuery, send func(*api.AuditList) error) error {
	snap := core.Snapshot()
	if !r.IsOperator(snap) {
		return api.Reject(api.ErrDenied, api.CodeDenied).WithHint("only operators and administrators may read the audit log")
	}
	r.Index = snap.Index()
	out := api.AuditList{}
	var sendErr error
	flush := func() {
		sendErr = send(&out)
		out.Records = out.Records[:0]
	}
	err := core.Ledger().Audits(ctx, q.From, q.To, func(a *accounting.Audit) bool {
		if auditMatches(q, a) {
			out.Records = append(out.Records, auditRecord(a))
		}
		if len(out.Records) == auditChunk {
			flush()
		}
		return sendErr == nil && ctx.Err() == nil
	})
	if err == nil && sendErr == nil {
		flush()
	}
	if err == nil {
		err = sendErr
	}
	if err == nil {
		err = ctx.Err()
	}
	return err
}

// auditMatches reports whether a record matches the query. A record whose object list was
// truncated always matches a job or node filter, because the object may have been cut off.
func auditMatches(q *api.AuditQuery, a *accounting.Audit) bool {
	if q.User != "" && q.User != a.User && q.User != strconv.FormatUint(uint64(a.UID), 10) {
		return false
	}
	in := func(kind accounting.AuditKind, is func(string) bool) bool {
		return a.Omitted > 0 || slices.ContainsFunc(a.Parts, func(p accounting.AuditPart) bool {
			if p.Kind != kind {
				return false
			}
			names, err := hostlist.Expand(p.Objects)
			return p.Truncated || err != nil || slices.ContainsFunc(names, is)
		})
	}
	if q.Node != "" && !in(accounting.AuditNode, func(s string) bool { return s == q.Node }) {
		return false
	}
	return q.Job == "" || in(accounting.AuditJob, func(s string) bool { return s == q.Job || strings.HasPrefix(s, q.Job+"_") })
}

func auditRecord(a *accounting.Audit) api.AuditRecord {
	out := api.AuditRecord{At: a.At, UID: a.UID, User: a.User, Host: a.Host, Request: a.Request, Omitted: a.Omitted}
	for _, p := range a.Parts {
		part := api.AuditPart{Kind: p.Kind.String(), Objects: p.Objects, Count: p.Count, Truncated: p.Truncated, Omitted: p.Omitted}
		for _, c := range p.Changes {
			part.Changes = append(part.Changes, api.AuditChange(c))
		}
		out.Parts = append(out.Parts, part)
	}
	return out
}
