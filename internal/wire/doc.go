// Package wire encodes the replicated state, its commands and the client protocol.
//
// The encoding is the protobuf wire format, so fields can be added without breaking older readers
// and records can be inspected with protobuf tools. Muster does not use the protobuf runtime here
// for two reasons: its initialization adds 1.1 ms to every sbatch call, and the state hash needs a
// canonical encoding, in which equal values give equal bytes on every machine.
//
// # Declaring a message
//
// Tag every field of a struct and run `make generate`, which writes the Code method to the
// package's wire_gen.go:
//
//	type Example struct {
//		Name  string   `wire:"1"`
//		Nodes []string `wire:"2"`
//		Body  []byte   `wire:"3,nocopy"` // the decoded slice aliases the input
//		Times          `wire:"inline"`   // its tagged fields use Example's numbers
//		cache *index   `wire:"-"`        // not encoded
//	}
//
// A field may be a bool, an integer, a string, a byte slice or array, another message, a pointer to
// a message, unsigned integer or string, or a slice of integers, strings or messages. Maps are not
// supported because their order is undefined; use a sorted slice.
//
// Zero values are not written, so always decode into a zero value. [Decode] skips unknown fields, which
// suits replies and reports. Stored data and requests are read with [DecodeStrict].
//
// # Changing a released message
//
// A released field never changes or goes away. A new one names the cluster version that adds it, as in
// `wire:"87,since=2"`, and must be zero unless its feature is in use. The encoder then reports what a
// reader needs (see [Need]), and the leader proposes nothing newer than the cluster version. wiregen
// enforces both rules. The same holds for a field while it has a constant that is marked "since version 2".
//
// A type with a special encoding implements [Message] by hand, visiting its fields in ascending
// order of their numbers, and new ones through [Coder.Since].
package wire

//go:generate go run ./wiregen
