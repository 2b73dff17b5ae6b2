package v1

// ControllerList is the status of the controllers.
type ControllerList struct {
	List[Controller]
	HasQuorum    bool `json:"has_quorum" doc:"A majority of the voting controllers is reachable and not stalled."`
	LacksGateway bool `json:"lacks_gateway" doc:"There are services, but no gateway is connected."`
}

// Controller describes one controller.
type Controller struct {
	Name    string `json:"name"`
	Address string `json:"address" doc:"The host and port on which the other daemons reach it."`
	URL     string `json:"url,omitempty" doc:"Of its REST API and web interface. Omitted if it serves no HTTP, or if the controllers share a public URL."`
	Role    string `json:"role" enum:"leader,follower,non-voter"`
	Up      bool   `json:"up" doc:"It responds."`
	Index   uint64 `json:"index" doc:"The last Raft index that it is known to have applied."`
	State   string `json:"state,omitempty" example:"leading" doc:"Omitted until the controller has reported it."`
	Problem string `json:"problem,omitempty" doc:"What is wrong with a controller that is up."`
}
