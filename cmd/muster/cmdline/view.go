package cmdline

import (
	"bytes"
	"encoding/json"
	"fmt"

	"muster/api"
	"muster/api/viewrpc"
)

// ReadView sends a view RPC through the local agent.
func ReadView[Query, Reply any](client *api.Client, view viewrpc.View[Query, Reply], query *Query) (*Reply, error) {
	body, err := json.Marshal(query)
	if err != nil {
		return nil, err
	}
	chunks, _, err := client.ReadAll(&api.Call{Method: view.Name, Read: view.Read, Body: body})
	if err != nil {
		return nil, err
	}
	reply := new(Reply)
	if err := json.Unmarshal(bytes.Join(chunks, nil), reply); err != nil {
		return nil, fmt.Errorf("decode response to %s: %w", view.Name, err)
	}
	return reply, nil
}
