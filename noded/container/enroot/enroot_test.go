package enroot

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestParse(t *testing.T) {
	for line, want := range map[string]string{
		"create -f --name=a x.sqsh":   "map[force:[] name:[a]] [x.sqsh]",
		"create -n a -- -x":           "map[name:[a]] [-x]",
		"exec -e A=1 --env B 7 ls -e": "map[env:[A=1 B]] [7 ls -e]",
		"create x.sqsh -f":            "want IMAGE after the options",
		"create --force=1 x":          "unknown option --force=1",
		"import --output= docker://a": "option --output needs a value",
		"export -o":                   "option -o needs a value",
		"remove -f":                   "want NAME... after the options",
		"list --help":                 errHelp.Error(),
	} {
		args := strings.Fields(line)
		all := commands()
		in, err := all[slices.IndexFunc(all, func(c command) bool { return c.name == args[0] })].parse(args)
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint(in.values, in.args)
		}
		if got != want {
			t.Errorf("%s: got %s, want %s", line, got, want)
		}
	}
}

func TestColumns_Times(t *testing.T) {
	now := time.Date(2026, time.March, 5, 12, 0, 0, 0, time.UTC)
	for age, want := range map[time.Duration]string{
		65 * time.Second: "11:58 01:05",
		2 * time.Hour:    "10:00 02:00:00",
		49 * time.Hour:   "Mar03 2-01:00:00",
	} {
		p := process{started: now.Add(-age)}
		if got := strings.Join(p.columns(now)[3:5], " "); got != want {
			t.Errorf("age %v: got %s, want %s", age, got, want)
		}
	}
}
