package config

import (
	"slices"
	"strings"
	"testing"

	"muster/api"
	"muster/conf"
	"muster/conf/settings"
	"muster/ctld/handler/accounts"
	"muster/ctld/handler/nodes"
	"muster/internal/version"
	"muster/partition"
	"muster/state"
	"muster/test/framework/handlertest"
)

const plainConfig = "[[node]]\nnames = 'n1'\ncpus = 8\nmemory = 8000\n[[partition]]\nname = 'main'\n"

func newPlainSite(t *testing.T, config string, scontrol ...string) *site {
	s := &site{Core: handlertest.NewFromConfig(t, config, Methods(), accounts.Methods(), nodes.Methods()), t: t}
	s.MustApply(t, &state.RaiseVersion{To: version.Newest})
	for _, line := range scontrol {
		if err := s.scontrol(line); err != nil {
			t.Fatalf("%s: %v", line, err)
		}
	}
	return s
}

func (s *site) apply(req api.ConfigureRequest) error {
	req.Commit = true
	return s.Call(s.t, 0, api.MethodConfigure, &req, new(api.ConfigureReply))
}

func TestConfigure_ClosedPartitionStaysClosed(t *testing.T) {
	s := newPlainSite(t, plainConfig, "update PartitionName=main State=DOWN")
	for _, step := range []struct {
		name string
		req  api.ConfigureRequest
		want partition.PartitionState
	}{
		{"the same file", api.ConfigureRequest{Source: plainConfig}, partition.PartitionDown},
		{"scontrol reconfigure", api.ConfigureRequest{Source: plainConfig + "max_time = 5\n", RejectStale: true}, partition.PartitionDown},
		{"undo", api.ConfigureRequest{RollbackPrevious: true}, partition.PartitionDown},
		{"--force", api.ConfigureRequest{Source: plainConfig + "max_time = 6\n", Force: true}, partition.PartitionDown},
		{"a file that changes the state", api.ConfigureRequest{Source: plainConfig + "state = 'DRAIN'\n"}, partition.PartitionDrain},
		{"a file that removes the state", api.ConfigureRequest{Source: plainConfig}, partition.PartitionUp},
	} {
		var reply api.ConfigureReply
		step.req.Commit = true
		err := s.Call(t, 0, api.MethodConfigure, &step.req, &reply)
		isNoted := strings.Contains(strings.Join(reply.Warnings, "\n"), "partition main stays DOWN")
		if got := s.Snapshot().Partition("main").State; err != nil || got != step.want || isNoted != (got == partition.PartitionDown) {
			t.Fatalf("after %s, the partition is %s, want %s: %q, %v", step.name, got, step.want, reply.Warnings, err)
		}
	}
}

func TestConfigure_StatingTheDefaultStateIsNoChange(t *testing.T) {
	s := newPlainSite(t, plainConfig, "update PartitionName=main State=DOWN")
	var reply api.ConfigureReply
	err := s.Call(t, 0, api.MethodConfigure, &api.ConfigureRequest{Source: plainConfig + "state = 'up'\n"}, &reply)
	if err != nil || len(reply.Changes) > 0 {
		t.Errorf("got the changes %q, %v", reply.Changes, err)
	}
}

func TestConfigure_DropsChangesByHandOnlyWithForce(t *testing.T) {
	for line, shown := range map[string]string{
		"update PartitionName=main MaxTime=5":       "MaxTime: 5",
		"create PartitionName=extra Nodes=n1":       "- partition extra",
		"delete PartitionName=main":                 "+ partition main",
		"update NodeName=n1 Weight=9":               "Weight: 9",
		"update NodeName=n1 Features=x":             "Features: x",
		"create NodeName=d1 CPUs=2 State=FUTURE":    "- node d1",
		"exclude SuspendExcNodes=n1":                "SuspendExcNodes: n1",
		"update PartitionName=main AllowGroups=lab": "AllowGroups: lab",
	} {
		s := newPlainSite(t, plainConfig)
		if err := s.apply(api.ConfigureRequest{Source: plainConfig + "# edited\n"}); err != nil {
			t.Fatal(err)
		}
		if err := s.scontrol(line); err != nil {
			t.Fatalf("%s: %v", line, err)
		}
		var preview api.ConfigureReply
		if err := s.Call(t, 0, api.MethodConfigure, &api.ConfigureRequest{Source: plainConfig}, &preview); err != nil || len(preview.Displaced) != 1 {
			t.Errorf("%s: the preview is %+v, %v", line, preview, err)
		}
		before := s.Snapshot()
		for _, req := range []api.ConfigureRequest{{Source: plainConfig}, {RollbackPrevious: true}, {Source: plainConfig + "# edited\n", RejectStale: true}} {
			err := s.apply(req)
			if err == nil || s.Snapshot() != before || !req.RejectStale && !strings.Contains(err.Error(), shown) {
				t.Errorf("%s, then %+v: %v", line, req, err)
			}
		}
		if err := s.apply(api.ConfigureRequest{Source: plainConfig, Force: true}); err != nil {
			t.Errorf("%s, then --force: %v", line, err)
		}
	}
}

func TestConfigure_NeedsNoForceIfNothingIsLost(t *testing.T) {
	const extra = "[[partition]]\nname = 'extra'\ndefault = false\n"
	s := newPlainSite(t, plainConfig+extra, "update PartitionName=main MaxTime=5")
	for _, text := range []string{plainConfig + "max_time = 5\n" + extra, extra + plainConfig} {
		if err := s.apply(api.ConfigureRequest{Source: text}); err != nil {
			t.Errorf("%v:\n%s", err, text)
		}
	}
}

