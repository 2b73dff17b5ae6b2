package api

import (
	"time"

	"muster/job"
)

// ExpiryKind is a class of credentials. It is also a label of metrics.
type ExpiryKind string

// Kinds of an Expiry.
const (
	ExpiryCA          ExpiryKind = "ca-certificate"
	ExpiryHost        ExpiryKind = "host-certificate"
	ExpiryWeb         ExpiryKind = "web-certificate"
	ExpiryGateway     ExpiryKind = "gateway-certificate"
	ExpiryJoinToken   ExpiryKind = "join-token"
	ExpiryPortalToken ExpiryKind = "portal-token"
)

// Expiry describes a credential without which part of the cluster stops.
type Expiry struct {
	Kind     ExpiryKind `wire:"1"`
	Host     string     `wire:"2"` // that has the credential
	Token    uint64     `wire:"3"` // the ID of a token
	Validity Validity   `wire:"4"`
}

// Validity is the period in which a credential is accepted.
type Validity struct {
	From  job.Time `wire:"1"`
	Until job.Time `wire:"2"`
}

// IsRenewalDue reports whether at most a sixth of the period, and at most 90 days, remain. ACME clients
// commonly renew when a third remains, so their certificates are due only if that has failed.
func (v Validity) IsRenewalDue(now job.Time) bool {
	const maxNotice = job.Time(90 * 24 * time.Hour / time.Millisecond) // a Duration cannot span all certificates
	return v.Until-now <= min((v.Until-v.From)/6, maxNotice)
}
