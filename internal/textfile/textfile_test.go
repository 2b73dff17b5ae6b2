package textfile

import (
	"bufio"
	"errors"
	"io/fs"
	"strings"
	"testing"
	"unicode/utf16"
)

func utf16LE(s string) string {
	data := []byte{0xff, 0xfe}
	for _, unit := range utf16.Encode([]rune(s)) {
		data = append(data, byte(unit), byte(unit>>8))
	}
	return string(data)
}

func TestRead_GivesTheCleanTextHoweverItWasSaved(t *testing.T) {
	const clean = "a = 1\n# Zürich\n"
	crlf := strings.ReplaceAll(clean, "\n", "\r\n")
	for _, saved := range []string{clean, crlf, "\ufeff" + clean, "\ufeff" + crlf, strings.ReplaceAll(clean, "\n", "\r"), utf16LE(crlf)} {
		if got, err := Read(strings.NewReader(saved), Limit); string(got) != clean || err != nil {
			t.Errorf("%q gives %q, %v", saved, got, err)
		}
	}
}

func TestRead_RefusesUTF16WithoutAMark(t *testing.T) {
	if _, err := Read(strings.NewReader(utf16LE("a = 1\n")[2:]), Limit); !errors.Is(err, ErrBinary) {
		t.Errorf("got %v", err)
	}
}

func TestDecode_KeepsBytesThatAreNotUTF8(t *testing.T) {
	for _, data := range []string{"", "a", "\xff", "caf\xe9\x00\r\n"} {
		for _, mark := range []string{"", "\ufeff"} {
			if got := Decode([]byte(mark + data)); string(got) != data {
				t.Errorf("%q gives %q", mark+data, got)
			}
		}
	}
}

func TestReadFile_NamesThePathAndTheLimit(t *testing.T) {
	_, err := ReadFile("/dev/zero", 1<<20)
	if _, ok := errors.AsType[*TooLargeError](err); !ok || !strings.Contains(err.Error(), "/dev/zero: it is larger than the limit of 1 MiB") {
		t.Errorf("got %v", err)
	}
	if _, err := ReadFile(t.TempDir()+"/missing", Limit); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("got %v", err)
	}
	if got, err := ReadBytes(strings.NewReader("abc"), 3); string(got) != "abc" || err != nil {
		t.Errorf("input at the limit gives %q, %v", got, err)
	}
}

func TestPlain_ReplacesPastedCharacters(t *testing.T) {
	if got, want := Plain("\u200b–a\u00a0“b”\u3000‘é’\xff\u200d"), "-a \"b\" 'é'\xff\u200d"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestSuspect_NamesWhatAReaderOverlooks(t *testing.T) {
	for text, want := range map[string]string{
		"--job-name=Zürich_训练\t1": "",
		"1–3":                     "U+2013 (EN DASH)",
		"a\u00a0b":                "U+00A0 (NO-BREAK SPACE)",
		"４":                       "U+FF14 (FULLWIDTH DIGIT FOUR)",
		"a\xa0":                   "the byte 0xA0, which is not UTF-8",
		"a\r":                     "a carriage return",
		"\x1b[0m":                 "the control character U+001B",
	} {
		if got := Suspect(text); got != want {
			t.Errorf("%q gives %q, want %q", text, got, want)
		}
	}
}

func TestWords_ChangesOnlyWhatIsOutsideQuotes(t *testing.T) {
	if got, want := Words("a\u00a0–b=‘c\u00a0d’ it’s\u3000'“e”\u00a0' “f"), "a –b='c\u00a0d' it’s '“e”\u00a0' “f"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestReadLine_AcceptsAnyLineEndUpToTheLimit(t *testing.T) {
	r := bufio.NewReader(NewDecoder(strings.NewReader(utf16LE("a\r\n\nb\rc\nlong"))))
	for _, want := range []string{"a", "", "b", "c"} {
		if got, err := ReadLine(r, 3); got != want || err != nil {
			t.Errorf("got %q, %v, want %q", got, err, want)
		}
	}
	if _, err := ReadLine(r, 3); !errors.As(err, new(*TooLargeError)) {
		t.Errorf("got %v", err)
	}
}

// FuzzPasted checks that the replacements leave ASCII alone.
func FuzzPasted(f *testing.F) {
	f.Add("a\u00a0=‘b’ \\'c\"")
	f.Fuzz(func(t *testing.T, text string) {
		isASCII := !strings.ContainsFunc(text, func(r rune) bool { return r > 0x7f })
		for _, got := range []string{Plain(text), Spaces(text), Words(text), string(Decode([]byte(text)))} {
			if isASCII && got != text {
				t.Errorf("got %q", got)
			}
		}
	})
}
