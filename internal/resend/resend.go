// Package resend is how a program speaks with a daemon that may be started
// anew at any time: what that had heard and not passed on the next one hears again, and what comes
// twice is taken once.
package resend

import (
	"io"
	"sync"
)

// How much may have come before the program has to say so, where it has nothing else to say:
// who speaks to it keeps that.
const (
	unsaidBytes  = 1 << 20
	messageBytes = unsaidBytes / 16 // that a message counts beside its length
)

// Conn is the way to the daemon. The zero value has none yet.
type Conn struct {
	mu     sync.Mutex
	daemon io.Writer
	said   []saying // that nobody has answered yet, oldest first
	had    uint64   // number of the last message that has come
	unsaid int      // bytes that have come since the program last said so
}

type saying struct {
	name string
	text []byte
}

// Send says something to the daemon, and to those after it until it is answered by that name; ""
// is never answered. encode gets the number of the last message that has come.
func (l *Conn) Send(name string, encode func(had uint64) []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	one := saying{name, encode(l.had)}
	l.unsaid = 0
	l.said = append(l.said, one)
	l.write(one.text)
}

// Confirm says what has come, once. It need not be said again.
func (l *Conn) Confirm(encode func(had uint64) []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.unsaid = 0
	l.write(encode(l.had))
}

// write leaves it to who reads to see that the daemon is gone.
func (l *Conn) write(text []byte) {
	if l.daemon != nil {
		l.daemon.Write(text)
	}
}

// SpeakTo has a daemon hear what is not answered yet, and all from now on.
func (l *Conn) SpeakTo(daemon io.Writer) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.daemon = daemon
	for _, s := range l.said {
		l.write(s.text)
	}
}

// Accept tells whether a message is to be taken: the next by number. One from before has come twice,
// and one that is further on comes again, behind what was lost. Who is of a version that does not
// number them, 0, says each once. It answers what was told by
// that name; "" answers nothing. confirm asks for Confirm.
func (l *Conn) Accept(number uint64, name string, size int) (take, confirm bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if number != 0 && number != l.had+1 {
		return false, false
	}
	l.had = max(l.had, number)
	for i, s := range l.said {
		if name != "" && s.name == name {
			l.said = append(l.said[:i:i], l.said[i+1:]...)
			break
		}
	}
	l.unsaid += size + messageBytes
	return true, l.unsaid >= unsaidBytes
}
