package setup

import (
	"os"
	"regexp"
	"testing"
)

// The packaged units must run the commands and read the variables that init and join write.
func TestUnitsMatchUnitFiles(t *testing.T) {
	for _, unit := range []Unit{ControllerUnit, LoginUnit, NodeUnit} {
		text, err := os.ReadFile("../../../packaging/systemd/" + unit.Name + ".service")
		if err != nil {
			t.Fatal(err)
		}
		want := regexp.MustCompile(`(?m)^ExecStart=\S+/musterd ` + unit.Command + ` .*\$` + unit.Variable + `\b`)
		if !want.Match(text) {
			t.Errorf("%s.service has no line that matches %s", unit.Name, want)
		}
	}
}
