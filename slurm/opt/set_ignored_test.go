package opt

import (
	"errors"
	"testing"
)

func TestParseAcctgFreq(t *testing.T) {
	for _, good := range []string{"", "30", "task=30", "Energy=0,network=5"} {
		if _, err := parseAcctgFreq(good); err != nil {
			t.Errorf("%q: %v", good, err)
		}
	}
	var e *Error
	if _, err := parseAcctgFreq("a,30,b,disk=4"); !errors.As(err, &e) ||
		e.Details != "Invalid --acctg-freq specification: a\nInvalid --acctg-freq specification: b" || e.Text != "Invalid --acctg-freq specification: disk=4" {
		t.Errorf("got %+v, want an error for each invalid item", e)
	}
}
