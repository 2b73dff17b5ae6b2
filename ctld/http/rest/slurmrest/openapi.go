package slurmrest

import (
	"encoding/json"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"

	"muster/api"
	"muster/slurm/dataparser"
	"muster/slurm/message"
)

// DescriptionPaths returns the paths at which slurmrestd serves its OpenAPI description.
func DescriptionPaths() []string { return []string{"/openapi", "/openapi.json", "/openapi/v3"} }

// NewDescriptionHandler returns a handler that serves the OpenAPI description of /slurm and /slurmdb, which
// holds no data of the cluster. The schemas come from the code that writes responses and reads requests.
func NewDescriptionHandler() http.Handler {
	document := sync.OnceValues(describe)
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		data, err := document()
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		_, _ = w.Write(data) // fails only if the client has disconnected
	})
}

// specObject is an object in an OpenAPI description.
type specObject = map[string]any

func describe() ([]byte, error) {
	paths := map[string]specObject{}
	schemas := map[string]*dataparser.Schema{}
	var parsers []specObject
	for _, version := range dataparser.Versions() {
		parsers = append(parsers, specObject{"plugin": version.String(), "flags": []string{}})
		c := &components{version: version, schemas: schemas, names: map[string]string{}}
		for _, op := range operations(version) {
			path := op.pathFor(version)
			if paths[path] == nil {
				paths[path] = specObject{}
			}
			description, err := op.describe(c)
			if err != nil {
				return nil, err
			}
			paths[path][strings.ToLower(op.method)] = description
		}
	}
	return json.Marshal(specObject{
		"openapi": "3.0.3",
		"info": specObject{
			"title": "Slurm REST API of Muster",
			"description": "The operations and fields that Muster supports. https://slurm.schedmd.com/rest_api.html explains their " +
				"meaning. Muster's own API is described at /api/v1/openapi.json.",
			"version": "Slurm-" + api.SlurmVersion,
			"x-slurm": specObject{"release": api.SlurmVersion, "data_parsers": parsers, "openapi": []string{"openapi/slurmctld", "openapi/slurmdbd"}},
		},
		"paths":    paths,
		"security": []specObject{{"token": []string{}}, {"bearerAuth": []string{}}},
		"components": specObject{
			"securitySchemes": specObject{
				"token":      specObject{"type": "apiKey", "in": "header", "name": "X-SLURM-USER-TOKEN"},
				"bearerAuth": specObject{"type": "http", "scheme": "bearer"},
			},
			"schemas": schemas,
		},
	})
}

// components collects the named schemas of one version.
type components struct {
	version dataparser.Version
	schemas map[string]*dataparser.Schema
	names   map[string]string // by the JSON of the schema
}

// define gives a name to s and to each object within it, so that generated clients get a type for each,
// and returns a reference to s. Equal schemas share the first name. An inner object is named after its parent
// and its key, except that the key alone names the records of a response, if it is free.
func (c *components) define(s *dataparser.Schema, parent, key string) *dataparser.Schema {
	if s.Items != nil {
		s.Items = c.define(s.Items, parent, key)
	}
	if len(s.Properties) == 0 {
		return s
	}
	name := c.version.String() + "_" + strings.ToLower(key)
	switch {
	case s.Properties["infinite"] != nil:
		name = c.version.String() + "_optional_" + s.Properties["number"].Type
	case parent != "" && (!strings.HasSuffix(parent, "_resp") || c.schemas[name] != nil):
		name = parent + "_" + strings.ToLower(key)
	}
	for _, inner := range slices.Sorted(maps.Keys(s.Properties)) {
		s.Properties[inner] = c.define(s.Properties[inner], name, inner)
	}
	text, _ := json.Marshal(s) // a Schema can always be encoded
	if c.names[string(text)] == "" {
		for c.schemas[name] != nil {
			name += "_alt"
		}
		c.names[string(text)] = name
		c.schemas[name] = s
	}
	return &dataparser.Schema{Ref: "#/components/schemas/" + c.names[string(text)]}
}

var wildcardPattern = regexp.MustCompile(`\{(\w+)\}`)

// name returns the operation's name without a version, such as "get_job" for GET /slurm/job/{job_id}.
func (op *operation) name() string {
	path := strings.Replace(op.path, "/qos/{qos}", "/single_qos", 1)
	words := strings.FieldsFunc(wildcardPattern.ReplaceAllString(path, ""), func(r rune) bool { return r == '/' })
	return strings.ToLower(op.method) + "_" + strings.Join(words[1:], "_")
}

func (op *operation) describe(c *components) (specObject, error) {
	word := &dataparser.Schema{Type: "string"}
	parameters := []specObject{}
	for _, match := range wildcardPattern.FindAllStringSubmatch(op.path, -1) {
		parameters = append(parameters, specObject{"name": match[1], "in": "path", "required": true, "schema": word})
	}
	for _, name := range op.query {
		parameters = append(parameters, specObject{"name": name, "in": "query", "schema": word})
	}
	response, err := dataparser.Describe(c.version, func(w *dataparser.Writer) {
		if op.result != nil {
			op.result(w)
		}
		dataparser.WriteMeta(w, &dataparser.Meta{Errors: []dataparser.Error{{}}, Warnings: []dataparser.Warning{{}}})
	})
	if err != nil {
		return nil, err
	}
	response.Required = []string{"errors", "meta", "warnings"}
	plugin, _, _ := strings.Cut(op.path[1:], "/")
	content := jsonContent(c.define(response, "", plugin+"_"+op.name()+"_resp"))
	responses := specObject{
		"200":     specObject{"description": "Success, possibly with warnings", "content": content},
		"default": specObject{"description": "Failure; see errors", "content": content},
	}
	if slices.Contains(op.query, "update_time") {
		responses["304"] = specObject{"description": "Unchanged since update_time; not used for jobs"}
	}
	if op.unchanged != "" {
		responses["304"] = specObject{"description": op.unchanged}
	}
	id := plugin + "_" + strings.ReplaceAll(c.version.String(), ".", "") + "_" + op.name()
	description := specObject{"operationId": id, "summary": op.summary, "tags": []string{plugin}, "parameters": parameters, "responses": responses}
	if op.body != nil {
		description["requestBody"] = specObject{"content": jsonContent(c.define(message.Describe(op.body), "", plugin+"_"+op.name()+"_req"))}
	}
	return description, nil
}

func jsonContent(schema *dataparser.Schema) specObject {
	return specObject{"application/json": specObject{"schema": schema}}
}

// reads returns the body of an operation whose request convert reads.
func reads[T any](convert func(*message.Object) (T, error)) func(*message.Object) {
	return func(o *message.Object) { _, _ = convert(o) } // only the reads matter
}
