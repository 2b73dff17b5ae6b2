// Package api defines Muster's client protocol: the RPC methods, their request and response
// messages, and the Client that commands such as sbatch and squeue use.
//
// A command connects to the agent on its own host over a unix socket and exchanges
// length-prefixed frames with it (frame.go). It sends one Call and receives any number of
// response chunks followed by an End. The agent adds the Caller, which it learns from the kernel,
// and forwards the Call otherwise unchanged to a controller. Agents, nodes and controllers talk to
// each other over gRPC with mutual TLS; see the packages pb, rpc and identity.
//
// Each RPC is declared once, as a [Method] with its message types and properties. Messages are
// encoded with package wire. Types named ...Record are the read-only views of jobs, nodes,
// partitions and other objects that the commands format.
package api
