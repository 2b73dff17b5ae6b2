package identity

import (
	"crypto/x509"

	"muster/api"
	"muster/job"
)

// ValidityOf returns the validity of a certificate, or the zero value for nil.
func ValidityOf(c *x509.Certificate) api.Validity {
	if c == nil {
		return api.Validity{}
	}
	return api.Validity{From: job.NewTime(c.NotBefore), Until: job.NewTime(c.NotAfter)}
}
