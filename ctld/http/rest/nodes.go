package rest

import (
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"muster/api"
	"muster/api/convert"
	v1 "muster/api/v1"
	"muster/api/viewrpc"
	"muster/ctld/http/httprpc"
	"muster/internal/hostlist"
	"muster/job"
	"muster/slurm"
)

func registerNodes(spec huma.API) {
	registerView(spec, viewrpc.MethodNodeMap, huma.Operation{
		OperationID: "getNodeMap", Path: "/ui/nodes", Summary: "Group, count and list nodes",
	})
	registerView(spec, viewrpc.MethodNodeSet, huma.Operation{
		OperationID: "getNodeSet", Path: "/ui/node-set", Summary: "Preview the effect of draining or resuming nodes",
	})
	registerView(spec, viewrpc.MethodNodes, huma.Operation{
		OperationID: "listNodes", Path: "/nodes", Summary: "List nodes",
		Description: "On a large cluster, callers share the data for up to 5 seconds.",
	})
	registerView(spec, viewrpc.MethodNode, huma.Operation{
		OperationID: "getNode", Path: "/nodes/{name}", Summary: "Describe a node with its devices, jobs, health and history",
	})
	register(spec, huma.Operation{
		OperationID: "drainNode", Method: http.MethodPost, Path: "/nodes/{name}/drain", Summary: "Keep new jobs off nodes",
		Description: "The name may be a hostlist, such as n[1-4]. Requires operator rights.",
	}, drainNode)
	register(spec, huma.Operation{
		OperationID: "resumeNode", Method: http.MethodPost, Path: "/nodes/{name}/resume", Summary: "Return drained or down nodes to service",
		Description: "The name may be a hostlist. Requires operator rights. Health conditions stay open.",
	}, resumeNode)
	register(spec, huma.Operation{
		OperationID: "getHealth", Method: http.MethodGet, Path: "/health", Summary: "List health conditions and their history",
		Description: "Returns the document of muster health --json.",
	}, getHealth)
	register(spec, huma.Operation{
		OperationID: "clearHealth", Method: http.MethodPost, Path: "/health/clear", Summary: "Clear health conditions after a repair",
		Description: "Like muster health clear. Requires operator rights.",
	}, clearHealth)
	register(spec, huma.Operation{
		OperationID: "getTelemetry", Method: http.MethodGet, Path: "/telemetry", Summary: "Report the live use of nodes, jobs and GPUs",
		Description: "Returns the document of muster top --json. A value that was not measured is omitted.",
	}, getTelemetry)
}

type drainNodeInput struct {
	Name string `path:"name"`
	Body v1.NodeDrainRequest
}

func drainNode(ctx context.Context, in *drainNodeInput) (*struct{}, error) {
	return nil, updateNode(ctx, "drain", api.Pair{Name: "NodeName", Value: in.Name}, api.Pair{Name: "Reason", Value: in.Body.Reason})
}

func resumeNode(ctx context.Context, in *viewrpc.NodeQuery) (*struct{}, error) {
	return nil, updateNode(ctx, "resume", api.Pair{Name: "NodeName", Value: in.Name})
}

func updateNode(ctx context.Context, action string, pairs ...api.Pair) error {
	err := httprpc.Invoke(ctx, httprpc.FromContext(ctx), api.MethodUpdateNode, &api.UpdateRequest{Action: action, Pairs: pairs}, &api.ChangeReply{})
	return err
}

type healthInput struct {
	Nodes string  `query:"nodes" maxLength:"4096" doc:"A hostlist. The default is all nodes."`
	Since v1.Time `query:"since" doc:"The start of the history. The default is seven days ago."`
	Limit uint32  `query:"limit" maximum:"10000" default:"50" doc:"The number of latest entries of the history."`
}

type healthOutput struct{ Body *v1.HealthReport }

const defaultHealthHistory = 7 * 24 * time.Hour

func getHealth(ctx context.Context, in *healthInput) (*healthOutput, error) {
	query := &api.HealthQuery{Nodes: in.Nodes, Since: convert.StateTime(in.Since), Limit: in.Limit}
	if in.Since.IsZero() {
		query.Since = job.NewTime(time.Now().Add(-defaultHealthHistory))
	}
	var list api.HealthList
	if err := httprpc.Invoke(ctx, httprpc.FromContext(ctx), api.MethodHealth, query, &list); err != nil {
		return nil, err
	}
	return &healthOutput{Body: convert.HealthReport(&list)}, nil
}

func clearHealth(ctx context.Context, in *struct{ Body v1.HealthClearRequest }) (*struct{ Body v1.HealthClearResult }, error) {
	var reply api.ClearHealthReply
	request := &api.ClearHealthRequest{Nodes: in.Body.Nodes, Check: in.Body.Check, Device: in.Body.Device}
	if err := httprpc.Invoke(ctx, httprpc.FromContext(ctx), api.MethodClearHealth, request, &reply); err != nil {
		return nil, err
	}
	return &struct{ Body v1.HealthClearResult }{v1.HealthClearResult{Cleared: reply.Cleared, StillFound: reply.Polled}}, nil
}

type telemetryInput struct {
	Nodes string   `query:"nodes" maxLength:"4096" doc:"A hostlist. The default is all nodes."`
	Users []string `query:"user" doc:"Selects the jobs of these users, and their nodes."`
	Job   string   `query:"job" doc:"Selects a job, such as 12 or 12_3, and its nodes."`
	By    string   `query:"by" default:"node,job" doc:"The tables to fill: a list of node, job and gpu. gpu allows at most 256 nodes with GPUs."`
	Idle  bool     `query:"idle" doc:"Keeps only the rows with allocated GPUs that are unused."`
}

type telemetryOutput struct{ Body *v1.Telemetry }

func getTelemetry(ctx context.Context, in *telemetryInput) (*telemetryOutput, error) {
	tables, err := convert.ParseTelemetryTables(in.By)
	if err != nil {
		return nil, invalidField("query.by", "%v", err)
	}
	query := &api.TopQuery{Users: in.Users}
	if tables.GPUs {
		query.MaxReadingNodes = api.MaxReadingNodes
	}
	query.Nodes, err = hostlist.Expand(in.Nodes)
	if err != nil {
		return nil, invalidField("query.nodes", "%v", err)
	}
	if in.Job != "" {
		query.Jobs, err = slurm.ParseJobRefs(in.Job)
		if err != nil || slices.ContainsFunc(query.Jobs, func(ref api.JobRef) bool { return ref.HasStep }) {
			return nil, invalidField("query.job", "%.64q: want a job ID such as 12 or 12_3", in.Job)
		}
	}
	var reply api.TopReply
	if err := httprpc.Invoke(ctx, httprpc.FromContext(ctx), api.MethodTop, query, &reply); err != nil {
		return nil, err
	}
	if tables.GPUs && reply.GPUNodes > api.MaxReadingNodes {
		return nil, invalidField("query.by", "gpu: %d nodes with GPUs are selected, but the limit is %d; select fewer nodes or a job", reply.GPUNodes, api.MaxReadingNodes)
	}
	return &telemetryOutput{Body: convert.Telemetry(&reply, tables, in.Idle)}, nil
}
