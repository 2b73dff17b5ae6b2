//go:build full

package successor

import (
	"fmt"
	"regexp"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/types/descriptorpb"

	"muster/api/pb"
)

// In the following texts, SINCE_TAG, SINCE_KEY and SINCE_COMMENT stand for the version marks, and NEXT_VERSION for Newest.
// New fields have the number 999.

// edits holds the changes to existing files. Each pattern must match once; $0 in the replacement is the match.
var edits = []struct{ path, pattern, replacement string }{
	{"internal/version/version.go", `const Number = ".*"`, `const Number = "` + Number + `"`},
	{"internal/version/version.go", `Newest Cluster = \d+`, "Newest Cluster = NEXT_VERSION"},

	{"job/request.go", `type Request struct {`, "$0\nProject string `wire:\"999SINCE_TAG\"`"},
	{"slurm/opt/table_lifecycle.go", `withValue\("uid"`,
		`withValue("project", 0, "NAME", "project of the job", stringSetter(func(o *Options) *string { return &o.Job.Project })),` + "\n$0"},
	{"slurm/format/scontrol_job.go", `if q.WCKey != "" {`, `if q.Project != "" { w.add("Project", q.Project) }` + "\n$0"},

	{"job/straggler.go", `\tStragglerIgnore\n`, "$0 StragglerMark // SINCE_COMMENT\n"},
	{"job/straggler.go", `StragglerIgnore: +"ignore",`, `$0 StragglerMark: "mark",`},
	{"job/straggler.go", `action > StragglerIgnore`, "action > StragglerMark"},

	{"conf/settings/cluster.go", `type Timers struct {`, "$0\nProjectTTL uint32 `wire:\"999SINCE_TAG\" toml:\"timers.project_ttl\" type:\"seconds\" default:\"0\" doc:\"Unused.\"SINCE_KEY`"},

	{"state/table_rows.go", `type counters struct {`, "$0\nMarks uint64 `wire:\"999SINCE_TAG\"`"},
	{"state/command.go", `var commandConstructors = .*{`, "$0\nKindMark: func() Command { return new(Mark) },"},
	{"api/methods.go", `var methods = \[\]AnyMethod{`, "$0 MethodMark,"},
	{"ctld/handler/admin/admin.go", `service.Unary\(api.MethodFinalize`, "service.Unary(api.MethodMark, mark),\n$0"},
	{"cmd/muster/main.go", `upgradeCommand\(\),`, "$0 markCommand(),"},

	// What protoc would generate for "bool mark = 999" in NodeCommand, so that the tests do not need it.
	{"api/pb/muster.pb.go", `\(\*NodeCommand_Ping\)\(nil\),`, "$0 (*NodeCommand_Mark)(nil),"},
	{"api/pb/muster.pb.go", `const (\w+_rawDesc) =`, "const $1 = descriptorWithMark\nconst _ ="},
	{"noded/command/command.go", `case \*pb.NodeCommand_Ping:`, "case *pb.NodeCommand_Mark:\n$0"},

	{"noded/attempt/journal/launches.go", `type Record struct {`, "$0\nIsMarked bool `wire:\"999SINCE_TAG\"`"},
	{"noded/attempt/start.go", `journal.Record{`, "$0 IsMarked: true,"},
}

var newFiles = tree{
	"state/cmd_mark.go": `package state

const KindMark Kind = 999 // SINCE_COMMENT

type Mark struct {
	Count uint64 ` + "`wire:\"1\"`" + `
}

func (*Mark) Kind() Kind { return KindMark }

func (c *Mark) apply(m *Machine) Result {
	m.work.counters.Marks += c.Count
	return Result{}
}
`,
	"api/mark.go": `package api

type MarkRequest struct {
	Node string ` + "`wire:\"1\"`" + `
}

// SINCE_COMMENT
var MethodMark = Method[*MarkRequest, *Empty]{Name: "mark", LeaderOnly: true, ClusterWide: true}
`,
	"api/pb/mark.go": `package pb

const descriptorWithMark = DESCRIPTOR

type NodeCommand_Mark struct {
	Mark bool ` + "`protobuf:\"varint,999,opt,name=mark,oneof\"`" + ` // SINCE_COMMENT
}

func (*NodeCommand_Mark) isNodeCommand_Command() {}
`,
	"ctld/handler/admin/mark.go": `package admin

import (
	"context"

	"muster/api"
	"muster/api/pb"
	"muster/ctld/nodes/nodecmd"
	"muster/ctld/service"
	"muster/state"
)

func mark(ctx context.Context, core service.Core, r *service.Request, req *api.MarkRequest) (*api.Empty, error) {
	if req.Node == "" {
		_, err := r.Propose(ctx, core, r.NewEnvelope(core, &state.Mark{Count: 1}))
		return &api.Empty{}, err
	}
	command := nodecmd.SetLogLevel(0) // for its timeout
	command.Message.Command = &pb.NodeCommand_Mark{Mark: true}
	if err := command.SendAll(ctx, core, []string{req.Node})[0].Err; err != nil {
		return nil, api.Errorf(api.ErrState, "%v", err)
	}
	return &api.Empty{}, nil
}
`,
	"cmd/muster/mark.go": `package main

import (
	"github.com/urfave/cli/v2"

	"muster/api"
)

func markCommand() *cli.Command {
	return &cli.Command{Name: "mark", Usage: "mark the cluster or a node", Action: func(c *cli.Context) error {
		client, err := api.Connect()
		if err != nil {
			return err
		}
		defer client.Close()
		return api.MethodMark.Invoke(client, &api.MarkRequest{Node: c.Args().First()}, &api.Empty{})
	}}
}
`,
}

// addFeatures applies edits and adds newFiles.
func (files tree) addFeatures(isMarked bool) error {
	descriptor, err := descriptorWithMark()
	if err != nil {
		return err
	}
	var tag, key, comment string
	if isMarked {
		tag, key, comment = fmt.Sprint(",since=", Newest), fmt.Sprintf(` since:"%d"`, Newest), fmt.Sprint("since version ", Newest)
	}
	fill := strings.NewReplacer("SINCE_TAG", tag, "SINCE_KEY", key, "SINCE_COMMENT", comment, "NEXT_VERSION", fmt.Sprint(Newest), "DESCRIPTOR", fmt.Sprintf("%q", descriptor))
	for _, e := range edits {
		pattern := regexp.MustCompile(e.pattern)
		if n := len(pattern.FindAllString(files[e.path], -1)); n != 1 {
			return fmt.Errorf("%s has %d matches of %#q, want 1; adapt test/framework/successor/features.go", e.path, n, e.pattern)
		}
		files[e.path] = pattern.ReplaceAllString(files[e.path], fill.Replace(e.replacement))
	}
	for path, text := range newFiles {
		files[path] = fill.Replace(text)
	}
	return nil
}

// descriptorWithMark returns the encoded descriptor of muster.proto with the new node command.
func descriptorWithMark() ([]byte, error) {
	message := new(pb.NodeCommand).ProtoReflect().Descriptor()
	file := protodesc.ToFileDescriptorProto(message.ParentFile())
	command := file.MessageType[message.Index()]
	command.Field = append(command.Field, &descriptorpb.FieldDescriptorProto{
		Name: proto.String("mark"), Number: proto.Int32(999), OneofIndex: proto.Int32(0),
		Type: descriptorpb.FieldDescriptorProto_TYPE_BOOL.Enum(), Label: descriptorpb.FieldDescriptorProto_LABEL_OPTIONAL.Enum(),
	})
	return proto.MarshalOptions{Deterministic: true}.Marshal(file)
}
