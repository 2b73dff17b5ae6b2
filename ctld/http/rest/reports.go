package rest

import (
	"bytes"
	"context"
	"mime"
	"net/http"
	"reflect"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"muster/api"
	"muster/api/pages"
	"muster/api/report"
	v1 "muster/api/v1"
	"muster/ctld/http/httprpc"
	"muster/internal/wire"
)

func registerReports(spec huma.API) {
	schema := spec.OpenAPI().Components.Schemas.Schema(reflect.TypeFor[v1.Report](), true, "")
	content := map[string]*huma.MediaType{"application/json": {Schema: schema}, "text/csv": {Schema: &huma.Schema{Type: "string"}}}
	register(spec, huma.Operation{
		OperationID: "getReport", Method: http.MethodGet, Path: "/reports/{name}", Summary: "Report usage, waste, cost or reliability for a period",
		Description: "Returns the output of muster report.",
		Responses:   map[string]*huma.Response{"200": {Description: "OK", Content: content}, "default": problemResponse(spec)},
	}, getReport)
	register(spec, huma.Operation{
		OperationID: "getReportPage", Method: http.MethodGet, Path: "/ui/reports/{name}", Summary: "Get a report with the cells of its CSV",
	}, getReportPage)
}

// ReportQuery selects a report. It is exported because huma ignores the fields of other embedded structs.
type ReportQuery struct {
	Name   string `path:"name" doc:"usage, efficiency, waste, waits, utilization, gpus, chargeback or reliability."`
	Period string `query:"period" default:"yesterday" maxLength:"64" doc:"As for muster report, such as last-month, 2026-10 or 2026-10-01..2026-10-15."`
	By     string `query:"by" maxLength:"64" doc:"As for muster report: tree, user, account or top-account."`
	Sort   string `query:"sort" maxLength:"256" doc:"A numeric column. A minus sign means descending."`
}

type reportInput struct {
	ReportQuery
	Format string `query:"format" default:"json" enum:"json,csv"`
}

type reportOutput struct {
	ContentType string `header:"Content-Type" hidden:"true"`
	Disposition string `header:"Content-Disposition" hidden:"true"`
	Body        []byte
}

func fetchReport(ctx context.Context, q *ReportQuery) (*report.Report, error) {
	if err := report.Validate(q.Name, "json"); err != nil {
		return nil, api.Errorf(api.ErrNotFound, "%v", err)
	}
	source := report.Source{
		Usage:       invoker[*api.UsageQuery, *api.UsageReply](ctx),
		Reliability: invoker[*api.ReliabilityQuery, *api.ReliabilityReply](ctx),
	}
	return report.Fetch(source, q.Name, q.Period, report.Layout{By: q.By, Sort: q.Sort}, false, time.Now())
}

type reportPageOutput struct{ Body *pages.ReportPage }

func getReportPage(ctx context.Context, q *ReportQuery) (*reportPageOutput, error) {
	r, err := fetchReport(ctx, q)
	if err != nil {
		return nil, err
	}
	return &reportPageOutput{r.Page()}, nil
}

func getReport(ctx context.Context, in *reportInput) (*reportOutput, error) {
	r, err := fetchReport(ctx, &in.ReportQuery)
	if err != nil {
		return nil, err
	}
	var body bytes.Buffer
	if err := r.Write(&body, in.Format); err != nil {
		return nil, err
	}
	if in.Format == "json" {
		return &reportOutput{ContentType: "application/json", Body: body.Bytes()}, nil
	}
	disposition := mime.FormatMediaType("attachment", map[string]string{"filename": r.Name + "-" + r.Period + ".csv"})
	return &reportOutput{ContentType: "text/csv; charset=utf-8", Disposition: disposition, Body: body.Bytes()}, nil
}

// invoker returns a function that makes RPCs as the request's user.
func invoker[Request, Reply wire.Message](ctx context.Context) func(api.Method[Request, Reply], Request, Reply) error {
	return func(m api.Method[Request, Reply], request Request, reply Reply) error {
		return httprpc.Invoke(ctx, httprpc.FromContext(ctx), m, request, reply)
	}
}
