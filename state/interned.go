package state

import "muster/job"

// intern points a row at the canonical copies of its owner and request and adds a reference to
// each.
func (t *tables) share(r *jobRow) {
	if t.followed != nil {
		return // simulations do not intern; see hashOwnerAndRequest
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

// sharesWith reports whether r points to the same owner and request rows as o, so that it can take
// over the references of o.
func (r *jobRow) sharesWith(o *jobRow) bool {
	sameOwner := r.Owner == o.Owner && r.owner == o.owner
	sameRequest := r.Request == o.Request && r.request == o.request
	return sameOwner && sameRequest
}

// addRefs adds a reference to the row's owner and request. A row holds one reference for the job
// table and one for each outbox record.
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

// dropRefs reverses addRefs and deletes an owner or request that is no longer referenced.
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

// hashOwnerAndRequest creates the owner and request rows of r, with their hashes. It is needed
// only in simulations, where rows keep the values they were submitted with and are not hashed
// until a snapshot is published.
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
