package main

import (
	"context"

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

// poller repeats a read while a command waits for jobs. Its calls outlast an outage, but not their context.
type poller struct {
	client *api.Client // nil until the first call, and after one was abandoned
}

// poll makes a call with p.
func poll[Request, Reply wire.Message](ctx context.Context, p *poller, m api.Method[Request, Reply], request Request, reply Reply) (err error) {
	if p.client == nil {
		if p.client, err = api.Connect(); err != nil {
			return err
		}
		p.client.KeepWaiting()
	}
	client := p.client
	done := make(chan error, 1)
	go func() { done <- m.Invoke(client, request, reply) }() // if abandoned, it ends with the process
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		p.client = nil
		return ctx.Err()
	}
}

func (p *poller) close() {
	if p.client != nil {
		p.client.Close()
	}
}
