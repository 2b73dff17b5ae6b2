package config

import (
	"bytes"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"muster/api"
	"muster/ctld/handler/accounts"
	"muster/ctld/handler/admit"
	"muster/ctld/handler/nodes"
	"muster/ctld/handler/reservations"
	"muster/internal/version"
	"muster/internal/wire"
	"muster/job"
	"muster/partition"
	"muster/slurm/dumpfile"
	"muster/state"
	"muster/test/framework/handlertest"
)

const siteConfig = `name = "test"
[[controller]]
name = "c1"
[policy]
enforce_defined = false # so that the commands may set anything
[limits]
max_node_count = 9
[[node]]
names = "n[1-3]"
cpus = 8
memory = "4000M"
features = ["a", "b"]
gres = "slot:4"
[[nodeset]]
name = "withb"
feature = "b"
[[partition]]
name = "debug"
[[partition]]
name = "long"
nodes = "withb"
max_time = "2d"
[[partition]]
name = "last"
nodes = "n1"
`

const siteAccounts = `QOS - 'short':MaxWall=60
Resource - 'cad':Count=10:Allowed=50
Cluster - 'test'
Account - 'phys':GrpTRES=cpu=8:Fairshare=50:GuaranteedTRES=cpu=4
Account - 'bio'
Parent - 'phys'
User - 'alice':MaxJobs=2:QOS='normal,short'
Parent - 'bio'
User - 'bob':AdminLevel='Operator':Coordinator='bio':WCKeys='k,l'
`

// In the following commands, {a|b} stands for either a or b.
var scontrolCommands = []string{
	"create PartitionName={long|last|extra} Nodes={n1|ALL}",
	"delete PartitionName={long|last|extra}",
	"update PartitionName={debug|long|extra} {MaxTime|DefaultTime|MaxNodes|MaxCPUsPerNode|MaxCPUsPerSocket}={0|5|2880|UNLIMITED}",
	"update PartitionName={debug|long} {MinNodes|GraceTime|PriorityTier|PriorityJobFactor|DefMemPerCPU|DefMemPerNode|MaxMemPerCPU|MaxMemPerNode}={0|1|7}",
	"update PartitionName={debug|long} {Default|Hidden|RootOnly|ReqResv|DisableRootJobs|PowerDownOnIdle|LLN|ExclusiveUser}={YES|NO}",
	"update PartitionName={debug|long} {AllowAccounts|DenyAccounts|AllowGroups|AllowQos|DenyQos|QOS}={short|}",
	"update PartitionName={debug|long} {State=DOWN|State=UP|Nodes=n[1-2]|PreemptMode=CANCEL|OverSubscribe=FORCE|Alternate=last|CpuBind=core|JobDefaults=DefCpuPerGPU=2|TRESBillingWeights=CPU=2}",
	"update NodeName={n1|n[2-3]|x1} {NodeAddr=10.0.0.1|Weight=1|Weight=9|Features=a,b,c|ActiveFeatures=a|Features=a ActiveFeatures=a|Gres=slot:2|Gres=slot:4|CpuBind=core}",
	"update NodeName={n1|n2} {State=DRAIN Reason=repair|State=DOWN Reason=off|Comment=hello|Extra=x|InstanceId=i1}",
	"create NodeName={d1|d[1-2]} CPUs=2 Features=b State=FUTURE",
	"exclude {SuspendExcNodes=n1|SuspendExcNodes=|SuspendExcParts=debug|SuspendExcStates=DOWN}",
}

var sacctmgrCommands = []string{
	"add account {bio|chem|lab} parent={root|phys|bio}",
	"add user {bob|carol|root} account={phys|bio|chem} {|partition=long|adminlevel=admin}",
	"add user erin account={root|bio} qos=short defaultqos=short",
	"add user {bob|carol} wckey={k|m}",
	"add qos {short|high|normal} {|priority=5|preempt=short}",
	"add resource {cad|sim} count=5 {|cluster=test allowed=20}",
	"{add|delete} coordinator account={root|phys|bio} names={alice|bob|carol}",
	"modify account {root|phys|bio} set {description=x|description=|organization=y|flags=UsersAreCoords|parent=phys|guaranteedtres=cpu=2|guaranteedtres=-1}",
	"modify {cluster|account phys|user alice|user bob|user root} set {fairshare|maxjobs|grpjobs|maxsubmitjobs|maxwall|grpwall|priority|comment}={-1|0|2}",
	"modify {cluster|account phys|user bob} set {grptres|maxtres|grptresmins|maxtrespernode}={cpu=8|cpu=-1|mem=1025|gres/gpu=1}",
	"modify {cluster|account phys|user alice|user bob} set {qos=|qos+=short|qos-=normal|qos=short}",
	"modify user {bob|carol|root} set {adminlevel=none|adminlevel=admin|defaultaccount=phys|defaultwckey=l|defaultwckey=|newname=dora}",
	"modify qos {normal|short|high} set {maxwall=-1|maxjobspu=3|flags=DenyOnLimit|usagefactor=2|preemptmode=requeue|preemptexempttime=5|description=}",
	"modify resource cad set {count=20|lastconsumed=9|description=x|servertype=flexlm}",
	"delete {account bio|account chem|user bob|user bob account=bio|user root account=root|user bob wckey=k|qos short|qos normal|resource cad|resource cad cluster=test}",
}

