package slurmrest

import (
	"encoding/json"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"muster/api"
	"muster/api/slurm/dataparser"
)

// DescriptionPaths returns the paths at which slurmrestd serves its OpenAPI description.
func DescriptionPaths() []string { return []string{"/openapi", "/openapi.json", "/openapi/v3"} }

// ServeDescription serves the OpenAPI description of /slurm and /slurmdb. It holds no data of the cluster.
func ServeDescription(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(describe()) // fails only if the client has disconnected
}

// specObject is an object in an OpenAPI description.
type specObject = map[string]any

func describe() specObject {
	paths := map[string]specObject{}
	for _, version := range dataparser.Versions() {
		for _, op := range operations(version) {
			path := op.pathFor(version)
			if paths[path] == nil {
				paths[path] = specObject{}
			}
			paths[path][strings.ToLower(op.method)] = op.describe(version)
		}
	}
	var parsers []specObject
	for _, version := range dataparser.Versions() {
		parsers = append(parsers, specObject{"plugin": version.String(), "flags": []string{}})
	}
	return specObject{
		"openapi": "3.0.3",
		"info": specObject{
			"title": "Slurm REST API of Muster",
			"description": "Lists the operations and query parameters that Muster supports. Records have the schemas of " +
				"Slurm's specification: https://slurm.schedmd.com/rest_api.html. Muster's own API is described at /api/v1/openapi.json.",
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
			"schemas": specObject{
				"meta":    objectSchema(map[string]string{"plugin": "object", "client": "object", "command": "array", "slurm": "object"}),
				"error":   objectSchema(map[string]string{"description": "string", "error": "string", "error_number": "integer", "source": "string"}),
				"warning": objectSchema(map[string]string{"description": "string", "source": "string"}),
			},
		},
	}
}

var wildcardPattern = regexp.MustCompile(`\{(\w+)\}`)

func (op *operation) describe(version dataparser.Version) specObject {
	parameters := []specObject{}
	for _, match := range wildcardPattern.FindAllStringSubmatch(op.path, -1) {
		parameters = append(parameters, specObject{"name": match[1], "in": "path", "required": true, "schema": typeSchema("string")})
	}
	for _, name := range op.query {
		parameters = append(parameters, specObject{"name": name, "in": "query", "schema": typeSchema("string")})
	}
	responses := specObject{
		"200":     specObject{"description": "Success, possibly with warnings", "content": jsonContent(responseSchema(op.result, true))},
		"default": specObject{"description": "Failure; see errors", "content": jsonContent(responseSchema(op.result, false))},
	}
	if slices.Contains(op.query, "update_time") {
		responses["304"] = specObject{"description": "Unchanged since update_time; not used for jobs"}
	}
	id := strings.NewReplacer("/", "_", ".", "", "{", "", "}", "").Replace(strings.ToLower(op.method) + op.pathFor(version))
	description := specObject{"operationId": id, "summary": op.summary, "parameters": parameters, "responses": responses}
	if op.body != "" {
		description["requestBody"] = specObject{"description": op.body, "content": jsonContent(typeSchema("object"))}
	}
	return description
}

func jsonContent(schema specObject) specObject {
	return specObject{"application/json": specObject{"schema": schema}}
}

func typeSchema(name string) specObject {
	if name == "array" {
		return specObject{"type": name, "items": specObject{}}
	}
	return specObject{"type": name}
}

// objectSchema returns the schema of an object that has exactly the given keys, which map to JSON types.
func objectSchema(keys map[string]string) specObject {
	properties := specObject{}
	for key, kind := range keys {
		properties[key] = typeSchema(kind)
	}
	return specObject{"type": "object", "properties": properties, "required": slices.Sorted(maps.Keys(keys)), "additionalProperties": false}
}

// responseSchema returns the schema of a response. Only a success is sure to have the keys of result.
func responseSchema(result map[string]string, isSuccess bool) specObject {
	properties := specObject{
		"meta":     specObject{"$ref": "#/components/schemas/meta"},
		"errors":   specObject{"type": "array", "items": specObject{"$ref": "#/components/schemas/error"}},
		"warnings": specObject{"type": "array", "items": specObject{"$ref": "#/components/schemas/warning"}},
	}
	required := slices.Sorted(maps.Keys(properties))
	for _, key := range slices.Sorted(maps.Keys(result)) {
		properties[key] = typeSchema(result[key])
		if isSuccess {
			required = append(required, key)
		}
	}
	return specObject{"type": "object", "properties": properties, "required": required, "additionalProperties": false}
}
