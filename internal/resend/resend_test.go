package resend

import (
	"bytes"
	"fmt"
	"testing"
)

// send sends a request whose text is its name and the acknowledged sequence number.
func send(c *Conn, name string) {
	c.Send(name, func(seq uint64) []byte { return fmt.Appendf(nil, "%s after %d;", name, seq) })
}

func TestReconnect_ResendsUnanswered(t *testing.T) {
	var c Conn
	var first, second bytes.Buffer
	c.Reconnect(&first)
	send(&c, "a")
	send(&c, "")
	if !c.Accept(1, "a") {
		t.Error("the first answer was not accepted")
	}
	if !c.Accept(2, "") { // such as a partial answer
		t.Error("a message that answers nothing was not accepted")
	}
	send(&c, "b")
	c.Reconnect(&second)
	send(&c, "c")
	if got := first.String(); got != "a after 0; after 0;b after 2;" {
		t.Errorf("the first daemon received %q", got)
	}
	if got := second.String(); got != " after 0;b after 2;c after 2;" {
		t.Errorf("the second daemon received %q", got)
	}
}

func TestAccept_DeduplicatesInOrder(t *testing.T) {
	var c Conn
	var taken []uint64
	for _, number := range []uint64{1, 2, 4, 1, 2, 3, 4, 4, 5} {
		if c.Accept(number, "x") {
			taken = append(taken, number)
		}
	}
	if !c.Accept(0, "x") {
		t.Error("an unsequenced message was not accepted")
	}
	if fmt.Sprint(taken) != "[1 2 3 4 5]" {
		t.Errorf("accepted %v", taken)
	}
}