func TestConfigure_RefusesOnlyNewSettingsWithoutEffect(t *testing.T) {
	const old = plainConfig + "preempt_mode = 'CANCEL'\n"
	s := newPlainSite(t, old)
	var reply api.ConfigureReply
	err := s.Call(t, 0, api.MethodConfigure, &api.ConfigureRequest{Source: old + "max_time = 5\n", Commit: true}, &reply)
	if err != nil || !strings.Contains(strings.Join(reply.Warnings, "\n"), "preempt_mode has no effect without") {
		t.Errorf("a key that the cluster has already: %q, %v", reply.Warnings, err)
	}
	for keys, missing := range map[string]string{
		"qos = 'shrot'":                                                 `"shrot"`,
		"deny_accounts = ['lab,vision']":                                `"vision"`,
		"tres_billing_weights = ['gpu=2']":                              `"gpu"`,
		"[policy]\nprices = ['license/cad=1']":                          `"cad"`,
		"[[switch]]\nname = 's'\nnodes = 'n1'":                          `topology = "default"`,
		"[priority]\nmultifactor = false\nage=1":                        "multifactor = true",
		"[health]\nbreaker = false\nbreaker_percent = 5":                "breaker = true",
		"[health.preflight]\nenabled = false\nprogram = '/bin/true'":    "enabled = true",
		"[[rule]]\nname = 'r'\nqos = ['shrot']\nrefuse = 'Not for you'": `"shrot"`,
	} {
		if err := s.apply(api.ConfigureRequest{Source: old + keys, Force: true}); err == nil || !strings.Contains(err.Error(), missing) {
			t.Errorf("%q: %v, want a refusal that names %s", keys, err, missing)
		}
	}
	for _, field := range []string{"GraceTime=60", "PriorityJobFactor=5", "PowerDownOnIdle=YES", "DenyAccounts=lab"} {
		if err := s.scontrol("update PartitionName=main " + field); err == nil || !strings.Contains(err.Error(), "has no effect without") {
			t.Errorf("scontrol with %s: %v", field, err)
		}
	}
	for _, req := range []api.ConfigureRequest{{Source: plainConfig}, {RollbackPrevious: true}} {
		if err := s.apply(req); err != nil {
			t.Errorf("%+v: %v", req, err)
		}
	}
}

func TestConfigure_BehavesAsBeforeUntilTheUpgradeIsFinalized(t *testing.T) {
	s := &site{Core: handlertest.NewUnconfigured(Methods(), nodes.Methods()), t: t}
	file, err := conf.ParseUnder("old", []byte(plainConfig), settings.SlurmDefaults)
	if err != nil {
		t.Fatal(err)
	}
	s.Configure(t, file.Cluster)
	if err := s.scontrol("update PartitionName=main State=DOWN MaxTime=5"); err != nil {
		t.Fatal(err)
	}
	if err := s.apply(api.ConfigureRequest{Source: plainConfig + "preempt_mode = 'CANCEL'\n"}); err != nil || s.Snapshot().Partition("main").State != partition.PartitionUp {
		t.Errorf("the partition is %s: %v", s.Snapshot().Partition("main").State, err)
	}
	var reply api.ConfigureReply
	err = s.Call(t, 0, api.MethodConfigure, &api.ConfigureRequest{Source: "defaults = 'recommended'\n" + plainConfig}, &reply)
	if err != nil || !strings.Contains(strings.Join(reply.Warnings, "\n"), "muster upgrade finalize") {
		t.Errorf("the preview of a new key: %q, %v", reply.Warnings, err)
	}
}

func TestConfigure_RefusesOnlyNewInvalidNames(t *testing.T) {
	const old = plainConfig + "allow_groups = ['a|b']\n"
	s := newPlainSite(t, old)
	if err := s.apply(api.ConfigureRequest{Source: old + "max_time = 5\n"}); err != nil {
		t.Errorf("a name that the cluster has already: %v", err)
	}
	if err := s.apply(api.ConfigureRequest{Source: old + "[policy]\nadministrators = ['“ann”']"}); err == nil || !strings.Contains(err.Error(), "U+201C") {
		t.Errorf("a new name in the file: %v", err)
	}
	if err := s.scontrol("update PartitionName=main AllowGroups=“lab”"); err == nil || !strings.Contains(err.Error(), "U+201C") {
		t.Errorf("a new name from scontrol: %v", err)
	}
}

func TestConfigure_SplitsAListThatAnEarlierReleaseStoredAsOneName(t *testing.T) {
	s := newPlainSite(t, plainConfig+"allow_groups = 'a,b'\n")
	stored := *s.Snapshot().Cluster()
	stored.Partitions = slices.Clone(stored.Partitions)
	stored.Partitions[0].AllowGroups = []string{"a,b"}
	s.MustApply(t, &state.Configure{Cluster: stored})
	if err := s.apply(api.ConfigureRequest{Source: stored.Source}); err != nil {
		t.Fatal(err)
	}
	if got := s.Snapshot().Partition("main").AllowGroups; !slices.Equal(got, []string{"a", "b"}) {
		t.Errorf("got the groups %q", got)
	}
}
