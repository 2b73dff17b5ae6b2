package resend

import (
	"bytes"
	"fmt"
	"testing"
)

// tell says a name and what has come until then.
func tell(l *Conn, name string) {
	l.Send(name, func(had uint64) []byte { return fmt.Appendf(nil, "%s after %d;", name, had) })
}

// TestTheNextDaemonHearsWhatIsNotAnswered, and nothing else.
func TestTheNextDaemonHearsWhatIsNotAnswered(t *testing.T) {
	var l Conn
	var first, second bytes.Buffer
	l.SpeakTo(&first)
	tell(&l, "a")
	tell(&l, "")
	if take, _ := l.Accept(1, "a", 1); !take {
		t.Error("the first answer is not taken")
	}
	if take, _ := l.Accept(2, "", 1); !take { // a part of an answer, say
		t.Error("what answers nothing is not taken")
	}
	tell(&l, "b")
	l.SpeakTo(&second)
	tell(&l, "c")
	if got := first.String(); got != "a after 0; after 0;b after 2;" {
		t.Errorf("the first daemon hears %q", got)
	}
	if got := second.String(); got != " after 0;b after 2;c after 2;" {
		t.Errorf("the second one hears %q", got)
	}
}

// TestEachMessageIsTakenOnceInOrder, whatever comes again or too early.
func TestEachMessageIsTakenOnceInOrder(t *testing.T) {
	var l Conn
	var taken []uint64
	for _, number := range []uint64{1, 2, 4, 1, 2, 3, 4, 4, 5} {
		if take, _ := l.Accept(number, "x", 1); take {
			taken = append(taken, number)
		}
	}
	if take, _ := l.Accept(0, "x", 1); !take {
		t.Error("a message without a number is not taken")
	}
	if fmt.Sprint(taken) != "[1 2 3 4 5]" {
		t.Errorf("taken are %v", taken)
	}
}

// TestWhatHasComeIsConfirmed before the other side has to keep much.
func TestWhatHasComeIsConfirmed(t *testing.T) {
	var l Conn
	var out bytes.Buffer
	l.SpeakTo(&out)
	if _, confirm := l.Accept(1, "", 2*unsaidBytes); !confirm {
		t.Error("a large message is not confirmed")
	}
	l.Confirm(func(had uint64) []byte { return fmt.Append(nil, had) })
	kept := 0
	for n := uint64(2); ; n++ {
		kept++
		if _, confirm := l.Accept(n, "", 1); confirm {
			break
		}
		if kept > 16 {
			t.Fatal("small messages are never confirmed")
		}
	}
	if out.String() != "1" {
		t.Errorf("the daemon hears %q", out.String())
	}
}