var choice = regexp.MustCompile(`\{.*?\}`)

// site is a cluster that is kept in files.
type site struct {
	*handlertest.Core
	t     *testing.T
	rapid *rapid.T
}

func newSite(t *testing.T, rt *rapid.T, config, accountsFile string) *site {
	core := handlertest.NewFromConfig(t, config, Methods(), accounts.Methods(), admit.Methods(), nodes.Methods(), reservations.Methods())
	s := &site{core, t, rt}
	s.MustApply(t, &state.RaiseVersion{To: version.Newest})
	// x1 joins without a table.
	s.MustApply(t, &state.ChangeTrust{Create: &state.JoinToken{ID: 1, Role: "compute", Dynamic: true, Expires: s.Time + 1000}})
	s.MustApply(t, &state.ChangeTrust{Use: &state.TokenUse{ID: 1, Name: "x1"}})
	for _, name := range []string{"n1", "n2", "n3", "x1"} {
		found := partition.Hardware{Sockets: 1, CoresPerSocket: 8, ThreadsPerCore: 1, CPUs: 8, MemoryMB: 4000}
		s.MustApply(t, &state.NodeRegister{Name: name, BootID: "b", Journal: "j", Address: []string{name}, Found: found})
	}
	s.load(accountsFile, true)
	return s
}

func (s *site) configure(text string, commit bool) (reply api.ConfigureReply) {
	if err := s.Call(s.t, 0, api.MethodConfigure, &api.ConfigureRequest{Source: text, Commit: commit, Force: true}, &reply); err != nil {
		s.rapid.Fatal(err)
	}
	return reply
}

func (s *site) load(text string, commit bool) (reply api.AccountingChangeReply) {
	req := &api.AccountingChange{Verb: "load", Entity: "tree", Names: []string{api.LoadCleanAll, api.LoadForce}, Text: text, Commit: commit}
	if err := s.Call(s.t, 0, api.MethodAccountingChange, req, &reply); err != nil {
		s.rapid.Fatalf("%v\n%s", err, text)
	}
	return reply
}

func (s *site) scontrol(line string) error {
	words := strings.Fields(line)
	req := &api.UpdateRequest{Action: words[0]}
	for _, word := range words[1:] {
		name, value, _ := strings.Cut(word, "=")
		req.Pairs = append(req.Pairs, api.Pair{Name: name, Value: value})
	}
	method := api.MethodUpdateNode
	if req.Pairs[0].Name == "PartitionName" {
		method = api.MethodUpdatePartition
	}
	return s.Call(s.t, 0, method, req, new(api.ChangeReply))
}

func (s *site) sacctmgr(line string) error {
	_, err := s.Sacctmgr(s.t, 0, line)
	return err
}

// runSome runs random commands, and notes in effective those that were committed.
func (s *site) runSome(commands []string, run func(string) error, effective map[string]bool) {
	for _, command := range rapid.SliceOfN(rapid.SampledFrom(commands), 0, 20).Draw(s.rapid, "commands") {
		line := choice.ReplaceAllStringFunc(command, func(list string) string {
			return rapid.SampledFrom(strings.Split(list[1:len(list)-1], "|")).Draw(s.rapid, "choice")
		})
		index := s.Snapshot().Index()
		err := run(line)
		s.rapid.Logf("%s: %v", line, err)
		effective[command] = effective[command] || err == nil && s.Snapshot().Index() > index
	}
}

func (s *site) dump() string {
	var text strings.Builder
	for _, line := range dumpfile.Lines(s.Snapshot().Registry(), "test") {
		text.WriteString(line.String() + "\n")
	}
	return text.String()
}

// configuredIn returns the records that cluster.toml determines, without the fields that it does not.
func configuredIn(snap *state.Snapshot) []wire.Message {
	list := []wire.Message{snap.Cluster()}
	for stored := range snap.Partitions() {
		p := *stored
		p.State = partition.PartitionUp
		list = append(list, &p)
	}
	for node := range snap.Nodes() {
		n := *node
		n.State, n.Flags, n.Since = 0, 0, 0
		n.Reason, n.ReasonBy, n.ReasonAt, n.ReasonCause = "", "", 0, 0
		n.Comment, n.Extra, n.InstanceID = "", "", ""
		n.GRESOverride = nil // GRES has its effect
		list = append(list, &n)
	}
	return list
}

