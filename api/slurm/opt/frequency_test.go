package opt

import (
	"errors"
	"testing"
)

func TestSamplingFrequency(t *testing.T) {
	for _, good := range []string{"", "30", "task=30", "Energy=0,network=5"} {
		if _, err := samplingFrequency(good); err != nil {
			t.Errorf("%q: %v", good, err)
		}
	}
	var e *OptionError
	if _, err := samplingFrequency("a,30,b,disk=4"); !errors.As(err, &e) ||
		e.Explain != "Invalid --acctg-freq specification: a\nInvalid --acctg-freq specification: b" || e.Text != "Invalid --acctg-freq specification: disk=4" {
		t.Errorf("%+v", e)
	}
}
