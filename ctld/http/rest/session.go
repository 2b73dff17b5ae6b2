package rest

import (
	"net/http"
	"reflect"

	"github.com/danielgtaylor/huma/v2"

	"muster/api/pages"
	v1 "muster/api/v1"
)

// describeSignIn adds the operations that packages ctld/http/httpauth and ctld/http/web serve to the description.
func describeSignIn(spec huma.API) {
	content := func(document reflect.Type) map[string]*huma.MediaType {
		return map[string]*huma.MediaType{"application/json": {Schema: spec.OpenAPI().Components.Schemas.Schema(document, true, "")}}
	}
	ok := func(document reflect.Type) map[string]*huma.Response {
		return map[string]*huma.Response{"200": {Description: "OK", Content: content(document)}, "default": problemResponse(spec)}
	}
	noContent := map[string]*huma.Response{"204": {Description: "No Content"}, "default": problemResponse(spec)}
	anonymous := []map[string][]string{{}}
	for _, op := range []*huma.Operation{
		{
			OperationID: "getOpenAPI", Method: http.MethodGet, Path: "/openapi.json", Summary: "Get this description",
			Security: anonymous, Responses: ok(reflect.TypeFor[map[string]any]()),
		},
		{
			OperationID: "getSignInOptions", Method: http.MethodGet, Path: "/session/options", Summary: "List the ways to sign in",
			Security: anonymous, Responses: ok(reflect.TypeFor[pages.SignInOptions]()),
		},
		{
			OperationID: "signIn", Method: http.MethodPost, Path: "/session", Summary: "Start a browser session",
			Security: anonymous, RequestBody: &huma.RequestBody{Required: true, Content: content(reflect.TypeFor[pages.SignInRequest]())},
			Responses: ok(reflect.TypeFor[pages.NewSession]()),
		},
		{
			OperationID: "startSingleSignOn", Method: http.MethodPost, Path: "/session/sso", Summary: "Begin a sign-in at the identity provider",
			Security: anonymous, Responses: ok(reflect.TypeFor[pages.SingleSignOn]()),
		},
		{
			OperationID: "signInToGateway", Method: http.MethodPost, Path: "/session/gateway", Summary: "Extend the browser session to a service",
			RequestBody: &huma.RequestBody{Required: true, Content: content(reflect.TypeFor[pages.GatewaySignInRequest]())},
			Responses:   ok(reflect.TypeFor[pages.GatewaySignIn]()),
		},
		{OperationID: "signOut", Method: http.MethodDelete, Path: "/session", Summary: "End the browser session", Responses: noContent},
		{
			OperationID: "getSessionHandover", Method: http.MethodGet, Path: "/session/handover", Summary: "Prepare to move to another controller",
			Responses: ok(reflect.TypeFor[pages.SessionHandover]()),
		},
	} {
		if op.OperationID != "getOpenAPI" {
			markUnstable(op)
		}
		op.Path = v1.Prefix + op.Path
		spec.OpenAPI().AddOperation(op)
	}
}
