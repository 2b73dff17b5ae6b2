package setup

import (
	"errors"
	"io"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"muster/api/identity"
	"muster/internal/textfile/textfiletest"
)

func TestReadToken_DoesNotDependOnHowItWasPasted(t *testing.T) {
	want := new(identity.Token)
	textfiletest.Check(t, func(t *rapid.T) {
		text := rapid.SampledFrom([]string{"", "\n\n", tokenLabel}).Draw(t, "start") + want.String() + "\n"
		got, err := readToken(strings.NewReader(textfiletest.Saved(t, textfiletest.Pasted(t, text))), io.Discard)
		if err != nil || *got != *want {
			t.Fatalf("got %v, %v", got, err)
		}
	})
	if _, err := readToken(strings.NewReader("\n \n"), io.Discard); !errors.Is(err, errNoToken) {
		t.Errorf("blank lines give %v", err)
	}
}
