package state

import "muster/job"

// share makes a row use the one record of its owner and of its request, and
// counts the row among their users.
func (t *tables) share(r *jobRow) {
	if t.followed != nil {
		return // see sumShared
	}
	if r.owner == nil || r.Owner != &r.owner.Owner {
		r.owner = t.ownerRow(r.Owner)
		r.Owner = &r.owner.Owner
	}
	if r.request == nil || r.Request != &r.request.Request {
		r.request = t.requestRow(r.Request)
		r.Request = &r.request.Request
	}
	t.refer(r)
}

// sharesWith tells whether a row has the very records of owner and request that another has: it then
// takes the other's place among their users.
func (r *jobRow) sharesWith(o *jobRow) bool {
	return r.Owner == o.Owner && r.Request == o.Request && r.owner == o.owner && r.request == o.request
}

// refer counts a row as user of its shared records: one for the job table, one
// for each place in the outbox.
func (t *tables) refer(r *jobRow) {
	if t.followed != nil {
		return
	}
	o := t.owners[r.owner.sum]
	if o == nil {
		o = &shared[ownerRow]{row: r.owner}
		t.owners[r.owner.sum] = o
	}
	o.refs++
	q := t.requests[r.request.sum]
	if q == nil {
		q = &shared[requestRow]{row: r.request}
		t.requests[r.request.sum] = q
		t.work.blobs.count(&r.request.Request, 1)
	}
	q.refs++
}

// unshare takes a row off the users of its records; what nobody uses goes.
func (t *tables) unshare(r *jobRow) {
	if t.followed != nil {
		return
	}
	o := t.owners[r.owner.sum]
	o.refs--
	if o.refs == 0 {
		delete(t.owners, r.owner.sum)
	}
	q := t.requests[r.request.sum]
	q.refs--
	if q.refs == 0 {
		delete(t.requests, r.request.sum)
		t.work.blobs.count(&r.request.Request, -1)
	}
}

// sumShared makes the records of a row's owner and request with their sums, in a simulation:
// there each row has what its submit brought, and nobody needs sums before the state is published.
func (t *tables) sumShared(r *jobRow) {
	if t.followed == nil {
		return
	}
	if r.owner == nil || r.Owner != &r.owner.Owner {
		r.owner = &ownerRow{Owner: *r.Owner, sum: t.sum.of(tableOwners, 0, r.Owner)}
		r.Owner = &r.owner.Owner
	}
	if r.request == nil || r.Request != &r.request.Request {
		r.request = &requestRow{Request: *r.Request, sum: t.sum.of(tableRequests, 0, r.Request)}
		r.Request = &r.request.Request
	}
}

func (t *tables) ownerRow(o *job.Owner) *ownerRow {
	sum := t.sum.of(tableOwners, 0, o)
	if s := t.owners[sum]; s != nil {
		return s.row
	}
	return &ownerRow{Owner: *o, sum: sum}
}

func (t *tables) requestRow(q *job.Request) *requestRow {
	sum := t.sum.of(tableRequests, 0, q)
	if s := t.requests[sum]; s != nil {
		return s.row
	}
	return &requestRow{Request: *q, sum: sum}
}
