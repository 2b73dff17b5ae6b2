package view

import (
	"encoding/json"
	"io"

	"muster/api"
	v1 "muster/api/v1"
)

// Top is one display of muster top.
type Top v1.Telemetry

// NewTop builds the selected tables; see v1.NewTelemetry.
func NewTop(r *api.TopReply, tables v1.TelemetryTables, onlyIdle bool) *Top {
	return (*Top)(v1.NewTelemetry(r, tables, onlyIdle))
}

// WriteJSON writes the view as one JSON object.
func (v *Top) WriteJSON(w io.Writer) error {
	encoder := json.NewEncoder(w)
	encoder.SetIndent("", "  ")
	return encoder.Encode(v)
}
