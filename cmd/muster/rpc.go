package main

import (
	"bytes"
	"encoding/json"
	"fmt"

	"muster/api"
	v1 "muster/api/v1"
	"muster/internal/wire"
)

// invoke sends one RPC through the local agent, on a connection of its own.
func invoke[Request, Reply wire.Message](m api.Method[Request, Reply], request Request, reply Reply) error {
	client, err := api.Connect()
	if err != nil {
		return err
	}
	defer client.Close()
	return m.Invoke(client, request, reply)
}

// readView sends a view RPC through the local agent.
func readView[Query, Reply any](client *api.Client, view v1.View[Query, Reply], query *Query) (*Reply, error) {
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
