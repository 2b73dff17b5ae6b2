package wire

import (
	"bytes"
	"errors"
	"testing"

	"muster/internal/version"
)

// firstRecord and secondRecord are one type in two releases.
type firstRecord struct {
	Name  string
	Parts []firstRecord
}

func (r *firstRecord) Code(c *Coder) {
	c.String(1, &r.Name)
	Slice(c, 3, &r.Parts)
}

type secondRecord struct {
	Name, Project string
	Parts         []secondRecord
}

func (r *secondRecord) Code(c *Coder) {
	c.String(1, &r.Name)
	c.Since(2, "record.Project", func() { c.String(2, &r.Project) })
	Slice(c, 3, &r.Parts)
}

func TestNeedOf_CountsOnlyFieldsThatAreSet(t *testing.T) {
	if got := NeedOf(&secondRecord{Name: "a", Parts: []secondRecord{{Name: "b"}}}); got != (Need{}) {
		t.Errorf("without the new field: got %+v", got)
	}
	if got, want := NeedOf(&secondRecord{Parts: []secondRecord{{Project: "x"}, {}}}), (Need{2, "record.Project"}); got != want {
		t.Errorf("with the new field in a part: got %+v, want %+v", got, want)
	}
}

func TestEncodeFor_WritesWhatTheOlderReleaseWould(t *testing.T) {
	second := &secondRecord{Name: "a", Project: "x", Parts: []secondRecord{{Name: "b", Project: "y"}}}
	if got, want := EncodeFor(1, nil, second), Encode(nil, &firstRecord{Name: "a", Parts: []firstRecord{{Name: "b"}}}); !bytes.Equal(got, want) {
		t.Errorf("for version 1: got %x, want %x", got, want)
	}
	if got, want := EncodeFor(2, nil, second), Encode(nil, second); !bytes.Equal(got, want) {
		t.Errorf("for version 2: got %x, want %x", got, want)
	}
}

func TestDecodeStrict_NamesUnknownField(t *testing.T) {
	b := Encode(nil, &secondRecord{Name: "a", Parts: []secondRecord{{Project: "x", Parts: []secondRecord{{}}}}})
	if err := Decode(b, new(firstRecord)); err != nil {
		t.Errorf("Decode: %v", err)
	}
	_, requestErr := DecodeRequest(b, new(firstRecord))
	for _, err := range []error{DecodeStrict(b, new(firstRecord)), new(Coder).Next(b, new(firstRecord)), requestErr} {
		if got, ok := errors.AsType[*UnknownFieldError](err); !ok || *got != (UnknownFieldError{Type: "wire.firstRecord", Number: 2}) {
			t.Errorf("got %v, want field 2 of wire.firstRecord", err)
		}
	}
}

// modeRecord has a field whose value 9 is new in the version since.
type modeRecord struct {
	Mode  uint8
	since version.Cluster
}

func (r *modeRecord) Code(c *Coder) {
	c.SinceValue(r.since, "ModeNine", r.Mode == 9, func() { Uint(c, 1, &r.Mode) })
}

func TestSinceValue_CountsOnlyTheNewValue(t *testing.T) {
	older, newer := &modeRecord{8, 2}, &modeRecord{9, 2}
	if got := NeedOf(older); got != (Need{}) {
		t.Errorf("an old value needs %+v", got)
	}
	if got, want := NeedOf(newer), (Need{2, "ModeNine"}); got != want {
		t.Errorf("the new value needs %+v, want %+v", got, want)
	}
	if got := EncodeFor(1, nil, newer); len(got) != 0 {
		t.Errorf("the new value is written for version 1, as %x", got)
	}
	if got, want := EncodeInstruction(nil, older), Encode(nil, older); !bytes.Equal(got, want) {
		t.Errorf("an instruction with an old value is %x, want %x", got, want)
	}
}

func TestDecodeStrict_RefusesValueOfNewerVersion(t *testing.T) {
	var got modeRecord
	if err := DecodeStrict(EncodeInstruction(nil, &modeRecord{9, version.Newest}), &got); err != nil || got.Mode != 9 {
		t.Errorf("a supported value: got %d, %v", got.Mode, err)
	}
	newer := EncodeInstruction(nil, &modeRecord{9, 99})
	if want := "\x08\x09\xfa\xff\xff\xff\x0f\x0c\x08\x63\x12\x08ModeNine"; string(newer) != want {
		t.Errorf("got %q, but the released encoding is %q", newer, want)
	}
	_, err := DecodeRequest(newer, new(modeRecord))
	if unknown, ok := errors.AsType[*UnknownFieldError](err); !ok || unknown.Need != (Need{99, "ModeNine"}) {
		t.Errorf("got %v, want a refusal of ModeNine", err)
	}
	if err := Decode(newer, new(modeRecord)); err != nil {
		t.Errorf("Decode: %v", err)
	}
}
