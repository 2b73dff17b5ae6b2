package view

import (
	"encoding/json"
	"io"

	"muster/api"
	v1 "muster/api/v1"
)

// WriteHealthJSON writes the list as one JSON document, with times in the cluster's time zone.
func WriteHealthJSON(out io.Writer, list *api.HealthList) error {
	e := json.NewEncoder(out)
	e.SetEscapeHTML(false)
	e.SetIndent("", "  ")
	return e.Encode(v1.NewHealthReport(list))
}
