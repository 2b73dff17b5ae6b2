package main

import (
	"muster/api"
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
