package util

// Documented has a comment.
type Documented struct{}

func (Documented) Bare() {}

type Undocumented struct{}

// A group has one comment for all its names.
const (
	One = 1
	Two = 2
)

var Loose int

type hidden struct{}

func (hidden) Exported() {}
