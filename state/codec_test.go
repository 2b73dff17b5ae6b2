package state

import (
	"errors"
	"reflect"
	"testing"

	"muster/internal/wire"
	"muster/internal/wiretest"
)

func TestCodecs(t *testing.T) {
	for _, m := range []wire.Message{
		new(Entry), new(Blob), new(Envelope), new(Actor), new(NewJob), new(Target), new(Dependencies),
		new(AttemptID), new(PromisedStart), new(PromisedShare), new(PromiseDelay), new(JobPriority),
	} {
		wiretest.RoundTrip(t, m)
	}
}

// Every kind maps to a command of that kind, and every command survives an encoding round trip.
func TestCommandKinds(t *testing.T) {
	for k := range Kind(len(commandConstructors)) {
		c := newCommand(k)
		if c == nil {
			continue
		}
		if c.Kind() != k {
			t.Errorf("newCommand(%d) returned a %T of kind %d", k, c, c.Kind())
		}
		if reflect.TypeOf(c).Elem().NumField() > 0 {
			wiretest.RoundTrip(t, c)
		}
	}
}

func TestEntryRoundTrip(t *testing.T) {
	in := &Entry{Now: 5, Commands: []Envelope{NewEnvelope(&AckOutbox{Through: 7}, Actor{UID: 3, User: "u"}, RequestID{1})}}
	out, err := DecodeEntry(in.Encode(nil))
	if err != nil {
		t.Fatal(err)
	}
	if !reflect.DeepEqual(in, out) {
		t.Errorf("got %+v, want %+v", out, in)
	}
	c, err := out.Commands[0].Decode()
	if err != nil || c.(*AckOutbox).Through != 7 {
		t.Errorf("opened %+v, %v", c, err)
	}
}

func TestDecode_RejectsUnsupportedAndCorrupt(t *testing.T) {
	if _, err := DecodeEntry([]byte{99}); !errors.Is(err, ErrUnsupported) {
		t.Errorf("format 99: %v", err)
	}
	if _, err := DecodeEntry(nil); !errors.Is(err, wire.ErrCorrupt) {
		t.Errorf("empty: %v", err)
	}
	if _, err := (&Envelope{Kind: 999}).Decode(); !errors.Is(err, ErrUnsupported) {
		t.Errorf("kind 999: %v", err)
	}
	if _, err := (&Envelope{Kind: KindSubmit, Body: []byte{0xff}}).Decode(); !errors.Is(err, wire.ErrCorrupt) {
		t.Errorf("bad body: %v", err)
	}
}
