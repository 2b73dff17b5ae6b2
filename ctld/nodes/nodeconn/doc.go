// Package nodeconn manages the gRPC streams of the nodes connected to a
// controller, and keeps them open across leader changes.
//
// A node may connect to any controller. Server accepts its stream and registers
// it in the Registry. The Registry attaches every stream to the current leader:
// directly if this controller leads, and otherwise through a single relay stream
// (RunRelay on the follower, ServeRelay on the leader). Messages to the node are
// queued and merged in a Mailbox.
//
// The package does not read the replicated state. The leader's dispatcher plugs in
// through the Receiver and Outbox interfaces.
package nodeconn
