package api

import (
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"muster/internal/wire"
	"muster/job"
)

func TestKeepHolding_ReturnsToEachNewAgent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		accepted := make(chan net.Conn, 1)
		c := NewWithDialer("", func(string, time.Duration) (Conn, error) {
			client, agent := net.Pipe()
			accepted <- agent
			return client, nil
		})
		c.Hold([]job.ID{5, 6})
		stop := c.KeepHolding()
		for i := range 3 {
			agent := <-accepted
			var call Call
			kind, payload, err := ReadFrame(agent, nil)
			if err != nil || kind != FrameHold || wire.Decode(payload, &call) != nil || !slices.Equal(call.Held, c.held) {
				t.Errorf("got frame %d with %v (%v), want the allocations", kind, call.Held, err)
			}
			time.Sleep(time.Hour)
			if i < 2 {
				agent.Close()
			}
		}
		stop()
		if c.conn == nil || len(accepted) > 0 {
			t.Error("the client gave up a working connection, which would end its allocations")
		}
	})
}
