package settings

import "slices"

// HTTP configures the controllers' HTTP endpoints.
type HTTP struct {
	PublicURL       string `wire:"170" toml:"web.url" doc:"Public URL of a load balancer or reverse proxy in front of the controllers, such as https://muster.example.org. Sign-in links and redirects use it. Defaults to the address of each controller."`
	CertFile        string `wire:"171" toml:"web.cert_file" type:"path" doc:"PEM file on every controller with the certificate chain for HTTPS. It is reloaded when it changes. Defaults to the controller's certificate from the cluster's CA."`
	KeyFile         string `wire:"172" toml:"web.key_file" type:"path" doc:"PEM file with the private key of cert_file."`
	SessionLifetime uint32 `wire:"173" toml:"web.session_lifetime" type:"seconds" default:"12h" min:"1s" doc:"Time after which a browser must sign in again."`

	TrustedNetworks   []string `wire:"2" toml:"web.http_trusted_networks" type:"network" doc:"Networks, such as 10.1.0.0/24, or single addresses whose HTTP clients may see the names of users, accounts and jobs in /metrics/jobs-users-accts and /metrics/budgets. Clients on the loopback interface always may."`
	IgnorePrivateData bool     `wire:"3" toml:"web.http_ignore_private_data" default:"false" doc:"Serve complete metrics and service discovery to clients on the loopback interface and in http_trusted_networks, despite private_data (MetricsParameters=ignore_private_data)."`

	Endpoints []HTTPEndpoint `wire:"1"` // one for each controller that serves HTTP
	OIDC      OIDC           `wire:"174"`
}

// OIDC configures an OpenID Connect provider.
type OIDC struct {
	Issuer           string   `wire:"1" toml:"web.oidc_issuer" doc:"Issuer URL of an OpenID Connect provider. It enables single sign-on, and the provider's ID tokens as bearer tokens."`
	ClientID         string   `wire:"2" toml:"web.oidc_client_id" doc:"Muster's client ID at the provider. Tokens must name it as their audience."`
	ClientSecretFile string   `wire:"3" toml:"web.oidc_client_secret_file" type:"path" doc:"File on every controller that contains the client secret. Omit it for a public client."`
	UserClaim        string   `wire:"4" toml:"web.oidc_user_claim" doc:"Claim that holds the user name; required with oidc_issuer. The provider must not let users change it, and must never reassign a value."`
	UserSuffix       string   `wire:"5" toml:"web.oidc_user_suffix" doc:"Suffix that the claim must have, and that is removed to get the user name, such as @example.org for the email claim."`
	SystemUsers      []string `wire:"6" toml:"web.oidc_system_users" names:"user" doc:"System accounts (UID below 1000, and nobody) for which the provider may act. It can never act for root or for the controllers' own system account."`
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
