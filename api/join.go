package api

import "muster/job"

// Frame kinds of the join exchange. The host sends its JoinRequest in a JoinFrame. The controller
// responds with a JoinReply in a JoinFrame or with an Error in a JoinRefused frame.
const (
	JoinFrame     byte = 1
	JoinRefused   byte = 2
	JoinNoCluster byte = 3 // holds a NoClusterError
)

// NoClusterError is the response of a host that is to be a controller, and has neither data nor a certificate.
type NoClusterError struct {
	Name      string `wire:"1"`
	IsCreator bool   `wire:"2"` // it creates the cluster once all others have responded like this
}

// Error implements error.
func (e *NoClusterError) Error() string { return e.Name + " has no cluster yet" }

// SecretRecord describes the secret of a role, which is a join token that was generated offline and does not expire.
type SecretRecord struct {
	Role   string `wire:"1"`
	ID     uint64 `wire:"2"`
	Hash   []byte `wire:"3"`
	Serial uint64 `wire:"4"` // positive, and higher than that of the secret which it replaces
}

// SecretSet describes the secrets of all roles. It reveals none of them.
type SecretSet struct {
	Authority []byte         `wire:"1"` // fingerprint of the CA key
	Secrets   []SecretRecord `wire:"2"`
}

// MaxJoinFrame is the maximum length of a frame in the join exchange, in bytes.
const MaxJoinFrame = 16 << 10

// JoinRequest requests a daemon certificate in exchange for a join token.
type JoinRequest struct {
	ID          uint64 `wire:"1"` // ID of the join token
	Secret      []byte `wire:"2"`
	Name        string `wire:"3"` // name that the host wants in its certificate
	Certificate []byte `wire:"4"` // certificate request (PKCS #10, DER)
	RequestID   []byte `wire:"5"` // 16 random bytes; the same for all retries
	From        string `wire:"6"` // set by the controller; the host's value is ignored
	// Hosts lists the host names and IP addresses at which HTTPS clients reach a joining controller.
	Hosts []string `wire:"235"`
	// Renew states that the host has an earlier key, which may have been issued offline.
	Renew bool `wire:"90"`
}

// JoinReply holds the new certificate and the settings that a daemon needs to start.
type JoinReply struct {
	Certificate []byte   `wire:"1"` // DER
	Role        string   `wire:"2"`
	Controllers []string `wire:"4"` // controller addresses
	Port        uint16   `wire:"5"` // a compute node's port from cluster.toml; 0 for any
	Bind        string   `wire:"6"` // address to listen on; "" for all
	DataDir     string   `wire:"7"` // a compute node's data directory
	// AuthorityKey is the CA's private key (SEC 1, DER). Only a controller receives it.
	AuthorityKey []byte `wire:"235"`
}

// TokenRequest creates, lists or drops join tokens.
type TokenRequest struct {
	Verb     string   `wire:"1"` // create, list, revoke, apply
	Role     string   `wire:"2"`
	Names    string   `wire:"3"`
	Subnets  []string `wire:"4"`
	Uses     uint32   `wire:"5"`
	Lifetime uint32   `wire:"6"` // seconds
	ID       uint64   `wire:"7"`

	// For apply only.
	Secrets SecretSet `wire:"8"`
	DryRun  bool      `wire:"9"`

	// Dynamic makes each host that joins a dynamic node. With LimitsFeatures, the nodes may claim only
	// the listed Features.
	Dynamic        bool     `wire:"200"`
	LimitsFeatures bool     `wire:"201"`
	Features       []string `wire:"202"`

	// For PortalRole only; see state.JoinToken.
	Portal     string   `wire:"170"`
	Users      []string `wire:"171"`
	Privileged bool     `wire:"172"`
}

// TokenReply holds either a newly created join token in text form or the list of all tokens.
type TokenReply struct {
	Token  string        `wire:"1"`
	Tokens []TokenRecord `wire:"2"` // for create and apply, those that are new
	// Controllers lists the addresses at which a host can present the new token.
	Controllers []string `wire:"235"`

	Revocations []RevocationRecord `wire:"255"` // accompanies the list of tokens
}

