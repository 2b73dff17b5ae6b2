package v1

// Token describes a token of muster token create, without its secret.
type Token struct {
	ID          string   `json:"id" doc:"16 hexadecimal digits."`
	Role        string   `json:"role"`
	UseCount    uint32   `json:"use_count"`
	MaxUseCount uint32   `json:"max_use_count,omitempty" doc:"Omitted if there is no limit."`
	CreateTime  Time     `json:"create_time"`
	ExpireTime  Time     `json:"expire_time,omitzero"`
	User        string   `json:"user" doc:"Who created it."`
	Origin      string   `json:"origin" doc:"The comma-separated credentials with which it was created."`
	Names       string   `json:"names,omitempty" doc:"The hostlist of those that may join. Omitted if any may."`
	Subnets     []string `json:"subnets,omitempty" doc:"From where it can be used. Omitted if from anywhere."`
	Dynamic     bool     `json:"dynamic,omitempty" doc:"It admits dynamic nodes."`
	Features    []string `json:"features,omitzero" required:"false" doc:"Those that a dynamic node may have. Omitted if it may have any."`
	Portal      string   `json:"portal,omitempty" doc:"The name of the portal that holds it."`
	Users       []string `json:"users,omitempty" doc:"For whom the portal may act. Omitted if for all except system accounts."`
	Privileged  bool     `json:"privileged,omitempty" doc:"The portal may use the roles of its users, such as operator."`
}

// Revocation invalidates the credentials of a host or a user.
type Revocation struct {
	Role       string `json:"role"`
	Name       string `json:"name"`
	RevokeTime Time   `json:"revoke_time" doc:"Everything that was issued until then is revoked."`
	Disabled   bool   `json:"disabled" doc:"The user is locked out until muster certs enable."`
	KeyOnly    bool   `json:"key_only" doc:"The host's certificates were replaced or retired. The tokens and services that came from them stay valid."`
	Rejoined   bool   `json:"rejoined" doc:"The host has since joined with a certificate that is valid."`
}

// SetupResult says what a command has changed on a host or in a cluster's secrets.
type SetupResult struct {
	Changed bool           `json:"changed" doc:"With --dry-run, whether it would change anything."`
	Changes []string       `json:"changes" doc:"One line for each change, for people."`
	Tokens  []CreatedToken `json:"tokens,omitempty" doc:"From muster init, if it has created the cluster."`
}

// CreatedToken is a new join token or portal token.
type CreatedToken struct {
	ID          string   `json:"id" doc:"16 hexadecimal digits."`
	Role        string   `json:"role"`
	Token       string   `json:"token" doc:"It cannot be shown again."`
	ExpireTime  Time     `json:"expire_time"`
	Controllers []string `json:"controllers" doc:"The addresses for muster join --controllers."`
}
