package english

import "testing"

func TestFormats(t *testing.T) {
	for _, c := range []struct{ got, want string }{
		{Count(0, "node"), "0 nodes"},
		{Count(1, "node"), "1 node"},
		{Count(2, "GPU"), "2 GPUs"},
		{List(nil), ""},
		{List([]string{"a"}), "a"},
		{List([]string{"a", "b"}), "a and b"},
		{List([]string{"a", "b", "c"}), "a, b and c"},
		{Minutes(0), "0 minutes"},
		{Minutes(61), "1 hour 1 minute"},
		{Minutes(1200), "20 hours"},
		{Minutes(2*24*60 + 5), "2 days 5 minutes"},
		{Megabytes(0), "0M"},
		{Megabytes(1500), "1500M"},
		{Megabytes(65536), "64G"},
	} {
		if c.got != c.want {
			t.Errorf("got %q, want %q", c.got, c.want)
		}
	}
}

func TestPrintable_ReplacesWhatControlsATerminal(t *testing.T) {
	const text = "é世\x1b[2J\u009b\u202e\r\xff\n\tb"
	if got, want := Printable(text), "é世 [2J   \ufffd  b"; got != want {
		t.Errorf("Printable = %q, want %q", got, want)
	}
	if got, want := PrintableLines(text), "é世 [2J   \ufffd\n\tb"; got != want {
		t.Errorf("PrintableLines = %q, want %q", got, want)
	}
}
