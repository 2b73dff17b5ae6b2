package settings

import "slices"

// HTTP configures the controllers' HTTP endpoints.
type HTTP struct {
	Endpoints []HTTPEndpoint `wire:"1"` // one for each controller that serves HTTP
	// TrustedNetworks lists, in CIDR notation, the networks whose clients may see the names of users,
	// accounts and jobs.
	TrustedNetworks []string `wire:"2"`
	// IgnorePrivateData exempts the metrics of those clients from PrivateData.
	IgnorePrivateData bool `wire:"3"`

	PublicURL       string `wire:"170"` // of a load balancer, without a trailing slash; "" if there is none
	CertFile        string `wire:"171"` // "" selects the controller's own certificate
	KeyFile         string `wire:"172"`
	SessionLifetime uint32 `wire:"173"` // seconds
	OIDC            OIDC   `wire:"174"`
}

// OIDC configures an OpenID Connect provider.
type OIDC struct {
	Issuer           string `wire:"1"` // "" disables OpenID Connect
	ClientID         string `wire:"2"`
	ClientSecretFile string `wire:"3"`
	UserClaim        string `wire:"4"`
	UserSuffix       string `wire:"5"` // required in the claim, and not part of the user name
	// SystemUsers lists the system accounts for which the provider may act.
	SystemUsers []string `wire:"6"`
}

// IdentifiesLike reports whether o and other accept the same tokens, as the same users.
func (o *OIDC) IdentifiesLike(other *OIDC) bool {
	return o.Issuer == other.Issuer && o.ClientID == other.ClientID && o.UserClaim == other.UserClaim &&
		o.UserSuffix == other.UserSuffix && slices.Equal(o.SystemUsers, other.SystemUsers)
}

// HTTPEndpoint is the address on which a controller serves HTTP.
type HTTPEndpoint struct {
	Controller string `wire:"1"`
	Bind       string `wire:"2"` // "" means all addresses
	Port       uint16 `wire:"3"`
}

// Endpoint returns the endpoint of the named controller, or false if it serves no HTTP.
func (h *HTTP) Endpoint(controller string) (HTTPEndpoint, bool) {
	for _, e := range h.Endpoints {
		if e.Controller == controller {
			return e, true
		}
	}
	return HTTPEndpoint{}, false
}
