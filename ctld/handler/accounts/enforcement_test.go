package accounts

import (
	"strings"
	"testing"
)

func TestUnenforcedLimitsWarn(t *testing.T) {
	for _, tc := range []struct {
		line     string
		enforced bool
		warns    bool
	}{
		{line: "modify account nlp set grptres=cpu=8", warns: true},
		{line: "modify account nlp set grptres=cpu=8", enforced: true},
		{line: "add account vision maxjobs=2", warns: true},
		{line: "add qos short maxwall=10", warns: true},
		{line: "modify qos normal set maxjobsperuser=2", warns: true},
		{line: "add qos high priority=10"},
		{line: "modify account nlp set fairshare=3"},
		{line: "modify account nlp set grptres=cpu=-1"},
	} {
		t.Run(tc.line, func(t *testing.T) {
			c := newCore(t)
			if tc.enforced {
				c.EnforceAccounts(t)
			}
			if _, err := c.Sacctmgr(t, 0, "add account nlp grptres=cpu=4"); err != nil {
				t.Fatal(err)
			}
			reply, err := c.Sacctmgr(t, 0, tc.line)
			if err != nil {
				t.Fatal(err)
			}
			if strings.Contains(reply.Warning, "not enforced") != tc.warns {
				t.Errorf("warning = %q, want one: %t", reply.Warning, tc.warns)
			}
		})
	}
}
