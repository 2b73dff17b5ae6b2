package rest

import (
	"bytes"
	"encoding/json"
	"math"
	"reflect"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	v1 "muster/api/v1"
)

const introduction = `Times are in RFC 3339 format, durations are in seconds, and sizes are in bytes. A collection has items and, unless it is ` +
	`complete, next_cursor. Nothing is null. Operations with the tag unstable serve the web interface and may change in any release. ` +
	`All others only gain fields, so ignore those that you do not know. x-commands lists what the commands print with --json.`

func newConfig() huma.Config {
	config := huma.DefaultConfig("Muster", "1")
	config.Info.Description = introduction
	config.OpenAPIPath = ""
	config.DocsPath = ""
	config.SchemasPath = ""
	config.CreateHooks = nil // they add a $schema link to every document
	config.RejectUnknownQueryParameters = true
	config.Components.SecuritySchemes = map[string]*huma.SecurityScheme{"token": {Type: "http", Scheme: "bearer"}}
	config.Security = []map[string][]string{{"token": {}}}
	config.Components.Schemas = huma.NewMapRegistry("#/components/schemas/", nameSchema)
	config.Components.Schemas.RegisterTypeAlias(reflect.TypeFor[v1.Time](), reflect.TypeFor[time.Time]())
	config.Components.Schemas.RegisterTypeAlias(reflect.TypeFor[problem](), reflect.TypeFor[v1.Error]())
	config.Components.Schemas.RegisterTypeAlias(reflect.TypeFor[uint32](), reflect.TypeFor[wideUint32]())
	return config
}

// wideUint32 describes a uint32. huma gives that the format int32, in which a generated client cannot hold every priority or UID.
type wideUint32 uint32

// Schema implements huma.SchemaProvider.
func (wideUint32) Schema(huma.Registry) *huma.Schema {
	return &huma.Schema{Type: huma.TypeInteger, Format: "int64", Minimum: new(0.0), Maximum: new(float64(math.MaxUint32))}
}

// nameSchema names a schema after its type, and that of v1.List[Service] ServiceList.
func nameSchema(t reflect.Type, hint string) string {
	name := huma.DefaultSchemaNamer(t, hint)
	if item, ok := strings.CutPrefix(name, "List"); ok {
		return item + "List"
	}
	return name
}

// markUnstable exempts an operation from the promise of compatibility. oasdiff knows the extension.
func markUnstable(op *huma.Operation) {
	op.Tags = []string{"unstable"}
	op.Extensions = map[string]any{"x-stability-level": "alpha"}
}

// Description returns the API's description as OpenAPI 3.0 in JSON. make generate writes it to api/v1/openapi.json.
func Description() ([]byte, error) {
	description := New(nil).spec.OpenAPI()
	// A generated client would otherwise reject the fields that a later release adds. The running API has schemas of its
	// own, with which it still refuses unknown fields in requests.
	for _, schema := range description.Components.Schemas.Map() {
		schema.AdditionalProperties = nil
	}
	compact, err := description.Downgrade()
	if err != nil {
		return nil, err
	}
	var indented bytes.Buffer
	err = json.Indent(&indented, append(compact, '\n'), "", " ")
	return indented.Bytes(), err
}
