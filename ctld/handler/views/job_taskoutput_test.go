package views

import "testing"

func TestLastLine_IsPlainText(t *testing.T) {
	for data, want := range map[string]string{
		"":                            "",
		"one\ntwo":                    "two",
		"one\r\n \n\n":                "one",
		"one\n 10%\r 90%\r":           "90%",
		"\x1b[31mred\x1b]0;title\a\n": "red",
		"a\tb\n\x1b[0m\n":             "a b",
	} {
		if got := lastLine([]byte(data)); got != want {
			t.Errorf("lastLine(%q) = %q, want %q", data, got, want)
		}
	}
}
