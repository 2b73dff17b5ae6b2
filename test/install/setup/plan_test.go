package setup

import (
	"math/rand/v2"
	"slices"
)

// action is a procedure of the administrator's guide.
type action string

const (
	upgrade  action = "upgrade"
	rollBack action = "roll back"
	finalize action = "finalize"
	renew    action = "renew the certificate of"

	restartController action = "restart muster-ctld on"
	restartAgent      action = "restart muster-noded or muster-login on"
	restartGateway    action = "restart muster-gateway on"

	replaceData       action = "replace the data directory of"
	reinstallBySecret action = "reinstall with muster up"
	reinstallByToken  action = "reinstall with muster join"
	moveToHost        action = "move to a new host"
	moveToAddress     action = "move to a new address"
)

// operation is an action on a host. A controller that has moved still goes by its first name.
type operation struct {
	action action
	host   string
}

func (o operation) String() string { return string(o.action) + " " + o.host }

// signer leads while the workload starts, and so signs the grants of its steps.
const signer = "c1"

var (
	controllerHosts = []string{signer, "c2", "c3"}
	stepHosts       = []string{"n1", "n2", "login1"} // their daemons carry the steps
	allHosts        = slices.Concat(controllerHosts, stepHosts)
)

// shortPlan takes the signer's certificate away, and then makes every host resume the steps.
var shortPlan = []operation{
	{upgrade, "c2"}, {upgrade, "n1"}, {upgrade, "login1"}, {rollBack, "n1"}, {upgrade, "c1"}, {upgrade, "n2"}, {upgrade, "n1"}, {upgrade, "c3"},
	{reinstallBySecret, signer}, {restartAgent, "n2"}, {restartAgent, "n1"}, {restartAgent, "login1"},
	{renew, "login1"}, {finalize, "c2"}, {moveToAddress, "c2"}, {restartController, "c3"},
}

// randomPlan returns operations of every kind in a random order. They take all hosts from the last release to this build.
func randomPlan(seed uint64) []operation {
	r := rand.New(rand.NewPCG(seed, 0))
	host := func(hosts []string) string { return hosts[r.IntN(len(hosts))] }
	oneOf := func(actions ...action) action { return actions[r.IntN(len(actions))] }

	left := []operation{
		{finalize, host(controllerHosts)},
		{renew, host(controllerHosts)}, {renew, host(stepHosts)},
		{restartController, host(controllerHosts)}, {restartAgent, host(allHosts)}, {restartGateway, "login1"},
		{oneOf(reinstallBySecret, reinstallByToken, moveToHost, moveToAddress), signer},
		{oneOf(reinstallBySecret, reinstallByToken, replaceData), host(controllerHosts)},
		{oneOf(moveToHost, moveToAddress), host(controllerHosts)},
	}
	for _, h := range allHosts {
		left = append(left, operation{upgrade, h})
	}
	for _, h := range []string{host(controllerHosts), host(stepHosts)} {
		left = append(left, operation{rollBack, h}, operation{upgrade, h})
	}

	var plan []operation
	isUpgraded := map[string]bool{}
	for len(left) > 0 {
		i := r.IntN(len(left))
		if o := left[i]; o.isAllowed(isUpgraded[o.host], left) {
			plan = append(plan, o)
			left = slices.Delete(left, i, i+1)
			isUpgraded[o.host] = o.action == upgrade || isUpgraded[o.host] && o.action != rollBack
		}
	}
	// Some damage shows only when a daemon next starts.
	for _, i := range r.Perm(len(stepHosts)) {
		plan = append(plan, operation{oneOf(restartAgent, renew), stepHosts[i]})
	}
	return plan
}

// isAllowed reports whether o may come next, given the state of its host and the operations that are still to come.
func (o operation) isAllowed(isUpgraded bool, left []operation) bool {
	isLeft := func(a action, hosts []string) bool {
		return slices.ContainsFunc(left, func(l operation) bool { return l.action == a && slices.Contains(hosts, l.host) })
	}
	switch o.action {
	case upgrade:
		return !isUpgraded
	case rollBack:
		return isUpgraded
	case finalize:
		return !isLeft(upgrade, controllerHosts) && !isLeft(rollBack, allHosts)
	case reinstallBySecret, reinstallByToken, moveToHost:
		// These revoke a certificate. Nodes and login hosts of release 0.1.0 cannot resume the steps that it has signed.
		return !isLeft(upgrade, stepHosts)
	case moveToAddress:
		// In addition, its controllers keep dialing the address that their own cluster.toml has for that name.
		return !isLeft(upgrade, allHosts)
	}
	return true
}
