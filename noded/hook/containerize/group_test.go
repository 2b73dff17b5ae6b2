package containerize

import (
	"strings"
	"testing"

	"muster/noded/container"
)

func TestReadReason_PassesOnTheNoticesBeforeIt(t *testing.T) {
	const control = container.NoticeMark + "10%\n" + container.NoticeMark + "90%\n" + "no space\nleft"
	var notices string
	reason := readReason(strings.NewReader(control), func(text string) { notices += text })
	if want := container.Program + ": 10%\n" + container.Program + ": 90%\n"; notices != want || string(reason) != "no space\nleft" {
		t.Errorf("got notices %q and reason %q", notices, reason)
	}
	if withoutNotify := readReason(strings.NewReader(control), nil); string(withoutNotify) != string(reason) {
		t.Errorf("got reason %q for a batch script", withoutNotify)
	}
}
