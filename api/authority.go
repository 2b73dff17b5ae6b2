package api

import "slices"

// Authority bounds what a request may do, whoever its user is. A controller computes it once for each request, as the
// least of what the host, the sender and the credential allow. Each level includes the lower ones.
type Authority uint8

// The levels of authority. The zero value marks a caller that no controller has authorized yet.
const (
	// AuthorityUser reaches the user's own objects. Compute nodes, jobs and portals have it.
	AuthorityUser Authority = iota + 1
	// AuthorityRole adds the user's role as a coordinator, operator or administrator. Tokens, browser sessions and
	// privileged portals have it.
	AuthorityRole
	// AuthorityLogin adds what would outlive a token: creating credentials, granting roles, and choosing the programs
	// of others. Login hosts have it.
	AuthorityLogin
	// AuthorityController adds the rights of root and of the controllers' own account. Controller hosts have it.
	AuthorityController
)

// Sender says which program on a host makes a call. All of them use the host's certificate.
type Sender uint8

// The senders. An agent relays calls only with the first two, so such a call is never a daemon's own.
const (
	SenderCommand    Sender = iota // a command, or a client of the REST API
	SenderJob                      // a command that the agent cannot show to be outside the host's jobs
	SenderGateway                  // a gateway, in its own name
	SenderController               // a controller, in its own name
	SenderAgent                    // an agent, in the name of its host
)

// RequiredAuthority returns the least authority with which a user may make the RPC.
func (m MethodInfo) RequiredAuthority() Authority {
	switch {
	case !m.AllowsTokens && !m.Interactive:
		return AuthorityLogin
	case m.ClusterWide:
		return AuthorityRole
	}
	return AuthorityUser
}

// PartialReply is a reply that lists the failures of single objects, while the RPC itself succeeds.
type PartialReply interface {
	// HasDenial reports whether the caller lacked the permission for any of them.
	HasDenial() bool
}

// HasDenial implements PartialReply.
func (r *ChangeReply) HasDenial() bool {
	return slices.ContainsFunc(r.Failures, func(f Failure) bool { return f.Errno.IsDenial() })
}

// HasDenial implements PartialReply.
func (r *CancelReply) HasDenial() bool {
	return slices.ContainsFunc(r.Jobs, func(j CancelResult) bool { return j.Errno.IsDenial() })
}

// IsDenial reports whether c is one of Slurm's two errors for a missing permission.
func (c Code) IsDenial() bool { return c == CodeDenied || c == CodeInvalidUser }

// IsDenial reports whether e, which may be nil, is about a missing permission.
func (e *Error) IsDenial() bool { return e != nil && (e.Kind == ErrDenied || e.Errno.IsDenial()) }
