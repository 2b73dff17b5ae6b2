package agent

import (
	"muster/api"
)

// locateContainers handles container.store.
func (c *conn) locateContainers() error {
	store := new(api.ContainerStore)
	if locate := c.agent.config.ContainerStore; locate != nil {
		var err *api.Error
		store, err = locate(c.caller.UID, c.caller.GID)
		if err != nil {
			return c.writeEnd(&api.End{Err: err})
		}
	}
	if err := c.writeMessage(store, false); err != nil {
		return err
	}
	return c.writeEnd(&api.End{})
}
