package slurmrest

import (
	"net/http"
	"time"

	"muster/api"
	"muster/api/slurm/dataparser"
)

// readOperations returns the operations that change nothing.
func readOperations() []operation {
	return []operation{
		{method: http.MethodGet, path: "/slurm/ping", summary: "List the controllers and their status", result: map[string]string{"pings": "array"}, handle: getPing},
	}
}

func getPing(c *call) error {
	start := time.Now()
	var reply api.PingReply
	if err := c.invoke(api.MethodPing, nil, &reply); err != nil {
		return err
	}
	latency := time.Since(start)
	c.reply(func(w *dataparser.Writer) { dataparser.WritePing(w, &reply, latency.Microseconds()) })
	return nil
}
