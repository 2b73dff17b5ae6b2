package convert

import (
	"muster/api"
	v1 "muster/api/v1"
)

// ControllerList converts the response to a ping.
func ControllerList(ping *api.PingReply) *v1.ControllerList {
	list := &v1.ControllerList{List: v1.NewList[v1.Controller](nil), HasQuorum: ping.HasQuorum(), LacksGateway: ping.MissingGateway != ""}
	for _, c := range ping.Controllers {
		out := v1.Controller{Name: c.Name, Address: c.Address, URL: c.URL, Role: "follower", Up: c.Up, Index: c.Index, State: string(c.State)}
		switch {
		case c.Leader:
			out.Role = "leader"
		case !c.Voter:
			out.Role = "non-voter"
		}
		if c.Up {
			out.Problem, _ = c.State.Explain()
		}
		list.Items = append(list.Items, out)
	}
	return list
}
