// Package top formats the live use of nodes, jobs and GPUs for muster top, as tables or as JSON.
package top

import (
	"encoding/json"
	"io"

	"muster/api"
	v1 "muster/api/v1"
)

// View is one display of muster top.
type View v1.Telemetry

// NewView builds the selected tables; see v1.NewTelemetry.
func NewView(r *api.TopReply, tables v1.TelemetryTables, onlyIdle bool) *View {
	return (*View)(v1.NewTelemetry(r, tables, onlyIdle))
}

// WriteJSON writes the view as one JSON object.
func (v *View) WriteJSON(w io.Writer) error {
	encoder := json.NewEncoder(w)
	encoder.SetIndent("", "  ")
	return encoder.Encode(v)
}
