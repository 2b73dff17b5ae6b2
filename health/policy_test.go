package health

import (
	"strings"
	"testing"
)

func TestActionFor(t *testing.T) {
	config := &Config{Rules: []Rule{
		{Check: CheckXid, Codes: []uint32{109}, Action: ActionDrain},
		{Check: CheckXid, Codes: []uint32{109}, Action: ActionRecord},
		{Check: CheckIBDown, Severity: SeverityDegraded, Action: ActionRecord},
		{Check: CheckPCIeDegraded, Action: ActionFail},
	}}
	gpu := []uint32{0}
	for _, test := range []struct {
		finding Finding
		want    Action
	}{
		{Finding{Check: CheckXid, ErrorCode: 109, Indexes: gpu, Severity: SeverityBroken}, ActionDrain},
		{Finding{Check: CheckXid, ErrorCode: 79, Indexes: gpu, Severity: SeverityBroken}, ActionFail},
		{Finding{Check: CheckXid, ErrorCode: 79, Severity: SeverityBroken}, ActionRepair},
		{Finding{Check: CheckXid, ErrorCode: 31, Indexes: gpu, Severity: SeverityApplication}, ActionRecord},
		{Finding{Check: CheckSXid, ErrorCode: 109, Severity: SeverityBroken}, ActionFail},
		{Finding{Check: CheckRowRemap, Indexes: gpu, Severity: SeverityDegraded}, ActionRepair},
		{Finding{Check: CheckPCIeDegraded, Indexes: gpu, Severity: SeverityDegraded}, ActionFail},
		{Finding{Check: CheckPCIeDegraded, ErrorCode: CodeMild, Indexes: gpu, Severity: SeverityInfo}, ActionRecord},
		{Finding{Check: CheckThermal, Indexes: gpu, Severity: SeverityDegraded}, ActionDrain},
		{Finding{Check: CheckIBDown, Severity: SeverityDegraded}, ActionRecord},
		{Finding{Check: CheckIBDown, Severity: SeverityBroken}, ActionDrain},
		{Finding{Check: CheckMountHang, Severity: SeverityBroken}, ActionDrain},
	} {
		if got := config.ActionFor(&test.finding); got != test.want {
			t.Errorf("%+v: got %s, want %s", test.finding, got, test.want)
		}
	}
}

func TestBreakerLimit(t *testing.T) {
	config := BreakerConfig{Percent: 20, MinNodes: 3, MaxNodes: 200}
	for nodes, want := range map[int]int{4: 3, 100: 20, 10_000: 200} {
		if got := config.Limit(nodes); got != want {
			t.Errorf("%d nodes: got %d, want %d", nodes, got, want)
		}
	}
}

func TestSanitize(t *testing.T) {
	r := Report{Events: make([]Event, 1000)}
	for i := range 1000 {
		r.Active = append(r.Active, Finding{Check: CheckXid, ErrorCode: uint32(i / 2)})
	}
	r.Active = append(r.Active, Finding{Severity: 200, Summary: "a\n\x1b\xffb", Evidence: strings.Repeat("x", 9999), Indexes: []uint32{1}})
	r.Sanitize()
	if len(r.Active) != MaxFindings || len(r.Events) != MaxFindings || r.Active[1].Key() == r.Active[2].Key() {
		t.Fatalf("got %d findings and %d events, want %d distinct ones", len(r.Active), len(r.Events), MaxFindings)
	}
	if f := r.Active[0]; f.Severity != SeverityBroken || f.Summary != "a  b" || len(f.Evidence) != MaxText || f.Indexes != nil {
		t.Errorf("most severe finding: %+v", f)
	}
}

func TestSanitize_StoresNoCheckOfNewerRelease(t *testing.T) {
	f := Finding{Check: "fan", Severity: SeverityBroken}
	f.Sanitize()
	if action := new(Config).ActionFor(&f); f.Check != "" || f.String() != "fan" || action != ActionDrain {
		t.Errorf("got %+v with the action %v, want a finding without a check that drains the node", f, action)
	}
}