// accountsIn is like configuredIn for the accounts file.
func accountsIn(snap *state.Snapshot) (list []wire.Message) {
	registry := snap.Registry()
	for _, resource := range registry.Resources {
		r := *resource
		r.LastConsumed, r.Deficit, r.UpdatedAt = 0, 0, 0
		list = append(list, &r)
	}
	list = appendRecords(list, registry.Accounts)
	list = appendRecords(list, registry.Users)
	list = appendRecords(list, registry.Assocs)
	return appendRecords(list, registry.QOS)
}

func appendRecords[M wire.Message](list []wire.Message, records []M) []wire.Message {
	for _, r := range records {
		list = append(list, r)
	}
	return list
}

// difference describes the first record that is stored differently, or returns "".
func difference(got, want []wire.Message) string {
	for i := range min(len(got), len(want)) {
		if !bytes.Equal(wire.Encode(nil, got[i]), wire.Encode(nil, want[i])) {
			return fmt.Sprintf("got  %+v\nwant %+v\n", got[i], want[i])
		}
	}
	if len(got) != len(want) {
		return fmt.Sprintf("got %d records, want %d\n", len(got), len(want))
	}
	return ""
}

// keptIn describes what applying the files must leave alone.
func keptIn(snap *state.Snapshot, id job.ID) string {
	text := fmt.Sprintln(snap.Job(id).State, snap.Reservation("maint").NodeList)
	for n := range snap.Nodes() {
		if snap.HasJoined(n) {
			text += fmt.Sprintln(n.Name, n.State, n.Flags, n.Reason, n.Comment, n.Extra, n.InstanceID)
		}
	}
	return text
}

// checkPreviews checks that each preview is empty exactly if the state equals that of want.
func (s *site) checkPreviews(config, accountsFile string, want *state.Snapshot) (differences string) {
	snap := s.Snapshot()
	inConfig := difference(configuredIn(snap), configuredIn(want))
	if reply := s.configure(config, false); reply.Unchanged != (inConfig == "") || reply.Unchanged != (len(reply.Changes) == 0) {
		s.rapid.Fatalf("the preview of the configuration is %+v, but the difference is:\n%s", reply, inConfig)
	}
	inAccounts := difference(accountsIn(snap), accountsIn(want))
	if reply := s.load(accountsFile, false); reply.UpToDate != (inAccounts == "") || reply.UpToDate != (len(reply.Changes) == 0) {
		s.rapid.Fatalf("the preview of the accounts is %+v, but the difference is:\n%s", reply, inAccounts)
	}
	if s.Snapshot() != snap {
		s.rapid.Fatal("a preview committed a change")
	}
	return inConfig + inAccounts
}

// After any changes with scontrol and sacctmgr, applying the files gives what a new cluster has.
func TestFiles_UndoAnyCommands(t *testing.T) {
	effective := map[string]bool{}
	property := func(rt *rapid.T) {
		s := newSite(t, rt, siteConfig, siteAccounts)
		id := s.RunJob(t, "n3")
		if _, err := s.Reserve(t, "create", "maint", handlertest.Tomorrow, "Duration=60", "Nodes=n1", "Users=root"); err != nil {
			rt.Fatal(err)
		}
		config := strings.Replace(siteConfig, "2d", rapid.SampledFrom([]string{"2d", "2d", "2d", "5m"}).Draw(rt, "max_time"), 1)
		accountsFile := siteAccounts
		if rapid.Bool().Draw(rt, "dump") {
			s.runSome(sacctmgrCommands, s.sacctmgr, effective)
			accountsFile = s.dump()
			if reply := s.load(accountsFile, false); !reply.UpToDate {
				rt.Fatalf("a new dump differs: %q\n%s", reply.Changes, accountsFile)
			}
		}
		want := newSite(t, rt, config, accountsFile).Snapshot()
		s.runSome(sacctmgrCommands, s.sacctmgr, effective)
		s.runSome(scontrolCommands, s.scontrol, effective)
		s.checkPreviews(config, accountsFile, want)

		kept := keptIn(s.Snapshot(), id)
		s.configure(config, true)
		s.load(accountsFile, true)
		if differences := s.checkPreviews(config, accountsFile, want); differences != "" {
			rt.Fatalf("differences from a new cluster remain:\n%s", differences)
		}
		applied := s.Snapshot()
		if got := keptIn(applied, id); got != kept {
			rt.Fatalf("applying the files changed\n%sto\n%s", kept, got)
		}
		s.configure(config, true)
		s.load(accountsFile, true)
		if s.Snapshot() != applied {
			rt.Fatal("applying the files again committed a change")
		}
	}
	// A round may miss a command by chance, above all with -short, which makes it shorter.
	const minRounds, maxRounds = 2, 30
	untested := slices.Concat(sacctmgrCommands, scontrolCommands)
	for round := 0; round < minRounds || len(untested) > 0; round++ {
		if round == maxRounds {
			t.Fatalf("these commands never had an effect: %q", untested)
		}
		rapid.Check(t, property)
		untested = slices.DeleteFunc(untested, func(command string) bool { return effective[command] })
	}
}
