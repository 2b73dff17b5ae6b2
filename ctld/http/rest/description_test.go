package rest

import (
	"bytes"
	"encoding/json"
	"net/http"
	"os"
	"path"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"
	"github.com/oasdiff/oasdiff/checker"
	"github.com/oasdiff/oasdiff/diff"

	v1 "muster/api/v1"
)

const (
	committedFile = "../../../api/v1/openapi.json"
	releasedFile  = "../../../test/testdata/released/openapi.json"
)

func TestDescription_IsCommitted(t *testing.T) {
	want, err := Description()
	if err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(committedFile); !bytes.Equal(got, want) {
		t.Errorf("api/v1/openapi.json is out of date (%v); run make generate", err)
	}
}

// loadStable returns the stable part of a description. Each command becomes a path, so that oasdiff checks its document.
func loadStable(t *testing.T, file string) *openapi3.T {
	t.Helper()
	description, err := openapi3.NewLoader().LoadFromFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for _, item := range description.Paths.Map() {
		for method, op := range item.Operations() {
			if slices.Contains(op.Tags, "unstable") {
				item.SetOperation(method, nil)
			}
		}
	}
	for command, schema := range description.Extensions["x-commands"].(map[string]any) {
		name := path.Base(schema.(map[string]any)["$ref"].(string))
		op := openapi3.NewOperation()
		op.AddResponse(http.StatusOK, openapi3.NewResponse().WithJSONSchemaRef(description.Components.Schemas[name]))
		description.AddOperation("/"+command, http.MethodGet, op)
	}
	return description
}

// breakingChanges lists what could break a client of the older description.
func breakingChanges(t *testing.T, older, newer *openapi3.T) (changes []string) {
	t.Helper()
	difference, err := diff.Get(diff.NewConfig(), older, newer)
	if err != nil {
		t.Fatal(err)
	}
	// oasdiff accepts these by default, but they change the names or types in a generated client.
	stricter := map[string]checker.Level{}
	for _, id := range checker.GetAllRuleIds() {
		if strings.Contains(id, "property-type-") || strings.Contains(id, "parameter-type-") {
			stricter[id] = checker.ERR
		}
	}
	for _, id := range []string{checker.ResponseOptionalPropertyRemovedId, checker.ResponsePropertyEnumValueRemovedId, checker.APIOperationIdRemovedId} {
		stricter[id] = checker.ERR
	}
	config := checker.NewConfig(checker.GetAllChecks(), checker.WithSeverityLevels(stricter))
	for _, change := range checker.CheckBackwardCompatibility(config, difference) {
		changes = append(changes, change.GetOperation()+" "+change.GetPath()+": "+change.GetUncolorizedText(checker.NewDefaultLocalizer()))
	}
	return changes
}

func TestDescription_IsCompatibleWithTheRelease(t *testing.T) {
	for _, change := range breakingChanges(t, loadStable(t, releasedFile), loadStable(t, committedFile)) {
		t.Errorf("%s; keep what was released, and add a new field or path instead", change)
	}
}

func TestBreakingChanges_AreDetected(t *testing.T) {
	type edit func(*openapi3.T)
	remove := func(schema, field string) edit {
		return func(d *openapi3.T) { delete(d.Components.Schemas[schema].Value.Properties, field) }
	}
	set := func(schema, field string, to *openapi3.Schema) edit {
		return func(d *openapi3.T) { d.Components.Schemas[schema].Value.WithProperty(field, to) }
	}
	older := loadStable(t, committedFile)
	for name, tt := range map[string]struct {
		edit       edit
		isBreaking bool
	}{
		"required field removed":     {remove("JobSummary", "name"), true},
		"optional field removed":     {remove("JobSummary", "end_time"), true},
		"field of a request removed": {remove("JobSubmission", "account"), true},
		"field of an error removed":  {remove("Error", "hint"), true},
		"field of a command removed": {remove("QuotaJob", "user"), true},
		"time retyped":               {set("Event", "time", openapi3.NewInt64Schema()), true},
		"number narrowed":            {set("Incident", "lost_seconds", openapi3.NewInt64Schema()), true},
		"parameters removed":         {func(d *openapi3.T) { d.Paths.Value("/api/v1/jobs").Get.Parameters = nil }, true},
		"operation renamed":          {func(d *openapi3.T) { d.Paths.Value("/api/v1/jobs").Get.OperationID = "other" }, true},
		"path removed":               {func(d *openapi3.T) { d.Paths.Delete("/api/v1/quotas") }, true},
		"field added":                {set("JobSummary", "new", openapi3.NewStringSchema()), false},
		"field of a page removed":    {remove("Overview", "queue"), false},
	} {
		newer := loadStable(t, committedFile)
		tt.edit(newer)
		if changes := breakingChanges(t, older, newer); (len(changes) > 0) != tt.isBreaking {
			t.Errorf("%s: got the breaking changes %q", name, changes)
		}
	}
}

var otherUnits = regexp.MustCompile(`(^|_)(ms|us|ns|minutes|days|kb|mb|gb|mib|gib|at|per_s)$|^seconds_`)

// dialectError says how a field of a stable document departs from the rules of package v1, or returns "".
func dialectError(f reflect.StructField) string {
	name, omit, _ := strings.Cut(f.Tag.Get("json"), ",")
	base := f.Type
	if base.Kind() == reflect.Pointer {
		base = base.Elem()
	}
	switch {
	case name == "":
		return "has no JSON name"
	case (base == reflect.TypeFor[v1.Time]()) != strings.HasSuffix("_"+name, "_time"):
		return "must be a Time if, and only if, its name ends in time"
	case (base == reflect.TypeFor[v1.Seconds]()) != strings.HasSuffix(name, "_seconds"):
		return "must be in Seconds if, and only if, its name ends in _seconds"
	case (base == reflect.TypeFor[v1.Bytes]()) != strings.HasSuffix(strings.TrimSuffix(name, "_per_second"), "_bytes"):
		return "must be in Bytes if, and only if, its name ends in _bytes"
	case base.PkgPath() == "time" || otherUnits.MatchString(name):
		return "must be a Time, Seconds or Bytes"
	case base != f.Type && omit == "":
		return "may be null; add omitempty"
	case f.Type.Kind() == reflect.Struct && omit == "omitempty":
		return "is never omitted; use omitzero"
	}
	return ""
}

func TestStableDocuments_HaveOneDialect(t *testing.T) {
	registry := New(nil).spec.OpenAPI().Components.Schemas
	stable, err := json.Marshal(loadStable(t, committedFile).Paths)
	if err != nil {
		t.Fatal(err)
	}
	for name := range registry.Map() {
		ref := "#/components/schemas/" + name
		document := registry.TypeFromRef(ref)
		if document.PkgPath() != reflect.TypeFor[v1.Job]().PkgPath() {
			if bytes.Contains(stable, []byte(strconv.Quote(ref))) {
				t.Errorf("%s is part of the stable API, so it belongs in api/v1", document)
			}
			continue
		}
		for _, field := range reflect.VisibleFields(document) {
			if problem := dialectError(field); problem != "" && !field.Anonymous {
				t.Errorf("%s.%s %s", name, field.Name, problem)
			}
		}
	}
}
