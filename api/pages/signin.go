package pages

import (
	v1 "muster/api/v1"
)

// SignInOptions lists the ways in which a browser can sign in.
type SignInOptions struct {
	Cluster string `json:"cluster"`
	SSO     bool   `json:"sso" doc:"Single sign-on through OpenID Connect is configured."`
}

// SessionHeader carries NewSession.Secret.
const SessionHeader = "X-Muster-Session"

// SignInRequest exchanges a ticket, or the result of single sign-on, for a session.
type SignInRequest struct {
	Ticket   string `json:"ticket,omitempty" doc:"From a link printed by muster web, or from a SessionHandover. It works once."`
	Verifier string `json:"verifier,omitempty" doc:"Instead of a ticket: from SingleSignOn."`
	Callback string `json:"callback,omitempty" doc:"With verifier: the query with which the provider has sent the browser back."`
}

// NewSession is the credential of a browser.
type NewSession struct {
	Secret   string     `json:"secret" doc:"To be sent in the header X-Muster-Session."`
	Lifetime v1.Seconds `json:"lifetime_seconds" doc:"The longest time that the session lasts, in seconds."`
}

// SingleSignOn is a sign-in at the OpenID Connect provider that is about to start.
type SingleSignOn struct {
	URL      string `json:"url" doc:"Where the browser must go."`
	Verifier string `json:"verifier" doc:"A secret that the page keeps until the browser returns."`
}

// SessionHandover lets a page move to another controller, whose origin does not have its secret.
type SessionHandover struct {
	URLs   []string `json:"urls" doc:"The controllers' URLs. Empty if they share a public URL."`
	Ticket string   `json:"ticket,omitempty" doc:"Starts a session that ends with this session. Omitted for a token, and after it has been used."`
}

// GatewaySignInRequest holds the parameters with which a gateway has sent a browser to the web interface.
type GatewaySignInRequest struct {
	Label     string `json:"label"`
	Challenge string `json:"challenge"`
	HostKey   string `json:"host_key,omitempty" doc:"For a gateway on localhost: the key in the host name from which the browser came."`
	Next      string `json:"next,omitempty" doc:"For a gateway on localhost: the path that the browser has requested."`
}

// GatewaySignIn returns a browser to a service.
type GatewaySignIn struct {
	URL string `json:"url" doc:"Where the browser must go."`
}
