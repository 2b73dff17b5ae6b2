package api

import (
	"muster/internal/wire"
	"muster/job"
)

// RPC methods that control admission to the cluster.
const (
	MethodTokens = "tokens.change"   // TokenRequest, TokenReply
	MethodRevoke = "identity.revoke" // RevokeRequest, empty TokenReply
	// MethodUserToken issues a token that authenticates as the caller.
	MethodUserToken = "user.token" // UserTokenRequest, UserTokenReply
	// MethodJoin is the call that a controller makes internally for a host that presents a join
	// token. Agents may not call it.
	MethodJoin = "identity.join" // JoinRequest, JoinReply
)

// Frame kinds of the join exchange. The host sends its JoinRequest in a JoinFrame. The controller
// responds with a JoinReply in a JoinFrame or with an Error in a JoinRefused frame.
const (
	JoinFrame   byte = 1
	JoinRefused byte = 2
)

// MaxJoinFrame is the maximum length of a frame in the join exchange, in bytes.
const MaxJoinFrame = 16 << 10

// JoinRequest requests a daemon certificate in exchange for a join token.
type JoinRequest struct {
	ID          uint64 // ID of the join token
	Secret      []byte
	Name        string // name that the host wants in its certificate
	Certificate []byte // certificate request (PKCS #10, DER)
	RequestID   []byte // 16 random bytes; the same for all retries
	From        string // set by the controller; the host's value is ignored
}

// Code implements wire.Message.
func (r *JoinRequest) Code(w *wire.Coder) {
	w.Uint64(1, &r.ID)
	w.Bytes(2, &r.Secret)
	w.String(3, &r.Name)
	w.Bytes(4, &r.Certificate)
	w.Bytes(5, &r.RequestID)
	w.String(6, &r.From)
}

// JoinReply holds the new certificate and the settings that a daemon needs to start.
type JoinReply struct {
	Certificate []byte // DER
	Role        string
	Cluster     string
	Controllers []string // controller addresses
	Port        uint16   // a compute node's port from cluster.toml; 0 for any
	Bind        string   // address to listen on; "" for all
	DataDir     string   // a compute node's data directory
}

// Code implements wire.Message.
func (r *JoinReply) Code(w *wire.Coder) {
	w.Bytes(1, &r.Certificate)
	w.String(2, &r.Role)
	w.String(3, &r.Cluster)
	wire.Texts(w, 4, &r.Controllers)
	wire.Uint(w, 5, &r.Port)
	w.String(6, &r.Bind)
	w.String(7, &r.DataDir)
}

// TokenRequest creates, lists or drops join tokens.
type TokenRequest struct {
	Verb     string // create, list, drop
	Role     string
	Names    string
	Subnets  []string
	Uses     uint32
	Lifetime uint32 // seconds
	ID       uint64
}

// Code implements wire.Message.
func (r *TokenRequest) Code(w *wire.Coder) {
	w.String(1, &r.Verb)
	w.String(2, &r.Role)
	w.String(3, &r.Names)
	wire.Texts(w, 4, &r.Subnets)
	wire.Uint(w, 5, &r.Uses)
	wire.Uint(w, 6, &r.Lifetime)
	w.Uint64(7, &r.ID)
}

// TokenReply holds either a newly created join token in text form or the list of all tokens.
type TokenReply struct {
	Token  string
	Tokens []TokenRecord
	Zone   string // the cluster's time zone
}

// Code implements wire.Message.
func (r *TokenReply) Code(w *wire.Coder) {
	w.String(1, &r.Token)
	wire.Slice(w, 2, &r.Tokens)
	w.String(3, &r.Zone)
}

// TokenRecord describes a join token without its secret.
type TokenRecord struct {
	ID               uint64
	Role             string
	Names            string
	Subnets          []string
	Uses, Used       uint32
	Created, Expires job.Time
	By               string
}

// Code implements wire.Message.
func (r *TokenRecord) Code(w *wire.Coder) {
	w.Uint64(1, &r.ID)
	w.String(2, &r.Role)
	w.String(3, &r.Names)
	wire.Texts(w, 4, &r.Subnets)
	wire.Uint(w, 5, &r.Uses)
	wire.Uint(w, 6, &r.Used)
	wire.Int(w, 7, &r.Created)
	wire.Int(w, 8, &r.Expires)
	w.String(9, &r.By)
}

// RevokeRequest revokes all certificates issued so far to one daemon.
type RevokeRequest struct {
	Role, Name string
}

// Code implements wire.Message.
func (r *RevokeRequest) Code(w *wire.Coder) {
	w.String(1, &r.Role)
	w.String(2, &r.Name)
}

// UserTokenRequest requests a token that authenticates as the caller.
type UserTokenRequest struct {
	Lifetime uint32 // seconds; 0 means DefaultUserTokenLifetime
}

// DefaultUserTokenLifetime is the default lifetime of a user token in seconds, as in Slurm.
const DefaultUserTokenLifetime = 1800

// Code implements wire.Message.
func (r *UserTokenRequest) Code(w *wire.Coder) { wire.Uint(w, 1, &r.Lifetime) }

// UserTokenReply holds the issued user token.
type UserTokenReply struct{ Token string }

// Code implements wire.Message.
func (r *UserTokenReply) Code(w *wire.Coder) { w.String(1, &r.Token) }
