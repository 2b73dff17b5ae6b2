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
// Zero values are not written, so always decode into a zero value. Readers skip unknown fields.
// Never reuse the number of a deleted field.
//
// A type with a special encoding implements [Message] by hand, visiting its fields in ascending
// order of their numbers.
package wire

//go:generate go run ./wiregen muster/...
