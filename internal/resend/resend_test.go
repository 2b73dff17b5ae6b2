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
	if accepted, _ := c.Accept(1, "a", 1); !accepted {
		t.Error("the first answer was not accepted")
	}
	if accepted, _ := c.Accept(2, "", 1); !accepted { // such as a partial answer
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
		if accepted, _ := c.Accept(number, "x", 1); accepted {
			taken = append(taken, number)
		}
	}
	if accepted, _ := c.Accept(0, "x", 1); !accepted {
		t.Error("an unsequenced message was not accepted")
	}
	if fmt.Sprint(taken) != "[1 2 3 4 5]" {
		t.Errorf("accepted %v", taken)
	}
}

// An acknowledgment is requested before the sender has to buffer much.
func TestAccept_RequestsAcknowledgment(t *testing.T) {
	var c Conn
	var out bytes.Buffer
	c.Reconnect(&out)
	if _, needAck := c.Accept(1, "", 2*ackThreshold); !needAck {
		t.Error("a large message is not confirmed")
	}
	c.Acknowledge(func(seq uint64) []byte { return fmt.Append(nil, seq) })
	kept := 0
	for n := uint64(2); ; n++ {
		kept++
		if _, needAck := c.Accept(n, "", 1); needAck {
			break
		}
		if kept > 16 {
			t.Fatal("small messages are never confirmed")
		}
	}
	if out.String() != "1" {
		t.Errorf("the daemon received %q", out.String())
	}
}
