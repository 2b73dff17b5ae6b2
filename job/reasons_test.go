package job

import (
	"regexp"
	"testing"
)

// The names are an independent check of the ranges, and catch a new limit that they omit.
func TestIsPolicyLimit_AgreesWithNames(t *testing.T) {
	limitName := regexp.MustCompile(`^(QOS|Assoc|Max)`)
	for i, name := range reasonNames {
		if got, want := Reason(i).IsPolicyLimit(), limitName.MatchString(name); got != want {
			t.Errorf("%s: IsPolicyLimit() = %t, want %t", name, got, want)
		}
	}
}
