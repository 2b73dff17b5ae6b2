package shepherd

import (
	"bufio"

	"muster/internal/wire"
)

// maxFrame bounds the size of a message. An environment and argument list cannot exceed what exec
// accepts, a few MiB.
const maxFrame = 16 << 20

// readFrame reads one message into m, which must be a zero value (see wire.ReadFrame).
func readFrame(r *bufio.Reader, m wire.Message) error { return wire.ReadFrame(r, m, maxFrame) }
