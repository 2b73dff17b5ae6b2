package api

import (
	"fmt"
	"strings"

	"muster/internal/version"
	"muster/internal/wire"
)

// MethodInfo holds the properties of an RPC, from which clients, agents and controllers derive how they
// send, route, authorize and limit it. The zero value describes a write that tokens may not make.
type MethodInfo struct {
	Name string

	// ReadOnly marks RPCs that leave the cluster's state unchanged. They time out sooner, are spread
	// over the controllers and are charged for their responses instead of counting as writes.
	ReadOnly bool
	// Read is the level at which the response to a read is current and complete.
	Read ReadLevel
	// LeaderOnly makes followers forward the RPC to the leader. Every write to the state needs it.
	LeaderOnly bool
	// WithoutQuorum marks reads that a controller serves at ReadLocal however stale it is, because they
	// are needed to report an outage.
	WithoutQuorum bool
	// ServedByAgent marks RPCs that the agent does not forward.
	ServedByAgent bool

	// LongPoll marks RPCs that wait for a change, such as the start or end of a job, which may take weeks.
	// A controller sends a keepalive every LongPollKeepalive, and ends them with ErrUnavailable when it is cut off or stalled.
	LongPoll bool
	// Unbuffered marks a LeaderOnly RPC whose response is too large to be held back until the leader has
	// verified its leadership.
	Unbuffered bool
	// Multiplexed marks RPCs that arrive by the thousand and have small responses. An agent sends them on
	// one shared stream, because a stream for each would cost both ends more than the RPC itself.
	Multiplexed bool
	// MaxRequestBytes bounds the encoded request; 0 leaves only the limit of MaxFrame.
	MaxRequestBytes int

	// The remaining fields say which hosts and credentials may make the RPC. The privileges of the user
	// depend on the objects in the request, and are checked by the handler.

	// ClusterWide marks RPCs that change or read the cluster as a whole. See RequiredAuthority.
	ClusterWide bool
	// ControllersOnly marks RPCs that only a controller may send, and no user of its host; see Sender.
	ControllersOnly bool
	// GatewaysOnly marks RPCs that only a gateway may send.
	GatewaysOnly bool
	// AgentsOnly marks RPCs that only an agent may send, in the name of its host.
	AgentsOnly bool
	// OwnerOnly marks reads of a user's private data: scripts, environments, output and crontabs.
	OwnerOnly bool
	// Public marks reads whose response is the same for every user, so that a compute node's caller
	// need not be looked up.
	Public bool
	// AllowsTokens marks RPCs that are available with a user token, a portal token, an ID token or a
	// browser session. Such an RPC must not yield a credential or a role, which would outlive the token.
	AllowsTokens bool
	// Interactive marks RPCs that serve a job that a command such as srun or salloc runs from a cluster
	// host.
	Interactive bool
}

// Method declares an RPC with the types of its request and of each chunk of its response.
type Method[Request, Reply wire.Message] MethodInfo

// UpdateMethod is the type of the RPCs of scontrol create, update and delete.
type UpdateMethod = Method[*UpdateRequest, *ChangeReply]

// AnyMethod is the declaration of an RPC with any types.
type AnyMethod interface {
	Info() MethodInfo
}

// Info implements AnyMethod.
func (m Method[Request, Reply]) Info() MethodInfo { return MethodInfo(m) }

// At returns a copy of m that reads at the given level. A command that prints no live data passes
// ReadLinearizable, so that any controller can serve it.
func (m Method[Request, Reply]) At(level ReadLevel) Method[Request, Reply] {
	m.Read = level
	return m
}

// NewCall returns a call of m.
func (m Method[Request, Reply]) NewCall(request Request) *Call {
	return &Call{Method: m.Name, Body: wire.EncodeInstruction(nil, request), Read: m.Read, Version: version.Newest}
}

// Invoke calls m through c and decodes the response into reply. Each chunk is a complete message; the
// lists of successive chunks are concatenated. Errors are as for Client.Do.
func (m Method[Request, Reply]) Invoke(c *Client, request Request, reply Reply) error {
	chunks, _, err := c.ReadAll(m.NewCall(request))
	if err != nil {
		return err
	}
	return m.DecodeReply(reply, chunks...)
}

// DecodeReply adds chunks of a response to reply, which may alias them afterwards.
func (m Method[Request, Reply]) DecodeReply(reply Reply, chunks ...[]byte) error {
	for _, chunk := range chunks {
		if err := wire.Decode(chunk, reply); err != nil {
			return fmt.Errorf("decode response to %s: %w", m.Name, err)
		}
	}
	return nil
}

// Empty is the request of an RPC that takes no arguments. Pass a nil *Empty.
type Empty struct{}

// Code implements wire.Message.
func (*Empty) Code(*wire.Coder) {}

// Methods returns the properties of the RPCs that this package declares.
func Methods() []MethodInfo {
	infos := make([]MethodInfo, len(methods))
	for i, m := range methods {
		infos[i] = m.Info()
	}
	return infos
}

// ViewPrefix begins the names of view RPCs, which package v1 declares. They are read-only.
const ViewPrefix = "view."

// LookUpMethod returns the properties of the named RPC for code that carries calls without knowing their
// types. It describes a view only as a read, and an unknown RPC as a write.
func LookUpMethod(name string) MethodInfo {
	for _, m := range methods {
		if info := m.Info(); info.Name == name {
			return info
		}
	}
	return MethodInfo{Name: name, ReadOnly: strings.HasPrefix(name, ViewPrefix)}
}
