package wire

import (
	"reflect"
	"strings"
	"testing"
)

type sizedList struct {
	Name  string
	Texts []string
	Parts []sizedList
}

func (l *sizedList) Code(c *Coder) {
	c.String(1, &l.Name)
	Texts(c, 2, &l.Texts)
	Slice(c, 3, &l.Parts)
}

func TestSize_CountsListElements(t *testing.T) {
	l := &sizedList{Name: "x", Texts: make([]string, 3), Parts: []sizedList{{Texts: []string{"y"}}}}
	b := Encode(nil, l)
	if got, want := Size(l), len(b)+5*elementOverhead; got != want {
		t.Errorf("Size = %d, want %d", got, want)
	}
	var c Coder
	if err := c.Next(b, &sizedList{}); err != nil || c.Overhead() != 5*elementOverhead {
		t.Errorf("overhead after decoding = %d (%v), want %d", c.Overhead(), err, 5*elementOverhead)
	}
}

func TestCut_PartsDecodeToTheWhole(t *testing.T) {
	want := &sizedList{Name: "name", Texts: []string{"a", strings.Repeat("b", 20), ""}, Parts: []sizedList{{Name: "c"}, {}}}
	const longestField = 22
	whole := Encode(nil, want)
	for limit := range len(whole) + 1 {
		got := &sizedList{}
		for rest := whole; len(rest) > 0; {
			var head []byte
			head, rest = Cut(rest, limit)
			if err := Decode(head, got); err != nil || len(head) == 0 || len(head) > max(limit, longestField) {
				t.Fatalf("limit %d: part of %d bytes, error %v", limit, len(head), err)
			}
		}
		if !reflect.DeepEqual(got, want) {
			t.Errorf("limit %d: decoded %+v, want %+v", limit, got, want)
		}
	}
}
