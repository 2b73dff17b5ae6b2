package slurmrest

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"muster/api"
	"muster/ctld/http/httprpc"
	"muster/internal/english"
	"muster/internal/wire"
	"muster/slurm/dataparser"
)

// call is one HTTP request and its response.
type call struct {
	response http.ResponseWriter
	request  *http.Request
	version  dataparser.Version
	client   *httprpc.Client
	query    url.Values
	meta     dataparser.Meta
}

func newCall(w http.ResponseWriter, r *http.Request, version dataparser.Version, cluster string) *call {
	plugin := "slurmctld"
	if strings.HasPrefix(r.URL.Path, "/slurmdb/") {
		plugin = "slurmdbd"
	}
	meta := dataparser.Meta{PluginType: "openapi/" + plugin, PluginName: "Slurm OpenAPI " + plugin, Source: r.RemoteAddr, Cluster: cluster}
	return &call{response: w, request: r, version: version, meta: meta}
}

// run serves an authenticated request.
func (c *call) run(op *operation) {
	c.client = httprpc.FromContext(c.request.Context())
	c.meta.User = c.client.Caller.User
	c.meta.Group = c.client.Caller.Group
	query, err := url.ParseQuery(c.request.URL.RawQuery)
	if err != nil {
		c.fail(errorf(api.CodeInvalidQuery, "", "parse the query string: %v", err))
		return
	}
	c.query = query
	for _, name := range slices.Sorted(maps.Keys(query)) {
		if !slices.Contains(op.query, name) {
			c.warnf(name, "Ignoring unknown query parameter %q", name)
		}
	}
	if err := op.handle(c); err != nil {
		c.addError(err)
		c.reply(op.writeEmptyLists)
	}
}

// invoke makes an RPC as the user of the request.
func invoke[Request, Reply wire.Message](c *call, m api.Method[Request, Reply], request Request, reply Reply) error {
	return httprpc.Invoke(c.request.Context(), c.client, m, request, reply)
}

// Limits on the errors and on the warnings in a response.
const (
	maxMessages    = 20
	maxMessageText = 1 << 10 // bytes
	maxSourceText  = 256
)

// warnf adds a warning about a field or parameter to the response.
func (c *call) warnf(source, format string, args ...any) {
	switch count := len(c.meta.Warnings); {
	case count < maxMessages:
		c.meta.Warnings = append(c.meta.Warnings, dataparser.Warning{
			Description: english.Truncate(fmt.Sprintf(format, args...), maxMessageText),
			Source:      english.Truncate(source, maxSourceText),
		})
	case count == maxMessages:
		c.meta.Warnings = append(c.meta.Warnings, dataparser.Warning{Description: "Further warnings are omitted"})
	}
}

// addError adds an error to the response. As in slurmrestd, the first error determines the status.
func (c *call) addError(err error) {
	document := toFailure(err).document
	document.Description = english.Truncate(document.Description, maxMessageText)
	document.Source = english.Truncate(document.Source, maxSourceText)
	switch count := len(c.meta.Errors); {
	case count < maxMessages:
		c.meta.Errors = append(c.meta.Errors, document)
	case count == maxMessages:
		document.Description = "Further errors are omitted"
		c.meta.Errors = append(c.meta.Errors, document)
	}
}

// fail sends a response that holds only an error.
func (c *call) fail(err error) {
	c.addError(err)
	c.reply(nil)
}

// reply sends the response: the keys that fill writes, if it is not nil, and the trailer.
func (c *call) reply(fill func(*dataparser.Writer)) {
	status := http.StatusOK
	if len(c.meta.Errors) > 0 {
		status = httpStatus(api.Code(c.meta.Errors[0].Number))
	}
	c.replyWithStatus(status, fill)
}

func (c *call) replyWithStatus(status int, fill func(*dataparser.Writer)) {
	w := c.newWriter(&streamBody{response: c.response})
	c.response.WriteHeader(status)
	if fill != nil {
		fill(w)
	}
	c.end(w)
}

// newWriter sets the content type of the response and returns a Writer for its body.
func (c *call) newWriter(body io.Writer) *dataparser.Writer {
	accept := c.request.Header.Get("Accept")
	isYAML := strings.Contains(accept, "yaml") && !strings.Contains(accept, "json")
	contentType := "application/json"
	if isYAML {
		contentType = "application/yaml"
	}
	c.response.Header().Set("Content-Type", contentType)
	w := dataparser.NewWriter(body, isYAML)
	w.Version = c.version
	w.Compact()
	return w
}

// end writes the trailer and flushes the response.
func (c *call) end(w *dataparser.Writer) {
	dataparser.WriteMeta(w, &c.meta)
	_ = w.Close() // fails only if the client has disconnected
}
