package cmdline

import (
	"io"
	"strings"
	"testing"

	v1 "muster/api/v1"
)

func TestWriteJSONLine_AcceptsOnlyStableDocuments(t *testing.T) {
	type private v1.Quota
	for _, value := range []any{map[string]any{}, []v1.Quota{}, &private{}, struct{ v1.Quota }{}} {
		if WriteJSONLine(io.Discard, value) == nil {
			t.Errorf("%T was accepted", value)
		}
	}
}

func TestWriteJSONLine_EscapesControlCharacters(t *testing.T) {
	var out strings.Builder
	err := WriteJSONLine(&out, &v1.JobOutputMatch{Text: "<\x1b\u009b\n"})
	if want := `{"offset":0,"text":"<\u001b\u009b\n"}` + "\n"; err != nil || out.String() != want {
		t.Errorf("got %q, %v; want %q", &out, err, want)
	}
}
