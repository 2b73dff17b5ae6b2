package admin

import (
	"strings"
	"testing"

	"muster/accounting"
	"muster/test/framework/handlertest"
)

func TestRevoke_RefusesAUserNameInTheWrongCase(t *testing.T) {
	c := handlertest.New(t)
	c.SetAdminLevel(t, "Formerly", accounting.Operator)
	if err := checkSpelling(t.Context(), c.Snapshot(), "formerly"); err == nil || !strings.Contains(err.Error(), "spelled Formerly") {
		t.Errorf("got %v, want the right spelling", err)
	}
	for _, name := range []string{"Formerly", "root", "no-such-user"} {
		if err := checkSpelling(t.Context(), c.Snapshot(), name); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}