// RevocationRecord describes the revocation of a host's certificates or a user's tokens.
type RevocationRecord struct {
	Role       string   `wire:"1"`
	Name       string   `wire:"2"`
	Through    job.Time `wire:"3"` // everything issued at or before this time is revoked
	IsDisabled bool     `wire:"4"` // see RevokeRequest.Disable
	// IsKeyOnly is set if the host's certificates were replaced or retired, and what came from them stays valid.
	IsKeyOnly bool `wire:"5,since=2"`
	// HasRejoined is set if the host has since joined with a certificate that is valid.
	HasRejoined bool `wire:"6,since=2"`
}

// TokenRecord describes a join token without its secret.
type TokenRecord struct {
	ID      uint64   `wire:"1"`
	Role    string   `wire:"2"`
	Names   string   `wire:"3"`
	Subnets []string `wire:"4"`
	Uses    uint32   `wire:"5"`
	Used    uint32   `wire:"6"`
	Created job.Time `wire:"7"`
	Expires job.Time `wire:"8"` // 0 for a secret
	By      string   `wire:"9"`

	Origin job.Origin `wire:"90"`

	Dynamic        bool     `wire:"200"`
	LimitsFeatures bool     `wire:"201"`
	Features       []string `wire:"202"`

	Portal     string   `wire:"170"`
	Users      []string `wire:"171"`
	Privileged bool     `wire:"172"`
}

// RevokeRequest revokes all certificates issued so far to one daemon, or all tokens of one user, and
// the credentials that came from them.
type RevokeRequest struct {
	Role string `wire:"1"`
	Name string `wire:"2"`
	Hold bool   `wire:"3"` // hold the jobs in RevokeReply
	// JoinedHosts decides about the hosts that joined with tokens from the revoked host. If it is
	// empty, they are revoked, but a request that would revoke nodes, or the hosts that a controller
	// or a user admitted, is refused.
	JoinedHosts string `wire:"4"`
	// Disable also stops all that runs as a user, and refuses the user until a request with Enable, which revokes nothing.
	Disable bool `wire:"5"`
	Enable  bool `wire:"6"`
	// Retire ends only the host's certificates, and nothing that came from them. It takes no other option.
	Retire bool `wire:"7,since=2"`
}

// Values of RevokeRequest.JoinedHosts.
const (
	RevokeJoinedHosts = "revoke"
	KeepJoinedHosts   = "keep"
)

// RevokeReply lists what came from the revoked credentials.
type RevokeReply struct {
	Hosts  []job.Credential `wire:"1"` // other hosts that are revoked
	Tokens []TokenRecord    `wire:"2"` // join and portal tokens that were dropped
	Jobs   []SubmittedJob   `wire:"3"` // jobs that have not ended, and crontab entries
	// MoreJobs is the number of jobs that did not fit into Jobs.
	MoreJobs uint32 `wire:"4"`
	// Unknown is set if the cluster has no trace of the name, which is then probably mistyped.
	Unknown bool `wire:"5"`
	// Services lists, as USER/NAME, those of a revoked user and those that got a script, a key or a sharing list through
	// a revoked credential.
	Services []string `wire:"6"`

	// These list what RevokeRequest.Disable has stopped. Jobs and Services omit it.
	Canceled        []SubmittedJob `wire:"7"`
	MoreCanceled    uint32         `wire:"8"`
	DeletedServices []string       `wire:"9"`
	// Reservations lists those that name the disabled user. They are kept, because they may be meant for others too.
	Reservations []string `wire:"10,since=2"`
}

// SubmittedJob describes a job, a whole array or a crontab entry.
type SubmittedJob struct {
	ID    job.ID    `wire:"1"`
	User  string    `wire:"2"`
	Name  string    `wire:"3"`
	State job.State `wire:"4"`
	Cron  string    `wire:"5"` // the schedule of a crontab entry
}

// UserTokenRequest requests a token that authenticates as the caller.
type UserTokenRequest struct {
	Lifetime uint32             `wire:"1"` // seconds; 0 means DefaultUserTokenLifetime or, for a key, the maximum
	Key      *ServiceKeyRequest `wire:"2"` // nil for a token
}

// DefaultUserTokenLifetime is the default lifetime of a user token in seconds, as in Slurm.
const DefaultUserTokenLifetime = 1800

// UserTokenReply holds the issued user token.
type UserTokenReply struct {
	Token   string   `wire:"1"` // "" for a key
	Expires job.Time `wire:"2"`
}

// RenameUserRequest names an account before and after it was renamed.
type RenameUserRequest struct {
	From string `wire:"1,since=2"`
	To   string `wire:"2,since=2"`
}
