package job

// X11Mode selects the nodes on which tasks can use the submitter's X11 display (--x11).
type X11Mode uint8

// Values of X11Mode.
const (
	X11None X11Mode = iota
	X11All
	X11First
	X11Last
)

// Selects reports whether m selects the node with the given index among count nodes.
func (m X11Mode) Selects(index, count int) bool {
	return m == X11All || m == X11First && index == 0 || m == X11Last && index == count-1
}
