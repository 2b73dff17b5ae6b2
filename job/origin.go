package job

import (
	"slices"
	"strings"
)

// Credential identifies a host's certificate, or a token or sign-in of a user, for revocation.
type Credential struct {
	Role   string `wire:"1"` // the role in a certificate, RoleUser or RoleProvider
	Name   string `wire:"2"`
	Issued Time   `wire:"3"`
}

// Roles of the credentials that are not certificates.
const (
	RoleUser     = "user"     // a token or sign-in of the named user
	RoleProvider = "provider" // the OpenID Connect provider with the named issuer URL
)

// String returns ROLE/NAME.
func (c Credential) String() string { return c.Role + "/" + c.Name }

// Origin lists the credentials from which a request, a job or another credential came.
type Origin []Credential

// With returns a copy of o that also lists more.
func (o Origin) With(more ...Credential) Origin { return slices.Concat(o, more) }

// Includes reports whether o lists any credential with the given role and name.
func (o Origin) Includes(role, name string) bool {
	return slices.ContainsFunc(o, func(c Credential) bool { return c.Role == role && c.Name == name })
}

// String returns the credentials, separated by commas.
func (o Origin) String() string {
	names := make([]string, len(o))
	for i, c := range o {
		names[i] = c.String()
	}
	return strings.Join(names, ",")
}

// Host identifies one boot of a host on which srun or salloc runs.
type Host struct {
	Role   string `wire:"1"` // the role in its certificate
	Name   string `wire:"2"`
	BootID string `wire:"3"`
}
