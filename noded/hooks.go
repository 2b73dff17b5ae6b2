package noded

import (
	"os"
	"path/filepath"

	"muster/api/pb"
	"muster/conf/settings"
	"muster/health"
	"muster/internal/portfilter"
	"muster/job"
	"muster/noded/attempt/launch"
	"muster/noded/container"
	"muster/noded/hook"
	"muster/noded/hook/checkpoint"
	"muster/noded/hook/containerize"
	"muster/noded/hook/endpoint"
	"muster/noded/hook/hang"
	"muster/noded/hook/imex"
	"muster/noded/hook/lease"
	"muster/noded/hook/nodelist"
	"muster/noded/hook/ownname"
	"muster/noded/hook/profile"
	"muster/noded/hook/scratch"
	"muster/noded/hook/snapshot"
	"muster/noded/hook/staging"
	"muster/noded/host/inventory"
	"muster/noded/shepherd"
)

// wireHooks lists the node's hooks in setup order. Package attempt does not depend on which there are.
func (n *Node) wireHooks() {
	cfg := &n.cfg
	binDir := filepath.Dir(cfg.Shepherd)
	socketDir := filepath.Dir(cfg.Socket)
	n.leases = &lease.Provider{
		Shepherd: n.shepherd, SendHeartbeat: n.link.SendHeartbeat, SinceBoot: shepherd.SinceBoot, Node: cfg.Name, Log: cfg.Log,
		Timers: func() *settings.Timers { return &n.attempts.Settings.Timers },
	}
	n.poller = &lease.Poller{Provider: n.leases, Loop: n.loop, Dial: cfg.DialWitness}
	n.hangs = &hang.Provider{
		Context:    n.loop.Context(),
		Node:       cfg.Name,
		Socket:     cfg.Socket,
		Helper:     cfg.Shepherd,
		Names:      cfg.Names,
		Shepherd:   n.shepherd,
		OnStepTime: n.usage.RecordStep,
		Log:        cfg.Log,
	}
	n.containers = &containerize.Check{
		DataDir: cfg.DataDir, Shepherd: cfg.Shepherd, Socket: cfg.Socket, Cache: n.cache, Inventory: n.machine.Inventory, Log: cfg.Log,
		Report: func(f []health.Finding) { n.checks.Reporter.Set(string(health.CheckContainer), f) },
	}
	n.checks.Containers = n.containers
	n.scratch = &scratch.Provider{
		Node: cfg.Name, DataDir: cfg.DataDir, SharesTmp: cfg.SharesTmp, CanMount: n.canMount.Load, UnsavedUntil: staging.KeptUntil,
		Host:  scratch.InspectHost(job.DefaultPrivateDirs(), []string{n.spool.Path, socketDir, binDir}, cfg.Log),
		Cache: n.cache, Loop: n.loop, Log: cfg.Log,
	}
	if os.Geteuid() == 0 && !cfg.SharesTmp {
		n.scratch.Host.UseTmpDisk(cfg.DataDir, cfg.Log)
	}
	profiles := &profile.Provider{Context: n.loop.Context(), Node: cfg.Name, Helper: cfg.Shepherd, Names: cfg.Names, Log: cfg.Log}
	n.usage.OnSample = profiles.Record
	n.channels = &imex.Provider{
		Node: cfg.Name, Dir: inventory.IMEXDir(cfg.HostRoot), Major: func() uint32 { return n.machine.Fabric().IMEX.Major }, Log: cfg.Log,
	}
	n.endpoints = endpoint.NewProvider(n.loop.Context(), n.spool.Path, portfilter.TableOf(cfg.DataDir), cfg.Log)
	n.ownName = &ownname.Provider{Node: cfg.Name, Address: ownname.NetworkAddress(cfg.Addresses), Spool: n.spool, Log: cfg.Log}
	n.snapshots = &snapshot.Provider{Node: cfg.Name, Server: filepath.Join(binDir, container.Program), SupportsViews: n.hasViews.Load}
	n.hooks = []hook.Provider{
		n.scratch,
		&staging.Provider{
			Node:          cfg.Name,
			Shepherd:      cfg.Shepherd,
			Cgroups:       n.tree,
			Names:         cfg.Names,
			Cache:         n.cache,
			Log:           cfg.Log,
			Limits:        n.preparer.CopyLimits,
			ProgramEnv:    n.preparer.SiteProgramEnv,
			User:          n.preparer.StagingUser,
			ExpandPattern: func(l *pb.Launch, pattern string) string { return launch.ExpandPattern(cfg.Name, l, pattern) },
		},
		&scratch.PrivateDirs{Scratch: n.scratch, Shepherd: cfg.Shepherd},
		&containerize.Provider{
			Node:        cfg.Name,
			BinDir:      binDir,
			SpoolDir:    n.spool.Path,
			Socket:      cfg.Socket,
			SharedPaths: []string{n.spool.Path, socketDir},
			Names:       cfg.Names,
			Inventory:   n.machine.Inventory,
			Cache:       n.cache,
			Check:       n.containers,
		},
		// These follow staging, so that they are torn down even if it keeps the scratch directory.
		&containerize.ScopeProvider{Cache: n.cache},
		&containerize.PrefetchProvider{
			Context: n.loop.Context(), Shepherd: cfg.Shepherd, Names: cfg.Names, Cache: n.cache, SubmittedEnv: n.preparer.SubmittedEnv, Log: cfg.Log,
		},
		n.channels,
		&checkpoint.Provider{Node: cfg.Name, Spool: n.spool, Log: cfg.Log},
		n.hangs,
		n.endpoints,
		n.ownName,
		n.snapshots,
		profiles,
		&nodelist.Provider{Spool: n.spool, Log: cfg.Log},
		n.leases,
	}
}
