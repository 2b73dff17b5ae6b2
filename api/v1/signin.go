package v1

// SignInOptions lists the ways in which a browser can sign in.
type SignInOptions struct {
	Cluster string `json:"cluster"`
	SSO     bool   `json:"sso" doc:"/auth/login starts a sign-in through OpenID Connect."`
}

// SignInRequest exchanges a ticket for a session cookie.
type SignInRequest struct {
	Ticket string `json:"ticket" doc:"From a link printed by muster web, or from a SessionHandover. It works once."`
}

// SessionHandover lets a page move to another controller, at whose host name its cookie is not valid.
type SessionHandover struct {
	URLs   []string `json:"urls" doc:"The controllers' URLs. Empty if they share a public URL."`
	Ticket string   `json:"ticket,omitempty" doc:"Starts a session that ends with this session. Omitted for a token, and after it has been used."`
}
